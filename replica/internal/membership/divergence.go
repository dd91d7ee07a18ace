package membership

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"farm/fsm"
	"farm/internal/api"
)

// compareEvery is the time between two comparisons of this node's state with the other members.
const compareEvery = 5 * time.Second

// DivergedExit is the exit code of a node whose state differs from the state of most members.
const DivergedExit = 72

// watchDivergence compares this node's marks with the marks of the other members until ctx ends. A
// mark is a hash of the log and of the scheduler's decisions, up to one entry. A node that
// disagrees with a majority ends its process. All members apply the same log, so a broken disk, a
// memory fault or a bug has changed its state, and nobody can trust its answers.
func (n *Members) watchDivergence(ctx context.Context) {
	tick := time.NewTicker(compareEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if err := n.CompareMarks(ctx); err != nil {
			n.exitDiverged(err)
		}
	}
}

// exitDiverged logs the divergence and exits.
func (n *Members) exitDiverged(err error) {
	n.log.Error("this node ends, because its state differs from the other nodes. Remove its data folder and start it again: it then gets the state from them", "error", err)
	os.Exit(DivergedExit)
}

// CompareMarks asks the other members for their marks. It returns an error if a majority of all
// members contradicts this node's marks. If fewer members do, it only logs the contradiction,
// because it does not know which side is right.
func (n *Members) CompareMarks(ctx context.Context) error {
	servers := n.store.Raft.Servers()
	marks := make([][]*api.Mark, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		if s.ID == n.store.ID {
			continue
		}
		wg.Go(func() { marks[i] = n.MemberInfo(ctx, s).GetMarks() })
	}
	wg.Wait()
	index, against := contradiction(n.store.FSM.Marks(), marks)
	switch {
	case 2*against > len(servers):
		return fmt.Errorf("at log entry %d, %d of %d nodes have a different state", index, against, len(servers))
	case against > 0:
		n.log.Error("the nodes have different states, and there is no majority to show which is right", "entry", index, "nodes", against)
	}
	return nil
}

// contradiction returns the log index of the first mark that other members contradict, and the
// largest number of members that agree on a different hash there.
func contradiction(mine []fsm.Mark, others [][]*api.Mark) (index uint64, against int) {
	for _, m := range mine {
		sums := map[string]int{}
		for _, list := range others {
			for _, o := range list {
				if o.Index == m.Index && !bytes.Equal(o.Sum, m.Sum[:]) {
					sums[string(o.Sum)]++
				}
			}
		}
		for _, count := range sums {
			against = max(against, count)
		}
		if against > 0 {
			return m.Index, against
		}
	}
	return 0, 0
}

func markViews(marks []fsm.Mark) []*api.Mark {
	out := make([]*api.Mark, len(marks))
	for i, m := range marks {
		out[i] = &api.Mark{Index: m.Index, Sum: m.Sum[:]}
	}
	return out
}
