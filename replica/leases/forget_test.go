package leases

import (
	"testing"

	"farm/api"
	"farm/scheduler"
)

// forgetLink records the namespaces that a worker must forget.
type forgetLink struct {
	link
	forgotten []string
}

func (l *forgetLink) Push(i *api.Instruction) {
	if name := i.GetForget(); name != "" {
		l.forgotten = append(l.forgotten, name)
	}
}

// The holder drops its copy of a removed namespace, even if it has got that copy from an earlier leader.
func TestHolderForgetsAfterANewLeader(t *testing.T) {
	l := newLeader(t)
	l.step(&scheduler.RaiseLevel{Level: scheduler.RemovingCommits})
	l.step(&scheduler.WorkerUp{Worker: "holder", Incarnation: 1, Slots: 1})
	l.step(&scheduler.Submit{ID: "t", Namespace: "n", Kind: scheduler.Run})
	l.step(&scheduler.Complete{Task: "t", Attempt: 1, Worker: "holder", Incarnation: 1, Epoch: 1, Status: scheduler.Success,
		Delta: scheduler.Delta{Put: []scheduler.Item{{Key: "k"}}}})
	l.step(&scheduler.WorkerUp{Worker: "other", Incarnation: 1, Slots: 1})

	l.r.Lead(true, l.now)
	links := map[string]*forgetLink{"holder": {}, "other": {}}
	for worker, k := range links {
		if _, err := l.r.Open(l.s, &api.Hello{Worker: worker, Incarnation: 1}, k, l.now); err != nil {
			t.Fatal(err)
		}
	}
	l.step(&scheduler.Submit{ID: "drop", Namespace: "n", Kind: scheduler.Drop})
	l.wantList("the holder forgets", links["holder"].forgotten, "n")
	l.wantList("the other worker forgets", links["other"].forgotten)
}
