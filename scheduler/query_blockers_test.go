package scheduler

import (
	"cmp"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// limitedToken returns a token that sees only the namespaces and the loop l.
func (l *lab) limitedToken() *record.Token {
	grant := record.Grant{Name: "guest", Key: testKey("guest"), Role: record.RoleRun, Namespaces: []string{"l*"}, Queues: allNames}
	l.do(&record.As{Token: l.tokens["a"], Command: &record.CreateToken{Grant: grant}})
	return l.state.Token(record.TokenID(grant.Name, grant.Key))
}

// joinWorker adds a worker that can run loops, but no programs.
func (l *lab) joinWorker(id string) {
	offer := record.Offer{Amounts: resources.Amounts{CPUs: 1}}
	l.do(&record.WorkerUp{Worker: id, Node: id, Incarnation: 1, Slots: 1, Offer: offer, Has: []string{"level:9"}})
}

// waitOnHomeWorker lets the second round of a loop with a large namespace wait on w, behind a job
// that only w can run.
func (l *lab) waitOnHomeWorker(ofLoop, ofJob record.TaskOptions) {
	large := record.Delta{Put: []record.Item{{Key: "v/x", Value: make([]byte, 400<<10)}}}
	l.do(&record.Submit{ID: "set", Namespace: "l0", Kind: record.Patch, Body: large.Encode()})
	l.loop("l", 1, 3, ofLoop)
	l.joinWorker("x")
	ofJob.Needs = []string{"arch:amd64"}
	l.submit("b", 1, ofJob)
	l.finish(1)
}

func TestRoundNamesTheWorkInItsWay(t *testing.T) {
	var plain record.TaskOptions
	const below = since.CommonTurns - 1 // these cases need a job that takes the slot of a loop
	for _, c := range []struct {
		name          string
		level         uint64
		slots         uint32
		submit        func(*lab)
		want, limited string // for an administrator, and for a token that sees only the loop
	}{{
		name: "its own long cells", level: since.CommonTurns, slots: 1,
		submit: func(l *lab) { l.loop("l", 3, 3, plain) },
	}, {
		name: "its share of the slots", level: since.CommonTurns, slots: 2,
		submit: func(l *lab) {
			l.submit("b", 1, plain)
			l.loop("l", 3, 3, plain)
		},
	}, {
		name: "a stopped loop beside a job", level: since.CommonTurns, slots: 1,
		submit: func(l *lab) {
			l.loop("l", 1, 3, plain)
			l.submit("b", 3, plain)
			l.do(&record.As{Token: l.tokens["a"], Command: &record.ChangeStep{ID: "l", Change: record.StopStep}})
			l.finish(1)
		},
	}, {
		name: "a colleague's job", level: since.CommonTurns, slots: 1,
		submit: func(l *lab) {
			l.submit("b", 3, plain)
			l.loop("l", 1, 3, plain)
		},
		want:    "round 1 waits for worker w, which runs job b",
		limited: "round 1 waits for a worker, such as one that runs another job",
	}, {
		name: "several workers", level: since.CommonTurns, slots: 1,
		submit: func(l *lab) {
			l.singles("B", 1, plain)
			l.joinWorker("x")
			l.singles("C", 1, cpus(1))
			l.loop("l", 1, 3, plain)
		},
		want:    "round 1 waits for one of 2 workers, such as w, which runs task B-0",
		limited: "round 1 waits for a worker, such as one that runs another task",
	}, {
		name: "its token's job", level: since.CommonTurns, slots: 1,
		submit: func(l *lab) {
			l.submit("a", 3, plain)
			l.loop("l", 1, 3, plain)
		},
		want: "round 1 waits for worker w, which runs job a; it is behind job a of the same token, which only a higher --priority passes",
		limited: "round 1 waits for a worker, such as one that runs another job; " +
			"it is behind another job of the same token, which only a higher --priority passes",
	}, {
		name: "another loop", level: since.CommonTurns, slots: 1,
		submit: func(l *lab) {
			l.loop("m", 1, 3, plain)
			l.loop("l", 1, 3, plain)
		},
		want:    "round 1 waits for worker w, which runs loop m",
		limited: "round 1 waits for a worker, such as one that runs another loop",
	}, {
		name: "a task in its namespace", level: since.CommonTurns, slots: 2,
		submit: func(l *lab) {
			l.do(&record.As{Token: l.tokens["b"], Command: &record.Submit{ID: "long", Namespace: "l0", Kind: record.Run}})
			l.loop("l", 1, 3, plain)
		},
		want:    "round 1 waits for namespace l0, where task long runs on worker w",
		limited: "round 1 waits for namespace l0, where task long runs on worker w",
	}, {
		name: "a limit", level: since.CommonTurns, slots: 2,
		submit: func(l *lab) {
			l.do(&record.SetQueue{Name: "q", Concurrency: new(uint32(1))})
			l.submit("b", 1, record.TaskOptions{Queue: "q"})
			l.loop("l", 1, 3, record.TaskOptions{Queue: "q"})
		},
		want:    "round 1 waits for queue q, 1 of at most 1 run",
		limited: "round 1 waits for queue q, 1 of at most 1 run",
	}, {
		name: "the slot of its holder", level: below, slots: 1,
		submit:  func(l *lab) { l.waitOnHomeWorker(plain, plain) },
		want:    "round 2 waits for worker w, which runs job b",
		limited: "round 2 waits for worker w, which runs another job",
	}, {
		name: "the CPUs of its holder", level: below, slots: 2,
		submit:  func(l *lab) { l.waitOnHomeWorker(cpus(1), cpus(2)) },
		want:    "round 2 waits for worker w, which runs job b",
		limited: "round 2 waits for worker w, which runs another job",
	}, {
		name: "a holder with room", level: below, slots: 2,
		submit: func(l *lab) { l.waitOnHomeWorker(cpus(1), cpus(1)) },
	}} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t, c.level, c.slots)
			nonLoopTask := l.limitedToken()
			c.submit(l)
			reasons, late := l.state.WaitReasons(), l.state.Clock+notableWait
			if got := reasons.OfRound("l", nil, late-1); got != "" {
				t.Errorf("a short wait is described as %q", got)
			}
			if got := reasons.OfRound("l", nil, late); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if got := reasons.OfRound("l", nonLoopTask, late); got != c.limited {
				t.Errorf("a token with patterns gets %q, want %q", got, c.limited)
			}
		})
	}
}

func TestAssignedTaskNamesTheWorkInItsWay(t *testing.T) {
	l := newLab(t, since.CommonTurns-1, 1)
	l.waitOnHomeWorker(record.TaskOptions{}, record.TaskOptions{})
	reasons, late := l.state.WaitReasons(), l.state.Clock+notableWait
	if got, want := reasons.OfTask(l.state.Head("l0"), nil, late), "worker w, which runs job b"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := reasons.OfTask(l.state.Head("l0"), nil, late-1) + reasons.OfTask(l.state.Task("b.0"), nil, late); got != "" {
		t.Errorf("a short wait or a task with a slot is described as %q", got)
	}
}

func TestQueuedTaskNamesTheWorkAheadOfIt(t *testing.T) {
	var plain record.TaskOptions
	keyed := record.TaskOptions{Key: "k"}
	for _, c := range []struct {
		name           string
		submit         func(*lab) // ends with the task B-0
		named, unnamed string
		hasNoTokens    bool
	}{{
		name: "its token's job",
		submit: func(l *lab) {
			l.submit("b", 2, plain)
			l.singles("B", 1, plain)
		},
		named:   "; it is behind job b of the same token, which only a higher --priority passes",
		unnamed: "; it is behind another job of the same token, which only a higher --priority passes",
	}, {
		name: "a job without tokens", hasNoTokens: true,
		submit: func(l *lab) {
			l.submit("a", 2, plain)
			l.singles("B", 1, plain)
		},
		named:   "; it is behind job a, which only a higher --priority passes",
		unnamed: "; it is behind another job, which only a higher --priority passes",
	}, {
		name: "a colleague's job",
		submit: func(l *lab) {
			l.submit("a", 2, plain)
			l.singles("B", 1, plain)
		},
	}, {
		name: "its token's job for other workers",
		submit: func(l *lab) {
			l.submit("a", 1, plain)
			l.submit("b", 2, record.TaskOptions{Needs: []string{"label:gpu=1"}})
			l.singles("B", 1, plain)
		},
	}, {
		name: "its token's later job",
		submit: func(l *lab) {
			l.submit("a", 1, plain)
			l.singles("B", 1, plain)
			l.submit("b", 2, plain)
		},
	}, {
		name: "a colleague's task behind a job",
		submit: func(l *lab) {
			l.submit("a", 2, plain)
			l.singles("A", 1, plain)
			l.singles("B", 1, plain)
		},
	}, {
		name: "a colleague's task with its key behind a job",
		submit: func(l *lab) {
			l.submit("a", 2, plain)
			l.singles("A", 1, keyed)
			l.singles("B", 1, keyed)
		},
		named:   "; it is behind task A-0, which has the same key, limit or counted resource",
		unnamed: "; it is behind another task, which has the same key, limit or counted resource",
	}, {
		name: "a job with its key",
		submit: func(l *lab) {
			l.submit("a", 2, keyed)
			l.singles("B", 1, keyed)
		},
		named:   "; it is behind job a, which has the same key, limit or counted resource",
		unnamed: "; it is behind another job, which has the same key, limit or counted resource",
	}, {
		name: "a higher priority",
		submit: func(l *lab) {
			l.submit("a", 2, plain)
			l.do(&record.As{Token: l.tokens["b"], Command: &record.Submit{ID: "B-0", Kind: record.Run, Priority: -1}})
		},
		named:   "; it is behind job a, which has a higher priority",
		unnamed: "; it is behind another job, which has a higher priority",
	}} {
		t.Run(c.name, func(t *testing.T) {
			const busy = "a worker, all are busy or draining"
			l := newLab(t, since.CommonTurns, 1)
			nonLoopTask := l.limitedToken()
			if c.hasNoTokens {
				l, nonLoopTask = labWithoutTokens(t, since.CommonTurns, 1), nil
			}
			c.submit(l)
			task := l.state.Task("B-0")
			describe := func(token *record.Token) string {
				return cmp.Or(l.state.WaitReasons().OfTask(task, token, 0), l.state.WaitsFor(task))
			}
			if got := describe(nil); got != busy+c.named {
				t.Errorf("got %q, want %q", got, busy+c.named)
			}
			if got := l.state.WaitsFor(task); got != busy+c.unnamed {
				t.Errorf("a list has %q, want %q", got, busy+c.unnamed)
			}
			if got := describe(nonLoopTask); nonLoopTask != nil && got != busy+c.unnamed {
				t.Errorf("a token with patterns gets %q, want %q", got, busy+c.unnamed)
			}
		})
	}
}
