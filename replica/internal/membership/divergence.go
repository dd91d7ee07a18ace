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
func (m *Members) watchDivergence(ctx context.Context) {
	tick := time.NewTicker(compareEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if err := m.CompareMarks(ctx); err != nil {
			m.exitDiverged(err)
		}
	}
}

// exitDiverged logs the divergence and exits.
func (m *Members) exitDiverged(err error) {
	m.log.Error("this node ends, because its state differs from the other nodes. Remove its data folder and start it again: it then gets the state from them", "error", err)
	os.Exit(DivergedExit)
}

// CompareMarks asks the other members for their marks. It returns an error if a majority of all
// members contradicts this node's marks. If fewer members do, it only logs the contradiction,
// because it does not know which side is right.
func (m *Members) CompareMarks(ctx context.Context) error {
	servers := m.store.Raft.Servers()
	marks := make([][]*api.Mark, len(servers))
	var wg sync.WaitGroup
	for i, member := range servers {
		if member.ID == m.store.ID {
			continue
		}
		wg.Go(func() { marks[i] = m.MemberInfo(ctx, member).GetMarks() })
	}
	wg.Wait()
	index, dissenters := firstContradiction(m.store.FSM.Marks(), marks)
	switch {
	case 2*dissenters > len(servers):
		return fmt.Errorf("at log entry %d, %d of %d nodes have a different state", index, dissenters, len(servers))
	case dissenters > 0:
		m.log.Error("the nodes have different states, and there is no majority to show which is right", "entry", index, "nodes", dissenters)
	}
	return nil
}

// firstContradiction returns the log index of the first mark that other members contradict, and the
// largest number of members that agree on a different hash there.
func firstContradiction(mine []fsm.Mark, others [][]*api.Mark) (index uint64, dissenters int) {
	for _, myMark := range mine {
		membersByHash := map[string]int{}
		for _, marks := range others {
			for _, mark := range marks {
				if mark.Index == myMark.Index && !bytes.Equal(mark.Sum, myMark.Sum[:]) {
					membersByHash[string(mark.Sum)]++
				}
			}
		}
		for _, count := range membersByHash {
			dissenters = max(dissenters, count)
		}
		if dissenters > 0 {
			return myMark.Index, dissenters
		}
	}
	return 0, 0
}

func marksToProto(marks []fsm.Mark) []*api.Mark {
	views := make([]*api.Mark, len(marks))
	for i, mark := range marks {
		views[i] = &api.Mark{Index: mark.Index, Sum: mark.Sum[:]}
	}
	return views
}
