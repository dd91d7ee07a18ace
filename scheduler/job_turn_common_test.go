package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// singles submits n tasks outside jobs. The first letter of their IDs is the user, in upper case.
func (l *lab) singles(prefix string, n int, o record.TaskOptions) {
	l.t.Helper()
	for i := range n {
		l.do(record.WithToken(l.tokens[strings.ToLower(prefix[:1])], &record.Submit{ID: fmt.Sprint(prefix, "-", i), Kind: record.Run, Options: o.Clone()}))
	}
}

// loop opens a loop of the user a in namespaces of its own.
func (l *lab) loop(id string, members int, rounds uint64, o record.TaskOptions) {
	l.t.Helper()
	c := &record.OpenStep{ID: id, Rounds: rounds, Task: &record.Submit{Kind: record.Run, Body: []byte("x"), Options: &o}}
	for i := range members {
		c.Group = append(c.Group, fmt.Sprint(id, i))
	}
	l.do(record.WithToken(l.tokens["a"], c))
}

// labWithoutTokens returns a lab whose users cannot be told apart.
func labWithoutTokens(t testing.TB, level uint64, slots uint32) *lab {
	l := &lab{t: t, state: mustLoad(plainRecords{})}
	l.begin(level, slots)
	return l
}

// Each case runs on one slot. In its orders, a, b and c are jobs, A, B and C are single tasks of
// the same users, and l and m are loops of a.
func TestEverybodyGetsATurn(t *testing.T) {
	var plain record.TaskOptions
	limited, keyed := record.TaskOptions{Queue: "limited"}, record.TaskOptions{Key: "k"}
	licensed := record.TaskOptions{Requires: &record.Requirements{Amounts: resources.Amounts{Counted: map[string]uint32{"licence": 1}}}}
	jobThenSingles := func(ofJob, ofSingles record.TaskOptions) func(*lab) {
		return func(l *lab) {
			l.submit("a", 4, ofJob)
			l.singles("B", 2, ofSingles)
		}
	}
	loopThenJob := func(o record.TaskOptions) func(*lab) {
		return func(l *lab) {
			l.loop("l", 1, 3, o)
			l.submit("a", 4, o)
		}
	}
	forgottenTask := func(ofSingles record.TaskOptions) func(*lab) {
		return func(l *lab) {
			l.submit("a", 4, plain)
			l.singles("A", 1, ofSingles)
			l.singles("B", 2, ofSingles)
		}
	}
	for _, c := range []struct {
		name          string
		submit        func(*lab)
		before, after string // the orders at the levels 10 and 11; after is empty if the order stays
		hasNoTokens   bool
	}{
		{name: "single tasks beside a colleague's job", submit: jobThenSingles(plain, plain), before: "aaaaBB", after: "aBaBaa"},
		{name: "a job beside a colleague's flood", before: "AAAAbb", after: "AbAbAA", submit: func(l *lab) {
			l.singles("A", 4, plain)
			l.submit("b", 2, plain)
		}},
		{name: "a loop beside its token's job", submit: loopThenJob(plain), before: "laaaall", after: "lalalaa"},
		{name: "a loop without tokens", submit: loopThenJob(plain), before: "laaaall", after: "lalalaa", hasNoTokens: true},
		{name: "a loop beside a flood", before: "lAAAAll", after: "lAlAlAA", submit: func(l *lab) {
			l.loop("l", 1, 3, plain)
			l.singles("A", 4, plain)
		}},
		{name: "a small loop beside a large one", before: "lllmlllmm", after: "lllmlmlml", submit: func(l *lab) {
			l.loop("l", 3, 2, plain)
			l.loop("m", 1, 3, plain)
		}},
		{name: "a new loop beside a colleague's job", before: "bbbll", after: "blblb", submit: func(l *lab) {
			l.submit("b", 3, plain)
			l.loop("l", 1, 2, plain)
		}},
		{name: "a limit that only the job has", submit: jobThenSingles(limited, plain), before: "aaaaBB", after: "aBaBaa"},
		{name: "a resource that only one asks for", submit: jobThenSingles(plain, licensed), before: "aaaaBB", after: "aBaBaa"},
		{name: "a single task takes the turn of its token's later job", before: "abaaB", after: "aBaba", submit: func(l *lab) {
			l.submit("a", 3, plain)
			l.singles("B", 1, plain)
			l.submit("b", 1, plain)
		}},
		{name: "single tasks pass one that waits for its job", submit: forgottenTask(plain), before: "aaaaABB", after: "aBaBaaA"},
		{name: "those that pass keep their order", before: "aaaaABBC", after: "aBaBCaaA", submit: func(l *lab) {
			forgottenTask(plain)(l)
			l.singles("C", 1, plain)
		}},
		{name: "a task has its place again after its job", before: "aaABBB", after: "aBaABB", submit: func(l *lab) {
			l.submit("a", 2, plain)
			l.singles("A", 1, plain)
			l.singles("B", 3, plain)
		}},

		{name: "a waiting task with the same limit", submit: forgottenTask(limited), before: "aaaaABB"},
		{name: "a waiting task with the same key", submit: forgottenTask(keyed), before: "aaaaABB"},
		{name: "a waiting task with the same resource", submit: forgottenTask(licensed), before: "aaaaABB"},
		{name: "one token's job and single tasks", before: "aaAAaa", submit: func(l *lab) {
			l.submit("a1", 2, plain)
			l.singles("A", 2, plain)
			l.submit("a2", 2, plain)
		}},
		{name: "one token's order beside a colleague", before: "ababAAaa", submit: func(l *lab) {
			l.submit("a1", 2, plain)
			l.submit("b", 2, plain)
			l.singles("A", 2, plain)
			l.submit("a2", 2, plain)
		}},
		{name: "a new loop behind its token's job", before: "aaall", submit: func(l *lab) {
			l.submit("a", 3, plain)
			l.loop("l", 1, 2, plain)
		}},
		{name: "single tasks of two tokens", before: "AAABB", submit: func(l *lab) {
			l.singles("A", 3, plain)
			l.singles("B", 2, plain)
		}},
		{name: "single tasks of two tokens beside a job", before: "AAABcc", after: "AcAcAB", submit: func(l *lab) {
			l.singles("A", 3, plain)
			l.singles("B", 1, plain)
			l.submit("c", 2, plain)
		}},
		{name: "a job behind its token's single task in a flood", before: "AAABbb", submit: func(l *lab) {
			l.singles("A", 3, plain)
			l.singles("B", 1, plain)
			l.submit("b", 2, plain)
		}},
		{name: "jobs and single tasks without tokens", submit: jobThenSingles(plain, plain), before: "aaaaBB", hasNoTokens: true},
		{name: "one limit", submit: jobThenSingles(limited, limited), before: "aaaaBB"},
		{name: "one key", submit: jobThenSingles(keyed, keyed), before: "aaaaBB"},
		{name: "one counted resource", submit: jobThenSingles(licensed, licensed), before: "aaaaBB"},
		{name: "a loop under the limit of a job", submit: loopThenJob(limited), before: "laaaall"},
		{name: "a loop with the key of a job", submit: loopThenJob(keyed), before: "laaaall"},
		{name: "a loop with the resource of a job", submit: loopThenJob(licensed), before: "laaaall"},
		{name: "two jobs under one limit", before: "ababaa", submit: func(l *lab) {
			l.submit("a", 4, limited)
			l.submit("b", 2, limited)
		}},
		{name: "a lower priority", before: "aaaBl", submit: func(l *lab) {
			l.submit("a", 3, plain)
			l.do(&record.As{Token: l.tokens["b"], Command: &record.Submit{ID: "B", Kind: record.Run, Priority: -1}})
			l.do(&record.As{Token: l.tokens["c"], Command: &record.Submit{ID: "last", Kind: record.Run, Priority: -2}})
		}},
		{name: "one namespace", before: "aaaAB", submit: func(l *lab) {
			l.submit("a", 3, plain)
			l.do(&record.As{Token: l.tokens["a"], Command: &record.Submit{ID: "A", Kind: record.Run, Namespace: "n"}})
			l.do(&record.As{Token: l.tokens["b"], Command: &record.Submit{ID: "B", Kind: record.Run, Namespace: "n"}})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			open := newLab
			if c.hasNoTokens {
				open = labWithoutTokens
			}
			run := func(level, raised uint64) string {
				l := open(t, level, 1)
				l.do(&record.SetQueue{Name: "limited", Concurrency: new(uint32(5))})
				c.submit(l)
				if raised > level {
					l.do(&record.RaiseLevel{Level: raised})
				}
				order := l.finish(100)
				l.wantNoStoredTurn()
				return order
			}
			after := c.after
			if after == "" {
				after = c.before
			}
			if got := run(since.CommonTurns-1, 0); got != c.before {
				t.Errorf("the order is %s below the level, want %s", got, c.before)
			}
			if got := run(since.CommonTurns, 0); got != after {
				t.Errorf("the order is %s, want %s", got, after)
			}
			if got := run(since.CommonTurns-1, since.CommonTurns); got != after {
				t.Errorf("the order is %s if the level rises while the tasks wait, want %s", got, after)
			}
		})
	}
}

// A newcomer gets the free slots until it has as many as the job.
func TestSingleTasksGetTheirShareOfSlots(t *testing.T) {
	l := newLab(t, since.CommonTurns, 4)
	l.submit("a", 40, record.TaskOptions{})
	l.singles("B", 20, record.TaskOptions{})
	if got := l.finish(16); got != "aaaaBBaaBBaaBBaa" {
		t.Errorf("the order is %s", got)
	}
}

// Short tasks of one namespace follow each other in one slot, which must not keep it from a job.
func TestLineOfSingleTasksGivesUpItsSlot(t *testing.T) {
	for level, isServed := range map[uint64]bool{since.CommonTurns - 1: false, since.CommonTurns: true} {
		l := newLab(t, level, 1)
		l.state.Worker("w").Average = record.Lookahead / 2 // one task in advance
		l.took = record.Lookahead / 2
		l.state.workers.Touch(l.state.Worker("w"))
		l.state = mustLoad(l.state.settled())
		for i := range 40 {
			l.do(&record.As{Token: l.tokens["a"], Command: &record.Submit{ID: fmt.Sprint("A", i), Kind: record.Run, Namespace: fmt.Sprint("n", i%2)}})
		}
		l.submit("b", 1, record.TaskOptions{})
		if got := l.finish(8); strings.Contains(got, "b") != isServed {
			t.Errorf("level %d: the order is %s", level, got)
		}
	}
}

// A call keeps its turns with timers, and also takes turns with a colleague's job.
func TestCallsTakeTurnsWithJobsAndTimers(t *testing.T) {
	for level, want := range map[uint64]string{since.CommonTurns - 1: "aaaaaatctctt", since.CommonTurns: "atacatacatat"} {
		l := newLab(t, level, 1)
		l.do(uploadOf("v1"))
		l.do(&record.As{Token: l.tokens["b"], Command: deployCommand("*", "v1", 0, "A.Pay")})
		l.submit("a", 6, record.TaskOptions{})
		for _, id := range []string{"t0", "t1", "t2", "t3", "c0", "c1"} {
			c := methodCall(id, id, "A.Pay", "")
			if id[0] == 't' {
				c.Delay = 1
			}
			l.do(&record.As{Token: l.tokens["b"], Command: c})
			l.state.Advance(l.state.Clock + 1)
		}
		if got := l.finish(100); got != want {
			t.Errorf("level %d: the order is %s, want %s", level, got, want)
		}
	}
}

// The side of the callers must not spend its turn on a call that waits for the job of its token.
func TestCallBehindItsJobHoldsUpNoCaller(t *testing.T) {
	l := newLab(t, since.CommonTurns, 1)
	l.do(uploadOf("v1"))
	l.do(&record.As{Token: l.tokens["b"], Command: deployCommand("*", "v1", 0, "A.Pay")})
	l.submit("a", 8, record.TaskOptions{})
	for _, id := range []string{"t0", "t1", "t2", "t3"} {
		timer := methodCall(id, id, "A.Pay", "")
		timer.Delay = 1
		l.do(&record.As{Token: l.tokens["b"], Command: timer})
		l.state.Advance(l.state.Clock + 1)
	}
	l.do(&record.As{Token: l.tokens["a"], Command: methodCall("A0", "A0", "A.Pay", "")})
	l.do(&record.As{Token: l.tokens["c"], Command: methodCall("C0", "C0", "A.Pay", "")})
	if got, want := l.finish(100), "atCatatataaaaA"; got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

func TestMessageOfAnUndoneLoopBecomesASingleTask(t *testing.T) {
	s := newSceneOfLevel(t, since.CommonTurns)
	s.do(&record.OpenStep{ID: "a", Group: trio[:1], Rounds: 2, Task: &record.Submit{Kind: record.Run, Body: []byte("a")}})
	part := s.state.Head("c0").ID
	s.payThroughBank(part)
	s.do(&record.Cancel{ID: part + "/0/0"})
	kept := s.state.Task(part + "/0/1")
	before := kept.Placing.Turns().Role
	s.do(&record.ChangeStep{ID: "a", Change: record.UndoStep})
	if after := kept.Placing.Turns().Role; before != placement.OfLoop || after != placement.Single {
		t.Errorf("its role changes from %d to %d", before, after)
	}
}

// checkShares compares the shares of the live tasks with those that a replica would derive after a
// restart.
func checkShares(s *State) error {
	if s.Level < since.CommonTurns {
		return nil
	}
	for _, t := range s.live.Where(func(t *record.Task) bool { return t.Placing.Joined() }) {
		side := t.OwnSide(s.Level)
		if s.pulledTasks[s.namespaces.Get(t.Namespace)] == t {
			side = placement.Pulled
		}
		if got, want := t.Placing.Turns(), loops.TurnsIn(t, side, s.jobs.FindOpen(t.Job), s.steps.StepOf(t), s.Level); got != want {
			return fmt.Errorf("task %s has the turns %+v, want %+v", t.ID, got, want)
		}
	}
	return nil
}

// BenchmarkTurn measures the end of a task and the start of the next one, while two jobs and two
// floods of single tasks wait.
func BenchmarkTurn(b *testing.B) {
	for _, waiting := range []int{1000, 990_000} {
		b.Run(fmt.Sprint(waiting), func(b *testing.B) {
			l := newLab(b, record.NewestLevel, 4)
			s, submitted := l.state, 0
			submit := func(user, job string) {
				submitted++
				if r := s.Step(&record.As{Token: l.tokens[user], Command: &record.Submit{ID: fmt.Sprint("t", submitted), Job: job, Kind: record.Run}}); r.Code != record.OK {
					b.Fatal(r)
				}
				s.Effects()
			}
			l.submit("a", 0, record.TaskOptions{})
			l.submit("b", 0, record.TaskOptions{})
			for range waiting / 4 {
				submit("a", "a")
				submit("b", "b")
				submit("b", "")
				submit("c", "")
			}
			s.Settle()
			for b.Loop() {
				t := s.Worker("w").AssignedTasks()[0]
				user, job := t.By[:1], t.Job
				s.Step(&record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: "w", Incarnation: 1, Status: record.Success, Duration: record.Second})
				submit(user, job)
			}
		})
	}
}
