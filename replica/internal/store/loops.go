package store

import (
	"context"
	"time"

	"farm/replica/internal/background"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A loop commits its rounds only from time to time, and such a commit is called a store. Some
// commands would discard the rounds since the last store. The leader therefore asks the loops to
// store before it proposes such a command.

const (
	// StoreTimeout is the time for which a command or the stop of a node waits for such stores.
	StoreTimeout = time.Duration(record.DefaultDrainTimeout)
	// StoreRequestEvery is the time after which a request must be repeated to stay in force.
	StoreRequestEvery = time.Duration(record.StoreHold) / 6
	storePoll         = 10 * time.Millisecond
)

// StoresBefore returns the loops that should store before a command is applied.
func (n *Store) StoresBefore(cmd record.Command) (need record.NeededStores) {
	n.FSM.View(func(s *scheduler.State) { need = s.StoresBefore(cmd) })
	return need
}

// RequestStores asks the loops that a command concerns for their stores, and waits for these up to
// StoreRequestEvery. If the result awaits no loop, the command can follow without a loss.
func (n *Store) RequestStores(ctx context.Context, cmd record.Command) (record.NeededStores, error) {
	need := n.StoresBefore(cmd)
	if len(need.Loops) == 0 {
		return need, nil
	}
	if _, err := n.ProposeWhileOverloaded(ctx, &record.StoreLoops{Loops: need.Loops}); err != nil {
		return need, err
	}
	for until := time.Now().Add(StoreRequestEvery); ; {
		need = n.StoresBefore(cmd)
		// Awaited names a loop that has yet to store.
		if need.Awaited == "" || time.Now().After(until) || !background.Sleep(ctx, storePoll) {
			return need, ctx.Err()
		}
	}
}
