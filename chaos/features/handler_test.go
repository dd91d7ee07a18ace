package features

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"farm/tasks"
)

// Information from handlers for the tests.
var (
	snoozed      atomic.Int64 // when "snooze" postponed its task, in Unix nanoseconds
	progress     atomic.Int64 // last progress reported by "progress"
	stopProgress = make(chan struct{})
)

// Durations in the handlers.
const (
	silentTime  = 2 * time.Second
	beatingTime = 5 * time.Second
	snoozeTime  = 3 * time.Second
)

// register registers the handlers that the tests call.
func register(f *farm) {
	handle := func(name string, fn func(context.Context, int) (int, error), options ...tasks.HandlerOption) {
		tasks.Declare[int, int](name, tasks.Task{}).Handle(f.mux, fn, options...)
	}
	none := func(context.Context, int) (int, error) { return 0, nil }
	// reports returns a handler that waits until the leader was killed. The next leader must
	// receive its outcome.
	reports := func(say func() error) func(context.Context, int) (int, error) {
		return func(ctx context.Context, _ int) (int, error) {
			select {
			case <-f.killed:
				return 0, say()
			case <-ctx.Done():
				return 0, context.Cause(ctx)
			}
		}
	}
	wait := func(ctx context.Context, _ int) (int, error) {
		<-ctx.Done()
		return 0, context.Cause(ctx)
	}
	handle("nothing", none)
	handle("gate", reports(func() error { return nil }))
	handle("gate-no", reports(func() error { return errors.New("no") }))
	handle("never-again", reports(func() error { return tasks.DoNotRetry(errors.New("no use")) }))
	handle("forever", wait)
	handle("mute", wait, tasks.StuckAfter(silentTime))
	handle("third-time", func(ctx context.Context, _ int) (int, error) {
		if tasks.FromContext(ctx).Number < 3 {
			return 0, errors.New("not yet")
		}
		return 0, nil
	})
	handle("nap", func(ctx context.Context, _ int) (int, error) { return 0, sleep(ctx, 50*time.Millisecond) })
	handle("until-cancelled", func(ctx context.Context, _ int) (int, error) {
		a := tasks.FromContext(ctx)
		a.Progress(0, 0, "begun")
		<-ctx.Done()
		a.Log("%v", context.Cause(ctx))
		return 0, context.Cause(ctx)
	})
	handle("snooze", func(ctx context.Context, _ int) (int, error) {
		if tasks.FromContext(ctx).Number > 1 {
			return 0, nil
		}
		snoozed.Store(time.Now().UnixNano())
		return 0, tasks.Snooze(snoozeTime)
	})
	handle("snooze-gate", func(ctx context.Context, _ int) (int, error) {
		if tasks.FromContext(ctx).Number > 1 {
			return 0, nil
		}
		return reports(func() error { return tasks.Snooze(snoozeTime) })(ctx, 0)
	})
	handle("progress", func(ctx context.Context, _ int) (int, error) {
		for k := int64(1); ; k++ {
			tasks.FromContext(ctx).Progress(k, 0, "")
			progress.Store(k)
			select {
			case <-stopProgress:
				return int(k), nil
			default:
			}
			if err := sleep(ctx, 20*time.Millisecond); err != nil {
				return 0, err
			}
		}
	})
	handle("beats", func(ctx context.Context, _ int) (int, error) {
		for begun := time.Now(); time.Since(begun) < beatingTime; {
			tasks.FromContext(ctx).Beat()
			if err := sleep(ctx, 20*time.Millisecond); err != nil {
				return 0, err
			}
		}
		return 0, nil
	}, tasks.StuckAfter(silentTime))
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func handlerFeatures() []feature {
	return []feature{snooze(), doNotRetry(), progressSeen(), heartBeat(), drain()}
}

// snooze checks that a postponed task returns, but not too early, and loses no retry.
func snooze() feature {
	var early, late string
	return feature{
		name: "snooze",
		before: func(f *farm) {
			early = f.submit(1, handlerTask("snooze", tasks.Task{}))[0]
			late = f.submit(1, handlerTask("snooze-gate", tasks.Task{}))[0]
			f.waitUntil("a task has postponed itself", func() bool { return snoozed.Load() > 0 })
		},
		after: func(f *farm) {
			from := map[string]time.Time{early: time.Unix(0, snoozed.Load()).Add(snoozeTime), late: {}}
			for id, from := range from {
				i := f.succeed(id)[0]
				if i.Attempt < 2 || len(failures(i)) > 0 || i.Started.Before(from) || i.Started.Sub(i.Submitted) < snoozeTime {
					f.t.Errorf("the postponed task started %v too early, or lost a retry: attempt %d, causes %q", from.Sub(i.Started), i.Attempt, i.Causes)
				}
			}
		},
	}
}

// doNotRetry checks that a task ends if its handler returns DoNotRetry while nobody leads.
func doNotRetry() feature {
	var id string
	return feature{
		name: "do not retry",
		before: func(f *farm) {
			id = f.submit(1, handlerTask("never-again", tasks.Task{Retries: 5, Backoff: -1}))[0]
		},
		after: func(f *farm) {
			if i := f.fail(id, "error"); len(failures(i)) != 1 || i.Error.Message != "no use" {
				f.t.Errorf("want one failure without a retry, got causes %q: %v", i.Causes, i.Error)
			}
		},
	}
}

// progressSeen checks that a watcher receives progress before and after the change of leader,
// and that progress never decreases within an attempt.
func progressSeen() feature {
	var id string
	var seen, at atomic.Int64
	over := make(chan error, 1)
	return feature{
		name: "progress",
		before: func(f *farm) {
			id = f.submit(1, handlerTask("progress", tasks.Task{}))[0]
			go func() {
				attempt, last := 0, int64(0)
				for e, err := range f.Watch(f.ctx, id) {
					if err != nil {
						over <- err
						return
					}
					if p := e.Progress; p != nil {
						if p.Attempt == attempt && p.Done < last {
							f.t.Errorf("progress decreased from %d to %d", last, p.Done)
						}
						attempt, last = p.Attempt, p.Done
						seen.Store(p.Done)
					}
				}
				over <- nil
			}()
			f.waitUntil("the watcher receives progress", func() bool { return seen.Load() > 0 })
		},
		during: func(*farm) { at.Store(progress.Load()) },
		after: func(f *farm) {
			f.waitUntil("the watcher receives newer progress", func() bool { return seen.Load() > at.Load() || len(over) > 0 })
			if len(over) > 0 {
				f.t.Fatalf("the watch ended before its task: %v", <-over)
			}
			f.waitUntil("the task has newer progress", func() bool { p := f.get(id).Progress; return p != nil && p.Done > at.Load() })
			close(stopProgress)
			f.succeed(id)
			f.must(<-over)
		},
	}
}

// heartBeat checks that a handler with heartbeats continues across the change of leader, and
// that a silent handler fails as stuck.
func heartBeat() feature {
	var beats, mute string
	return feature{
		name: "heart-beat",
		before: func(f *farm) {
			beats = f.submit(1, handlerTask("beats", tasks.Task{}))[0]
			mute = f.submit(1, handlerTask("mute", tasks.Task{}))[0]
		},
		after: func(f *farm) {
			if i := f.fail(mute, "stuck"); i.Finished.Sub(i.Started) < silentTime-lostLogTime {
				f.t.Errorf("the silent handler failed as stuck after only %v", i.Finished.Sub(i.Started))
			}
			if i := f.succeed(beats)[0]; i.Finished.Sub(i.Started) < beatingTime-lostLogTime {
				f.t.Errorf("the handler with heartbeats ended after only %v", i.Finished.Sub(i.Started))
			}
		},
	}
}

// drain checks that the next leader also gives no tasks to a draining worker, until the drain
// ends.
func drain() feature {
	var during []string
	var only string // ID of a task that only this worker can run
	var from time.Time
	return feature{
		name: "drain",
		before: func(f *farm) {
			f.serve("spare", map[string]string{"only": "spare"})
			_, err := f.DrainWorker(f.ctx, "spare", false)
			f.must(err)
			from = f.logTime()
			only = f.submit(1, handlerTask("nothing", tasks.Task{Labels: map[string]string{"only": "spare"}}))[0]
		},
		during: func(f *farm) { during = f.submit(40, handlerTask("nothing", tasks.Task{})) },
		after: func(f *farm) {
			for _, i := range f.succeed(append(during, f.submit(40, handlerTask("nothing", tasks.Task{}))...)...) {
				if i.Worker == "spare" && i.Started.After(from) {
					f.t.Errorf("the draining worker received task %s", i.ID)
				}
			}
			if w := f.worker("spare"); w.State != "draining" {
				f.t.Errorf("the worker is %s, want draining", w.State)
			}
			if i := f.get(only); i.Attempt != 0 {
				f.t.Errorf("the task for the draining worker is %s, attempt %d", i.State, i.Attempt)
			}
			_, err := f.DrainWorker(f.ctx, "spare", true)
			f.must(err)
			f.succeed(only)
		},
	}
}
