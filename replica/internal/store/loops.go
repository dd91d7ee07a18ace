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
	// StoreRequestEvery is the time after which a request for stores must be repeated, because
	// it expires after record.StoreHold.
	StoreRequestEvery = time.Duration(record.StoreHold) / 6
	storePoll         = 10 * time.Millisecond
)

// StoresBefore returns the loops that should store before a command is applied.
func (s *Store) StoresBefore(cmd record.Command) (need record.NeededStores) {
	s.FSM.View(func(state *scheduler.State) { need = state.StoresBefore(cmd) })
	return need
}

// RequestStores asks the loops that a command concerns to store, and waits for them up to
// StoreRequestEvery. If the field Awaited of the result is empty, the command can follow without a
// loss.
func (s *Store) RequestStores(ctx context.Context, cmd record.Command) (record.NeededStores, error) {
	need := s.StoresBefore(cmd)
	if len(need.Loops) == 0 {
		return need, nil
	}
	if _, err := s.ProposeWhileOverloaded(ctx, &record.StoreLoops{Loops: need.Loops}); err != nil {
		return need, err
	}
	deadline := time.Now().Add(StoreRequestEvery)
	for {
		need = s.StoresBefore(cmd)
		allStored := need.Awaited == ""
		if allStored || time.Now().After(deadline) || !background.Sleep(ctx, storePoll) {
			return need, ctx.Err()
		}
	}
}
