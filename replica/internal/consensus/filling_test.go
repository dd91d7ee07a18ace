package consensus

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// timedProposer returns a proposer whose entries are committed after a fixed time.
func timedProposer(t *testing.T, commit time.Duration, busy bool) *proposer {
	p := newProposer(testConfig(t, "n").withDefaults(), func(entry []byte) raft.ApplyFuture {
		f := &fakeFuture{entry: entry, done: make(chan struct{})}
		time.AfterFunc(commit, f.answer)
		return f
	}, func(err error) { t.Error(err) })
	p.cpuBusy = func() bool { return busy }
	t.Cleanup(func() {
		p.close()
		p.loops.Wait()
	})
	return p
}

// thinkTime is the time between the commands of two neighbouring callers of one round.
const thinkTime = 7 * time.Microsecond

// runCallers lets each caller propose one command after the other, and returns the time that this
// takes.
func runCallers(t *testing.T, p *proposer, callers, rounds int) time.Duration {
	begun := time.Now()
	var all sync.WaitGroup
	for caller := range callers {
		all.Go(func() {
			answered := make(chan error, 1)
			for range rounds {
				<-time.After(time.Duration(caller) * thinkTime)
				if err := p.add(toyCommand(1, 1), 0, func(_ Result, err error) { answered <- err }); err != nil {
					answered <- err
				}
				if err := <-answered; err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	return time.Since(begun)
}

func TestBusyLeaderFillsItsEntries(t *testing.T) {
	const callers, rounds, budget = 256, 50, 100 // the budget is the least number of commands for each entry
	for _, commit := range []time.Duration{4 * time.Millisecond, 80 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			idle, busy := timedProposer(t, commit, false), timedProposer(t, commit, true)
			hasty, patient := runCallers(t, idle, callers, rounds), runCallers(t, busy, callers, rounds)
			t.Logf("commits of %v: %d entries in %v without waiting, %d in %v with it", commit, idle.entries, hasty, busy.entries, patient)
			if got := busy.commands / busy.entries; got < budget {
				t.Errorf("an entry has %d commands; the budget is at least %d", got, budget)
			}
			if patient > hasty*11/10 { // entries cost nothing here, so this is the worst case
				t.Error("waiting has made the callers more than a tenth slower")
			}
		})
	}
}

func TestLoneCommandsDoNotWait(t *testing.T) {
	const commit, rounds = 4 * time.Millisecond, 20
	for name, c := range map[string]struct {
		busy         bool
		pause, delay time.Duration
	}{
		"after a pause":        {busy: true, pause: 2 * commit},
		"with idle processors": {},
		"right after a burst":  {busy: true, delay: commit}, // only the first one waits
	} {
		synctest.Test(t, func(t *testing.T) {
			p := timedProposer(t, commit, c.busy)
			runCallers(t, p, 256, rounds)
			<-time.After(c.pause)
			if delay := runCallers(t, p, 1, rounds) - rounds*commit; delay > c.delay {
				t.Errorf("%s: the commands have waited for %v, want at most %v", name, delay, c.delay)
			}
		})
	}
}
