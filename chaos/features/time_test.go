package features

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

func timeFeatures() []feature {
	return []feature{retries(), timeout(), deadline(), delays(), schedule(), scheduleAt(), pausedSchedule(), retention()}
}

// retries checks the number of attempts and the waits between them.
func retries() feature {
	var good, bad string
	return feature{
		name: "retries and backoff",
		before: func(f *farm) {
			good = f.submit(1, handlerTask("third-time", tasks.Task{Retries: 6, Backoff: 2 * time.Second, BackoffMax: 3 * time.Second}))[0]
			bad = f.submit(1, tasks.Task{Source: "panic(\"no\")", Retries: 2, Backoff: 500 * time.Millisecond})[0]
		},
		after: func(f *farm) {
			i := f.succeed(good)[0]
			wait := time.Duration(0) // the backoff may be up to a quarter shorter than requested
			for k := range failures(i) {
				wait += min(2*time.Second<<k, 3*time.Second) * 3 / 4
			}
			if n := len(failures(i)); n > 2 || i.Started.Sub(i.Submitted) < wait {
				f.t.Errorf("after %d failures the task started %v after its submission, want at least %v", n, i.Started.Sub(i.Submitted), wait)
			}
			if i := f.fail(bad, "panic"); len(failures(i)) != 3 || i.Finished.Sub(i.Submitted) < 1125*time.Millisecond {
				f.t.Errorf("want three failures with waits between them, got %q within %v", i.Causes, i.Finished.Sub(i.Submitted))
			}
		},
	}
}

// lostLogTime is how much shorter a duration can be in log time than on the clock of a worker. A
// new leader continues from the newest log time that it has received, which took a while to arrive.
const lostLogTime = 500 * time.Millisecond

// timeout checks that each attempt ends when its timeout is over.
func timeout() feature {
	var cell, handler string
	return feature{
		name: "timeout of an attempt",
		before: func(f *farm) {
			cell = f.submit(1, tasks.Task{Source: "for {\n}", Timeout: 1500 * time.Millisecond, Retries: 1, Backoff: -1})[0]
			handler = f.submit(1, handlerTask("forever", tasks.Task{Timeout: 1500 * time.Millisecond, Retries: 1, Backoff: -1}))[0]
		},
		after: func(f *farm) {
			for _, id := range []string{cell, handler} {
				i := f.fail(id, "timeout")
				if len(failures(i)) != 2 || i.Finished.Sub(i.Started) < 1500*time.Millisecond-lostLogTime {
					f.t.Errorf("want two timeouts, got %q, the last after %v", i.Causes, i.Finished.Sub(i.Started))
				}
			}
		},
	}
}

// deadline checks that a task fails at its deadline, whether it runs, waits for a retry or
// waits for its start.
func deadline() feature {
	var ids []string
	const within = 4 * time.Second
	return feature{
		name: "deadline",
		before: func(f *farm) {
			ids = append(f.submit(1, tasks.Task{Source: "for {\n}", Within: within}), f.submit(1, handlerTask("forever", tasks.Task{Within: within}))...)
			ids = append(ids, f.submit(1, tasks.Task{Source: "1", Delay: time.Hour, Within: within})...)
			ids = append(ids, f.submit(1, tasks.Task{Source: "panic(1)", Retries: 5, Backoff: time.Hour, Deadline: time.Now().Add(within)})...)
		},
		after: func(f *farm) {
			for _, id := range ids {
				i := f.fail(id, "expired")
				if i.Finished.Before(i.Deadline) {
					f.t.Errorf("the task expired %v before its deadline", i.Deadline.Sub(i.Finished))
				}
			}
		},
	}
}

// delays checks that tasks with a delay or a start time run, and not too early.
func delays() feature {
	var ids []string
	times := map[string]time.Time{}
	return feature{
		name: "delay and run-at",
		before: func(f *farm) {
			ids = f.submit(10, handlerTask("nothing", tasks.Task{Delay: 3 * time.Second}))
			at := time.Now().Add(4 * time.Second)
			ids = append(ids, f.submit(1, tasks.Task{Source: "1", At: at})...)
			times[ids[10]] = at
		},
		during: func(f *farm) { ids = append(ids, f.submit(1, tasks.Task{Source: "1", Delay: 2 * time.Second})...) },
		after: func(f *farm) {
			for k, i := range ids {
				from := times[i]
				if from.IsZero() {
					from = f.get(i).Submitted.Add(map[bool]time.Duration{true: 3 * time.Second, false: 2 * time.Second}[k < 10])
				}
				if i := f.succeed(i)[0]; i.Started.Before(from) {
					f.t.Errorf("the task started %v too early", from.Sub(i.Started))
				}
			}
		},
	}
}

// scheduledTaskID returns the ID of the task that a schedule submits for a time.
func scheduledTaskID(name string, at time.Time) string {
	return name + "." + at.UTC().Format("20060102T150405Z")
}

// schedule checks that a schedule submits exactly one task for each of its times.
func schedule() feature {
	var first time.Time
	return feature{
		name: "schedule",
		before: func(f *farm) {
			f.must(f.Namespace("ticks").Set(f.ctx, "n", 0))
			s, err := f.Schedule(f.ctx, tasks.Schedule{Name: "tick", Spec: "@every 1s", CatchUp: tasks.CatchUpAll, Task: tasks.Task{Namespace: "ticks", Source: "n++"}})
			f.must(err)
			first = s.Next
			f.waitUntil("the schedule has submitted a task", func() bool { s, err := f.GetSchedule(f.ctx, "tick"); return err == nil && s.Submitted > 0 })
		},
		after: func(f *farm) {
			f.waitUntil("the schedule continues", func() bool {
				s, err := f.GetSchedule(f.ctx, "tick")
				return err == nil && s.Last.Sub(first) > 6*time.Second
			})
			s, err := f.PauseSchedule(f.ctx, "tick")
			f.must(err)
			n := 0
			for at := first; !at.After(s.Last); at = at.Add(time.Second) {
				n++
				if i := f.succeed(scheduledTaskID("tick", at))[0]; i.Submitted.Before(at) {
					f.t.Errorf("the task for %v was submitted %v too early", at, at.Sub(i.Submitted))
				}
			}
			if got := f.readInt("ticks", "n"); got != n || s.Submitted != n {
				f.t.Errorf("from %v to %v there are %d times, but the schedule submitted %d tasks, of which %d ran", first, s.Last, n, s.Submitted, got)
			}
		},
	}
}

// scheduleAt checks that a new leader computes the same next time in the schedule's time
// zone.
func scheduleAt() feature {
	var want time.Time
	return feature{
		name: "time zone of a schedule",
		before: func(f *farm) {
			now := time.Now() // the time of the schedule is months away
			want = time.Date(now.Year(), now.Month()+6, 1, 4, 30, 0, 0, time.FixedZone("IST", (5*60+30)*60))
			spec := fmt.Sprintf("30 4 1 %d *", want.Month())
			_, err := f.Schedule(f.ctx, tasks.Schedule{Name: "zoned", Spec: spec, Zone: "Asia/Kolkata", Task: tasks.Task{Source: "1"}})
			f.must(err)
			_, err = f.PauseSchedule(f.ctx, "zoned")
			f.must(err)
		},
		during: func(f *farm) { // the present leader computes the next time again
			_, err := f.ResumeSchedule(f.ctx, "zoned")
			f.must(err)
		},
		after: func(f *farm) {
			s, err := f.GetSchedule(f.ctx, "zoned")
			f.must(err)
			if !s.Next.Equal(want) || s.Zone != "Asia/Kolkata" || s.Submitted != 0 {
				f.t.Errorf("got %+v, want next time %v", s, want)
			}
		},
	}
}

// pausedSchedule checks that a schedule stays paused, and that it later skips the times of
// the pause.
func pausedSchedule() feature {
	var paused *tasks.ScheduleInfo
	return feature{
		name: "pause of a schedule",
		before: func(f *farm) {
			_, err := f.Schedule(f.ctx, tasks.Schedule{Name: "still", Spec: "@every 1s", CatchUp: tasks.CatchUpAll, Task: handlerTask("nothing", tasks.Task{})})
			f.must(err)
			paused, err = f.PauseSchedule(f.ctx, "still")
			f.must(err)
		},
		after: func(f *farm) {
			s, err := f.GetSchedule(f.ctx, "still")
			f.must(err)
			if !s.Paused || s.Submitted != paused.Submitted || !s.Last.Equal(paused.Last) {
				f.t.Errorf("the paused schedule changed from %+v to %+v", paused, s)
			}
			from := f.logTime()
			_, err = f.ResumeSchedule(f.ctx, "still")
			f.must(err)
			f.waitUntil("the schedule continues", func() bool {
				s, err = f.GetSchedule(f.ctx, "still")
				return err == nil && s.Submitted > paused.Submitted
			})
			first := s.Last.Add(-time.Duration(s.Submitted-paused.Submitted-1) * time.Second)
			if first.Before(from) {
				f.t.Errorf("the schedule was resumed at %v, but submitted a task for %v", from, first)
			}
			f.must(f.RemoveSchedule(f.ctx, "still"))
		},
	}
}

// checkMissedTimes checks the catch-up policies. It sets the clocks ahead by hours and kills the
// leader at the same time.
func checkMissedTimes(f *farm) {
	const every = 30 * time.Minute
	// The clocks first move to the middle between two times of the schedules, so that none comes by
	// itself.
	middle := time.Now().Truncate(every).Add(every + every/2)
	f.setClocks(time.Until(middle))
	first := map[tasks.CatchUp]time.Time{}
	for _, policy := range []tasks.CatchUp{tasks.CatchUpNone, tasks.CatchUpOne, tasks.CatchUpAll} {
		s, err := f.Schedule(f.ctx, tasks.Schedule{Name: "missed-" + string(policy), Spec: "@every 30m", CatchUp: policy, Task: handlerTask("nothing", tasks.Task{})})
		f.must(err)
		first[policy] = s.Next
	}
	to := middle.Add(2 * time.Hour)
	f.must(os.WriteFile(f.clock, []byte(time.Until(to).String()), 0o600))
	killed := f.killLeader()
	f.must(f.nodes.Restart(f.ctx, killed))
	last := to.Truncate(every)
	for policy, from := range first {
		var want []string
		for at := from; !at.After(last); at = at.Add(every) {
			if policy == tasks.CatchUpAll || policy == tasks.CatchUpOne && at.Equal(last) {
				want = append(want, scheduledTaskID("missed-"+string(policy), at))
			}
		}
		var s *tasks.ScheduleInfo
		f.waitUntil("the schedule has handled the missed times", func() bool {
			var err error
			s, err = f.GetSchedule(f.ctx, "missed-"+string(policy))
			f.must(err)
			return s.Next.After(last)
		})
		if s.Submitted != len(want) {
			f.t.Errorf("%s: from %v to %v %d tasks were submitted, want %q", s.Name, from, last, s.Submitted, want)
		}
		f.succeed(want...)
	}
}

// retention checks that farm keeps a finished task for the requested time and then deletes
// it.
func retention() feature {
	var short, long string
	var gone time.Time
	return feature{
		name: "retention",
		before: func(f *farm) {
			const keep = 6 * time.Second
			i, err := f.Run(f.ctx, handlerTask("nothing", tasks.Task{Keep: keep})) // a later call could come too late
			f.must(err)
			short, gone = i.ID, i.Finished.Add(keep)
			long = f.submit(1, handlerTask("nothing", tasks.Task{Keep: time.Hour}))[0]
			f.succeed(long)
		},
		after: func(f *farm) {
			f.waitUntil("the task is deleted", func() bool {
				_, err := f.Get(f.ctx, short)
				if err != nil && !errors.Is(err, tasks.ErrNotFound) {
					f.must(err)
				}
				return err != nil
			})
			if now := f.logTime(); now.Before(gone) {
				f.t.Errorf("the task was deleted %v too early", gone.Sub(now))
			}
			f.succeed(long)
		},
	}
}

// flowFeatures returns the tests of dependencies, parked tasks and cancelled tasks.
func flowFeatures() []feature { return []feature{dependencies(), parked(), cancels()} }

// dependencies checks that a task starts once when its dependencies permit it, and fails if
// they cannot permit it any more.
func dependencies() feature {
	kinds := []struct {
		name string
		when tasks.When
		bad  bool // one of its two dependencies fails
		fate string
	}{{"all", tasks.AllSucceeded, false, ""}, {"all-bad", tasks.AllSucceeded, true, "dependency"}, {"any", tasks.AnySucceeded, true, ""}, {"finished", tasks.AllFinished, true, ""}}
	var good, slow, bad, late string
	return feature{
		name: "after other tasks",
		before: func(f *farm) {
			f.must(f.Namespace("after").Set(f.ctx, "hits", []string{}))
			good = f.submit(1, handlerTask("gate", tasks.Task{}))[0]
			slow = f.submit(1, tasks.Task{Source: "import \"time\"\ntime.Sleep(2 * time.Second)"})[0]
			bad = f.submit(1, handlerTask("gate-no", tasks.Task{}))[0]
			for _, k := range kinds {
				after := []string{good, slow}
				if k.bad {
					after = []string{good, bad}
				}
				f.submit(1, tasks.Task{ID: "after-" + k.name, Namespace: "after", Source: "hits = append(hits, \"" + k.name + "\")", After: after, AfterWhen: k.when})
			}
		},
		during: func(f *farm) {
			late = f.submit(1, tasks.Task{Namespace: "after", Source: "hits = append(hits, \"late\")", After: []string{"after-all", "after-any"}})[0]
		},
		after: func(f *farm) {
			ends := map[string]time.Time{good: f.wait(good).Finished, slow: f.wait(slow).Finished, bad: f.fail(bad, "error").Finished}
			hits := []string{"late"}
			for _, k := range kinds {
				id := "after-" + k.name
				if k.fate != "" {
					f.fail(id, k.fate)
					continue
				}
				hits = append(hits, k.name)
				i := f.succeed(id)[0]
				ends[id] = i.Finished
				for _, x := range i.After {
					if i.Started.Before(ends[x]) && !(k.when == tasks.AnySucceeded && x == bad) {
						f.t.Errorf("task %s started %v before the end of %s", id, ends[x].Sub(i.Started), x)
					}
				}
			}
			for i := f.succeed(late)[0]; len(i.After) > 0; i.After = i.After[1:] {
				if i.Started.Before(ends[i.After[0]]) {
					f.t.Errorf("the last task started before the end of %s", i.After[0])
				}
			}
			var got []string
			f.must(f.Namespace("after").Get(f.ctx, "hits", &got))
			slices.Sort(got)
			slices.Sort(hits)
			if !slices.Equal(got, hits) {
				f.t.Errorf("the tasks with dependencies that ran are %q, want %q", got, hits)
			}
		},
	}
}

// parked checks that failed tasks stay, and can be retried or removed in bulk, each once.
func parked() feature {
	var failed, dropped []string
	const source = "if bad {\n\tpanic(\"bad\")\n}\nn++"
	return feature{
		name: "parked tasks, retry and drop in bulk",
		before: func(f *farm) {
			for _, ns := range []string{"parked", "dropped"} {
				f.must(f.Namespace(ns).Set(f.ctx, "bad", true))
				f.must(f.Namespace(ns).Set(f.ctx, "n", 0))
			}
			failed, dropped = f.submit(6, tasks.Task{Namespace: "parked", Source: source}), f.submit(4, tasks.Task{Namespace: "dropped", Source: source})
			for _, id := range append(failed, dropped...) {
				f.fail(id, "panic")
			}
			f.must(f.Namespace("parked").Set(f.ctx, "bad", false))
		},
		during: func(f *farm) {
			for id, err := range f.RetryAll(f.ctx, tasks.Filter{Namespace: "parked", Accept: []string{"seen"}}) {
				f.must(err)
				if !slices.Contains(failed, id) {
					f.t.Errorf("task %s was retried, but does not match the filter", id)
				}
			}
			for _, err := range f.DropAll(f.ctx, tasks.Filter{Namespace: "dropped"}) {
				f.must(err)
			}
		},
		after: func(f *farm) {
			f.succeed(failed...)
			if n := f.readInt("parked", "n"); n != len(failed) {
				f.t.Errorf("%d tasks were retried, but the counter is %d", len(failed), n)
			}
			for _, id := range dropped {
				if _, err := f.Get(f.ctx, id); !errors.Is(err, tasks.ErrNotFound) {
					f.t.Errorf("task %s must not exist any more: %v", id, err)
				}
			}
		},
	}
}

// cancels checks that a queued task, a running cell and a running handler end as cancelled,
// and that the cell changes nothing.
func cancels() feature {
	var queued, cell, handler string
	return feature{
		name: "cancel",
		before: func(f *farm) {
			f.must(f.PauseQueue(f.ctx, "stopped"))
			f.must(f.Namespace("cancelled").Set(f.ctx, "n", 1))
			queued = f.submit(1, tasks.Task{Queue: "stopped", Source: "1"})[0]
			cell = f.submit(1, tasks.Task{Namespace: "cancelled", Source: "n = 2\nfor {\n}"})[0]
			handler = f.submit(1, handlerTask("until-cancelled", tasks.Task{}))[0]
			f.waitUntil("the cell and the handler run", func() bool { return f.get(cell).State == tasks.Running && f.get(handler).Progress != nil })
		},
		during: func(f *farm) {
			for _, id := range []string{queued, cell, handler} {
				_, err := f.Cancel(f.ctx, id)
				f.must(err)
			}
		},
		after: func(f *farm) {
			for _, id := range []string{queued, cell, handler} {
				if i := f.wait(id); i.State != tasks.Cancelled {
					f.t.Errorf("task %s is %s: %v", id, i.State, i.Error)
				}
			}
			if i := f.get(handler); !strings.Contains(i.Stdout, tasks.ErrCancelled.Error()) && len(failures(i)) == len(i.Causes) {
				f.t.Errorf("the handler did not receive the cancellation: %q", i.Stdout)
			}
			if n := f.readInt("cancelled", "n"); n != 1 {
				f.t.Errorf("a cancelled task changed n to %d", n)
			}
		},
	}
}
