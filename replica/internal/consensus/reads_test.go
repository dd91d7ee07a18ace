package consensus

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"farm/internal/testutil/faketime"
)

// scripted is a reads whose environment the test controls.
type scripted struct {
	*readRounds
	mu       sync.Mutex
	term     uint64
	leading  bool
	barrier  readiness
	commit   uint64
	last     uint64
	accepted uint64 // a majority has accepted the rounds up to this one
	begun    uint64
	sent     int
}

func newScripted(t *testing.T) *scripted {
	s := &scripted{term: 5, leading: true, barrier: readiness{5, 10}, commit: 10, accepted: 1 << 60}
	s.readRounds = &readRounds{
		leads:          func() (uint64, bool) { s.mu.Lock(); defer s.mu.Unlock(); return s.term, s.leading },
		ready:          func() readiness { s.mu.Lock(); defer s.mu.Unlock(); return s.barrier },
		commitIndex:    func() uint64 { s.mu.Lock(); defer s.mu.Unlock(); return s.commit },
		applied:        func() uint64 { s.mu.Lock(); defer s.mu.Unlock(); return s.last },
		sendHeartbeats: func() { s.mu.Lock(); defer s.mu.Unlock(); s.sent++ },
		beginRound:     func() uint64 { s.mu.Lock(); defer s.mu.Unlock(); s.begun++; return s.begun },
		hasMajority: func(term, round uint64) bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return term == 5 && round <= s.accepted
		},
		changed: make(chan struct{}, 1), wake: make(chan struct{}, 1), stop: make(chan struct{}),
	}
	t.Cleanup(func() { close(s.stop) })
	return s
}

func (s *scripted) set(change func()) {
	s.mu.Lock()
	change()
	s.mu.Unlock()
	s.recheck()
}

// A round must wait for each of its conditions. It ends when the condition becomes true, or with
// an error when the leader's term ends.
func TestReadRoundWaitsForEachCondition(t *testing.T) {
	conditions := map[string]struct{ without, with func(s *scripted) }{
		"barrier of the term":  {func(s *scripted) { s.barrier = readiness{4, 10} }, func(s *scripted) { s.barrier = readiness{5, 10} }},
		"majority":             {func(s *scripted) { s.accepted = 0 }, func(s *scripted) { s.accepted = 1 }},
		"committed is applied": {func(s *scripted) { s.commit = 12 }, func(s *scripted) { s.last = 12 }},
	}
	for name, c := range conditions {
		for _, ending := range []string{"met", "deposed", "another term", "stopped"} {
			t.Run(name+"/"+ending, func(t *testing.T) {
				s := newScripted(t)
				c.without(s)
				done := make(chan error, 1)
				go func() { done <- s.runRound() }()
				for range 10 { // the round checks the condition again and continues to wait
					s.recheck()
					eventually(t, "the round to look", func() bool { return len(s.changed) == 0 || len(done) > 0 })
				}
				select {
				case err := <-done:
					t.Fatalf("the round is over: %v", err)
				default:
				}
				var want error
				switch ending {
				case "met":
					s.set(func() { c.with(s) })
				case "deposed":
					s.set(func() { s.leading = false; c.with(s) })
					want = ErrNotLeader
				case "another term":
					s.set(func() { s.term = 6; c.with(s) })
					want = ErrNotLeader
				case "stopped":
					s.stop <- struct{}{}
					want = ErrStopped
				}
				select {
				case err := <-done:
					if !errors.Is(err, want) {
						t.Errorf("round: %v, want %v", err, want)
					}
				case <-time.After(testTimeout):
					t.Fatal("the round never ends")
				}
			})
		}
	}
}

func TestRoundFailsIfItsTermEndsWhileItLooks(t *testing.T) {
	s := newScripted(t)
	s.readRounds.applied = func() uint64 {
		s.set(func() { s.term = 6 })
		return 10
	}
	if err := s.runRound(); !errors.Is(err, ErrNotLeader) {
		t.Errorf("round: %v, want %v", err, ErrNotLeader)
	}
}

// A read reads the commit index before its round begins, so that it does not wait for later
// entries.
func TestRoundRecordsTheCommitIndexFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t)
		begin := s.readRounds.beginRound
		s.readRounds.beginRound = func() uint64 { s.set(func() { s.commit = 99 }); return begin() }
		done := make(chan error, 1)
		go func() { done <- s.runRound() }()
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(testTimeout / 4):
			t.Error("the round waits for what was committed after it began")
		}
	})
}

// The tracker increases the applied index after the state machine has applied the entries, and
// then wakes waiting reads.
func TestTrackerCountsWhatIsApplied(t *testing.T) {
	f := &toy{seen: map[uint64]toyResult{}}
	poked := make(chan struct{}, 10)
	tr := &trackingFSM{BatchingFSM: f, recheck: func() { poked <- struct{}{} }}
	release := f.hold()
	done := make(chan []any, 1)
	go func() {
		done <- tr.ApplyBatch([]*raft.Log{
			{Index: 7, Type: raft.LogConfiguration},
			{Index: 8, Type: raft.LogCommand, Data: toyEntry(0, 1, toyCommand(1, 1))},
		})
	}()
	eventually(t, "the state machine to be asked", func() bool { return f.batches.Load() > 0 })
	if tr.applied.Load() != 0 || len(poked) > 0 {
		t.Errorf("the index is %d before the entries are applied", tr.applied.Load())
	}
	release()
	if out := <-done; len(out) != 2 || toyResults(out[1])[0] != (toyResult{1, 1}) {
		t.Errorf("responses %v", out)
	}
	if tr.applied.Load() != 8 || len(poked) != 1 {
		t.Errorf("the index is %d after %d wake-ups, want 8 and 1", tr.applied.Load(), len(poked))
	}
}

func TestAcksIgnoreMessagesSentBeforeRound(t *testing.T) {
	const term = 7
	servers := []raft.Server{
		{ID: "a", Suffrage: raft.Voter}, {ID: "b", Suffrage: raft.Voter}, {ID: "c", Suffrage: raft.Voter},
		{ID: "x", Suffrage: raft.Nonvoter}, {ID: "y", Suffrage: raft.Nonvoter},
	}
	wire := &fakeTransport{}
	a := &ackTransport{transport: wire, recheck: func() {}, newestAck: map[raft.ServerID]ack{}}
	send := func(id raft.ServerID, term uint64) {
		_ = a.AppendEntries(id, "", &raft.AppendEntriesRequest{Term: term}, &raft.AppendEntriesResponse{})
	}
	has := func(round uint64) bool { return a.hasMajority(servers, "a", term, round) }

	wire.answer = func(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		resp.Success, resp.Term = true, req.Term
		return nil
	}
	send("b", term)
	round := a.beginRound()
	if has(round) {
		t.Error("answers to messages sent before the round count")
	}
	send("x", term)
	send("y", term)
	if has(round) {
		t.Error("servers without a vote count")
	}
	send("c", term-1) // a message from an earlier leadership of this node
	if has(round) {
		t.Error("messages of another term count")
	}
	accept := wire.answer
	for name, answer := range map[string]func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error{
		"refusals": func(q *raft.AppendEntriesRequest, p *raft.AppendEntriesResponse) error { p.Term = q.Term; return nil },
		"answers of a later term": func(q *raft.AppendEntriesRequest, p *raft.AppendEntriesResponse) error {
			p.Success, p.Term = true, q.Term+1
			return nil
		},
		"messages without answers": func(q *raft.AppendEntriesRequest, p *raft.AppendEntriesResponse) error {
			_ = accept(q, p)
			return errCut
		},
	} {
		wire.answer = answer
		send("b", term)
		if has(round) {
			t.Errorf("%s count", name)
		}
	}
	// This message is sent before the next round begins, and answered afterwards.
	wire.answer = func(q *raft.AppendEntriesRequest, p *raft.AppendEntriesResponse) error {
		a.beginRound()
		return accept(q, p)
	}
	send("b", term)
	if !has(round) {
		t.Error("this node and one other voter of three are not a majority")
	}
	if has(round + 1) {
		t.Error("a message counts for a round that began after it was sent")
	}
	if a.hasMajority(servers, "x", term, round) {
		t.Error("a node without a vote counts itself")
	}
	if !a.hasMajority(servers[:1], "a", term, round+100) {
		t.Error("the only voter is not a majority")
	}
}

type fakeTransport struct {
	transport
	answer func(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error
}

func (w *fakeTransport) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return w.answer(req, resp)
}

// raft's VerifyLeader alone would allow a stale read in this test. A leader with a very long
// lease, which simulates a paused process, sends heartbeats. The test delays their answers and
// isolates the leader. The other nodes elect a new leader, which acknowledges a write. Then a read
// begins at the old leader, and the delayed answers arrive. They must not complete the read.
func TestReadIgnoresAnswersToOldMessages(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, func(i int, c *Config) {
			if i == 0 {
				c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = time.Minute, time.Minute, time.Minute
			}
		})
		old := c.leader()
		c.propose(1, 1)
		if err := old.ReadBarrier(withTimeout(t)); err != nil { // reads work before the fault
			t.Fatal(err)
		}

		hold := make(chan struct{})
		release := sync.OnceFunc(func() { close(hold) })
		defer release()
		old.link.mu.Lock()
		old.link.hold = hold
		old.link.mu.Unlock()
		old.raft.VerifyLeader() // sends heartbeats
		eventually(t, "both answers to be held", func() bool {
			old.link.mu.Lock()
			defer old.link.mu.Unlock()
			return old.link.heldAnswers >= 2
		})
		next := c.replace(old)
		if _, err := next.Propose(withTimeout(t), toyCommand(2, 1)); err != nil {
			t.Fatal(err)
		}

		// The write is acknowledged. Now a read begins at the old leader.
		verified := old.raft.VerifyLeader()
		barrier := make(chan error, 1)
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		begun := old.Stats().ReadRounds
		go func() { barrier <- old.ReadBarrier(ctx) }()
		eventually(t, "the read to begin", func() bool { return old.Stats().ReadRounds > begun })
		release() // the delayed answers arrive
		if err := verified.Error(); err != nil {
			t.Fatalf("VerifyLeader: %v: the test did not create the intended situation", err)
		}
		defer time.AfterFunc(200*time.Millisecond, cancel).Stop()
		if err := <-barrier; err == nil {
			total, _ := old.toy.read()
			t.Errorf("ReadBarrier succeeded at a deposed leader, which would read %d after 2 was acknowledged", total)
		}
		if err := next.ReadBarrier(withTimeout(t)); err != nil {
			t.Errorf("ReadBarrier at the new leader: %v", err)
		}
	})
}

func TestReadBarrier(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, nil)
		l := c.leader()
		if err := c.others(l)[0].ReadBarrier(withTimeout(t)); !errors.Is(err, ErrNotLeader) {
			t.Errorf("at a follower: %v", err)
		}
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		if err := l.ReadBarrier(ended); !errors.Is(err, context.Canceled) {
			t.Errorf("with a context that has ended: %v", err)
		}
		// A read must see everything that was acknowledged before it began.
		var acked atomic.Uint64
		stop := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() {
			for id := range uint64(10_000) { // endless work would stop the clock for ever
				select {
				case <-stop:
					return
				default:
				}
				if _, err := l.Propose(withTimeout(t), toyCommand(id, 1)); err != nil {
					t.Error(err)
					return
				}
				acked.Add(1)
			}
		})
		const readers, each = 64, 20
		before := l.Stats().ReadRounds
		var reading sync.WaitGroup
		for range readers {
			reading.Go(func() {
				for range each {
					least := acked.Load()
					if err := l.ReadBarrier(withTimeout(t)); err != nil {
						t.Error(err)
						return
					}
					if total, _ := l.toy.read(); total < least {
						t.Errorf("read %d, %d were acknowledged", total, least)
					}
				}
			})
		}
		reading.Wait()
		close(stop)
		wg.Wait()
		if rounds := l.Stats().ReadRounds - before; rounds > readers*each/4 {
			t.Errorf("%d rounds for %d reads: readers do not share them", rounds, readers*each)
		}
	})
}

// ReadBarrier also works if the log contains only entries that raft does not pass to the state
// machine.
func TestReadBarrierWithoutCommands(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		for _, n := range []int{1, 3} {
			c := newFakeCluster(t, n, nil)
			if err := c.leader().ReadBarrier(withTimeout(t)); err != nil {
				t.Errorf("%d nodes: %v", n, err)
			}
		}
	})
}

// On a leader without a majority, a read fails at the latest when the lease ends.
func TestReadBarrierWithoutMajority(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, nil)
		l := c.leader()
		c.net.isolate(l.config.ID, true)
		if err := l.ReadBarrier(withTimeout(t)); !errors.Is(err, ErrNotLeader) {
			t.Errorf("ReadBarrier: %v, want ErrNotLeader", err)
		}
	})
}
