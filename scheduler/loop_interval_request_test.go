package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// onRequestedStores is onEachLevel for the levels at which only a crash costs rounds.
func onRequestedStores(t *testing.T, test func(*testing.T, *storeIntervalScene)) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		if s.state.Level >= since.RequestedStores {
			test(t, s)
		}
	})
}

// waitAsShortRounds lets a time pass that stands for many short rounds, and not for a long one.
func (s *storeIntervalScene) waitAsShortRounds(d int64) {
	s.wait(d)
	if x := s.state.steps.Get("l"); x.StoreInterval.Pace.Since != 0 && s.state.Level >= since.RequestedStores {
		x.StoreInterval.Pace.Since += d
		s.state.steps.Touch(x)
	}
}

// storeBefore plays the leader that prepares a command.
func (s *storeIntervalScene) storeBefore(c record.Command) {
	s.t.Helper()
	need := s.state.StoresBefore(c)
	if !slices.Equal(need.Loops, []string{"l"}) || need.Awaited != "l" || !need.HasRounds {
		s.t.Fatalf("the command needs %+v", need)
	}
	s.do(&record.StoreLoops{Loops: need.Loops})
	s.reload()
	s.runUntil(func(*record.StepInfo) bool { return s.state.StoresBefore(c).Awaited == "" })
}

// newToken secures the farm, and returns a token with a role.
func (s *storeIntervalScene) newToken(role record.Role, lifetime int64) string {
	s.do(secureAtOnce)
	s.do(&record.CreateToken{Grant: record.Grant{Name: "ann", Key: testKey("ann"), Role: role, Namespaces: allNames, Queues: allNames}, Lifetime: lifetime})
	return record.TokenID("ann", testKey("ann"))
}

// replaceWorkerByMachine gives the place of w to a machine with a token.
func (s *storeIntervalScene) replaceWorkerByMachine(lifetime int64) (token string) {
	s.leave("w")
	token = s.newToken(record.RoleWorker, lifetime)
	s.incarnation++
	c := s.worker("w")
	asMachine(c)
	s.do(record.WithToken(token, c))
	return token
}

func TestCommandsKeepTheRoundsOfTheirStore(t *testing.T) {
	begin := func(s *storeIntervalScene) { s.do(intervalLoop(9, false)) }
	for name, prepare := range map[string]func(*storeIntervalScene) record.Command{
		"a deployment": func(s *storeIntervalScene) record.Command {
			s.do(s.loopOfMethods(9))
			return deployCommand("c1", "v1", 0, strings.Fields("A.Step m1 m2 m3 m4 m5 m6 m7 m8 m9")...)
		},
		"a pause": func(s *storeIntervalScene) record.Command {
			begin(s)
			return &record.SetQueue{Name: record.DefaultQueue, Paused: new(true)}
		},
		"the revocation of its token": func(s *storeIntervalScene) record.Command {
			token := s.newToken(record.RoleRun, 0)
			s.do(record.WithToken(token, intervalLoop(9, false)))
			return &record.RemoveToken{ID: token}
		},
		"the revocation of its worker's token": func(s *storeIntervalScene) record.Command {
			token := s.replaceWorkerByMachine(0)
			begin(s)
			return &record.RemoveToken{ID: token}
		},
		"the stop of its worker": func(s *storeIntervalScene) record.Command {
			s.replaceWorker(asMachine)
			begin(s)
			return &record.OrderWorker{Worker: "w", Order: record.OrderStop}
		},
		"fewer rounds": func(s *storeIntervalScene) record.Command {
			begin(s)
			return intervalLoop(7, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onRequestedStores(t, func(_ *testing.T, s *storeIntervalScene) {
				c := prepare(s)
				s.runToRound(5)
				s.storeBefore(c)
				s.do(c)
				s.wantRounds(record.Running, 5)
				s.wantLosses(0, "")
			})
		})
	}
}

func TestOtherCommandsNeedNoStore(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		commands := []record.Command{
			deployCommand("other*", "v1", 0, "A.Step"), intervalLoop(9, false), intervalLoop(20, false), &record.RemoveToken{ID: "nobody"},
			&record.SetQueue{Name: "other", Paused: new(true)}, &record.SetQueue{Name: record.DefaultQueue, Paused: new(false)},
			&record.OrderWorker{Worker: "w", Order: record.OrderDrain}, &record.OrderWorker{Worker: "other", Order: record.OrderStop}, &record.Cancel{ID: "l"},
		}
		if s.state.Level < since.RequestedStores {
			commands = append(commands, nil)
			s.refused(&record.StoreLoops{Loops: []string{"l"}}, record.Invalid, "feature level")
		}
		for _, c := range commands {
			if need := s.state.StoresBefore(c); len(need.Loops) > 0 {
				t.Errorf("%+v needs %+v", c, need)
			}
		}
	})
}

func TestRoundsAreOrdinaryOnlyBrieflyAfterARequest(t *testing.T) {
	onRequestedStores(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(intervalLoop(20, false))
		s.runToRound(5)
		s.storeBefore(nil)
		s.runToRound(8)
		s.wantRounds(record.Running, 7)
		s.wait(record.StoreHold)
		s.runToRound(12)
		s.wantRounds(record.Running, 8)
	})
}

func TestRequestEndsAFastPath(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.RequestedStores)
	s.mayUseFastPath = true
	s.do(intervalLoop(fastPathLoopRounds, false))
	s.runToEnd()
	s.do(&record.StoreLoops{Loops: s.state.StoresBefore(intervalLoop(20, false)).Loops})
	if !s.fastPath().EndsWithRound {
		t.Fatal("the sprint goes on")
	}
	s.endFastPath(25, record.FastPathEnd{Superstep: 1})
	s.runUntil(func(x *record.StepInfo) bool { return x.Done > 1 })
	s.wantRounds(record.Running, 25)
	s.refused(intervalLoop(20, false), record.Conflict, "has reached round")
}

func TestNobodyWaitsForAStoreIntervalThatHasLostItsWorker(t *testing.T) {
	onRequestedStores(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.leave("w")
		if need := s.state.StoresBefore(nil); need.Awaited != "" {
			t.Errorf("a node waits for %+v", need)
		}
	})
}

// The leader has stopped waiting, because the round has taken too long.
func TestStorePassesWhatHasComeMeanwhile(t *testing.T) {
	for name, event := range map[string]func(token string) record.Command{
		"a pause": func(string) record.Command { return &record.SetQueue{Name: record.DefaultQueue, Paused: new(true)} },
		"a rate": func(string) record.Command {
			return &record.SetQueue{Name: record.DefaultQueue, Rate: &record.Rate{Count: 1, Period: 3600 * record.Second}}
		},
		"a revocation": func(token string) record.Command { return &record.RemoveToken{ID: token} },
		"full disks":   func(string) record.Command { return &record.SetFull{Reason: "the disks are full"} },
	} {
		t.Run(name, func(t *testing.T) {
			onRequestedStores(t, func(_ *testing.T, s *storeIntervalScene) {
				token := s.newToken(record.RoleRun, 0)
				s.do(record.WithToken(token, intervalLoop(5, false)))
				s.runToRound(5)
				s.runIn(trio...)
				s.do(event(token))
				s.reload()
				s.wantSuccess()
				s.wantLosses(0, "")
			})
		})
	}
}

func TestLoopStoresBeforeTheTokenOfItsWorkerExpires(t *testing.T) {
	onRequestedStores(t, func(_ *testing.T, s *storeIntervalScene) {
		const lifetime = storeEvery / 2
		s.replaceWorkerByMachine(lifetime)
		s.beginInRound(5)
		s.waitAsShortRounds(lifetime - record.Second)
		s.runToRound(7)
		s.wantRounds(record.Running, 6)
	})
}

func TestLoopWithTheDefaultIntervalHasOrdinaryRoundsInALimitedQueue(t *testing.T) {
	onRequestedStores(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(&record.SetQueue{Name: record.DefaultQueue, Concurrency: new(uint32(2))})
		s.do(loopOf(9, false))
		s.runToRound(5)
		s.wantRounds(record.Running, 4)
	})
}

func TestFullMemoryLetsAWorkingCopyKeepItsMessages(t *testing.T) {
	onRequestedStores(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(&record.SetMemory{Bytes: 1 << 40, Node: "n"})
		s.do(s.reportWithMessages(50)) // a large backlog
		s.do(&record.SetMemory{Bytes: s.state.memoryOfWork() * 3 / 5, Node: "n"})
		if !s.state.reserveIsUsed() {
			t.Fatal("the memory is not full")
		}
		c := s.reportIn("c1")
		for i := range 10 {
			c.Submits = append(c.Submits, &record.Submit{ID: fmt.Sprint("l/n", i), Namespace: "c2", Kind: record.Run})
		}
		s.do(c)
		s.do(&record.SetMemory{})
		s.runUntil(func(x *record.StepInfo) bool { return x.Done > 1 })
		s.wantLosses(0, "")
		s.wantLog("c1", logAfter(4)+" 5")
	})
}

func TestSlowRoundsAreStored(t *testing.T) {
	for name, x := range map[string]struct {
		drainTimeout, store, round int64
		isStored                   bool
	}{
		"a quick round":                              {0, 0, 6 * record.Second, false},
		"a round beyond the default":                 {0, 20 * record.Second, 11 * record.Second, true},
		"a round that leaves no time for a store":    {0, 2 * record.Second, 8 * record.Second, true},
		"a round beyond a short timeout":             {record.Second, 0, 2 * record.Second, true},
		"a round beyond the time of a node":          {60 * record.Second, 0, 13 * record.Second, true},
		"such a round with a store that is too dear": {60 * record.Second, 5 * record.Second, 13 * record.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			onRequestedStores(t, func(_ *testing.T, s *storeIntervalScene) {
				s.do(&record.WorkerHost{Worker: "w", Incarnation: s.incarnation, DrainTimeout: x.drainTimeout})
				s.do(intervalLoop(20, false))
				s.runToRound(4)
				s.do(&record.StoreLoops{Loops: []string{"l"}})
				s.runToStore()
				s.wait(x.store)
				s.runToRound(5)
				s.waitAsShortRounds(record.StoreHold)
				s.runToRound(8)
				before := s.loop().Done
				s.runRoundIn(x.round)
				s.runToRound(9)
				if x.isStored {
					before = 8
				}
				s.wantRounds(record.Running, before)
			})
		})
	}
}

func TestSlowRoundEndsAFastPath(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.RequestedStores)
	s.mayUseFastPath = true
	s.do(intervalLoop(fastPathLoopRounds, false))
	s.runToEnd()
	for round, took := range []int64{record.Second, 11 * record.Second} {
		c := s.progress(uint64(round) + 5)
		c.Slowest = took
		s.do(c)
		if ends := s.fastPath().EndsWithRound; ends != (took > record.DefaultDrainTimeout) {
			t.Errorf("after a round of %d ns, the sprint ends: %t", took, ends)
		}
	}
}

func TestFoldsKeepTheirOrderBehindAStore(t *testing.T) {
	onRequestedStores(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(&record.OpenJob{ID: "j", Fold: "c1", Ordered: true})
		var want, got []string
		for i := range uint64(4) {
			want = append(want, fmt.Sprint("t", i))
			s.do(&record.Submit{ID: want[i], Job: "j", Kind: record.Run, Inputs: 1, Options: &record.TaskOptions{Span: record.Span{First: i, Count: 1}}})
			s.end(want[i], record.Success)
		}
		s.runUntil(func(*record.StepInfo) bool {
			if head := s.state.Head("c1"); head != nil && head.FoldOf != "" {
				got = append(got, head.FoldOf)
			}
			return false
		})
		if !slices.Equal(slices.Compact(got), want) {
			t.Errorf("the order is %v", got)
		}
		s.wantLog("c1", strings.Replace(logAfter(9), "m5", "m5 fold fold fold fold", 1))
		s.wantLosses(0, "")
	})
}

func TestStrandedTransactionWaitsForTheStore(t *testing.T) {
	onRequestedStores(t, func(_ *testing.T, s *storeIntervalScene) {
		s.do(&record.Submit{ID: "tx", Kind: record.Run, Options: &record.TaskOptions{Needs: []string{"label:gpu=yes"}, Sharing: importing(nil, []string{"c1"})}})
		s.beginInRound(5)
		s.join("x", func(c *record.WorkerUp) { c.Has = []string{"label:gpu=yes"} })
		s.reload()
		s.runUntil(func(*record.StepInfo) bool { return s.state.Task("tx").State == record.Running })
		s.wantState("tx", record.Running)
		s.wantRounds(record.Running, 5)
		s.wantLosses(0, "")
	})
}
