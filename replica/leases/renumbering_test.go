package leases

import (
	"testing"

	"farm/api"
	"farm/internal/work/kinds"
	"farm/scheduler"
)

func TestRenumberingWaitsForAllNodesAndWorkers(t *testing.T) {
	l := newLeader(t)
	join := func(name string, level uint64) *Session {
		l.step(&scheduler.WorkerUp{Worker: name, Incarnation: 1, Slots: 1, Has: []string{kinds.LevelCapability(level)}})
		_, x := l.attach(&api.Hello{Worker: name, Incarnation: 1})
		return x
	}
	l.step(&scheduler.RaiseLevel{Level: renumberingLevel - 1})
	x := join("new", renumberingLevel)
	expect := func(when string, want bool) {
		t.Helper()
		if got := x.early.mayRenumber(l.s); got != want {
			t.Errorf("%s: mayRenumber is %t", when, got)
		}
	}
	expect("below the level", false)
	l.step(&scheduler.RaiseLevel{Level: renumberingLevel})
	expect("at the level", true)
	join("old", renumberingLevel-1)
	expect("with an old worker", false)
	l.r.Lead(true, l.now)
	_, x = l.attach(&api.Hello{Worker: "new", Incarnation: 1})
	expect("before the old worker has found the new leader", false)
	l.step(&scheduler.WorkerLost{Worker: "old", Incarnation: 1})
	expect("after the loss of the old worker", true)
}
