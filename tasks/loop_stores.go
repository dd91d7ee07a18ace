package tasks

import (
	"fmt"
	"time"

	"farm/internal/api"
)

// A loop can keep the changes of several rounds on its workers, and commit them together in a
// store, see StepOptions.StoreEvery. A failure then drops all rounds since the last store.

// maxStoreEvery is the greatest StepOptions.StoreEvery.
const maxStoreEvery = 24 * time.Hour

// checkStoreEvery checks the options of a step with StoreEvery.
func checkStoreEvery(o *StepOptions) error {
	switch {
	case o.Rounds == 0:
		return fmt.Errorf("%w: --store-every (StoreEvery) needs --rounds (Rounds)", ErrInvalid)
	case o.StoreEvery < 0 || o.StoreEvery > maxStoreEvery:
		const text = "%w: --store-every (StoreEvery) is %v, but must be positive and at most %v"
		return fmt.Errorf(text, ErrInvalid, o.StoreEvery, maxStoreEvery)
	}
	return nil
}

// readStores fills the fields of a loop that stores at intervals.
func (l *Loop) readStores(record *api.Step) {
	if record.StoreEvery == 0 {
		return
	}
	l.StoreEvery, l.HasDefaultInterval = time.Duration(record.StoreEvery), record.HasDefaultInterval
	l.RunningRound = int(record.RunningRound)
	l.Storing = record.Storing
	l.Stored = unixTime(record.StoredAt)
	l.Losses = int(record.Losses)
	l.LastLoss = record.LastLoss
	l.StoresBecause = record.StoresBecause
}

// droppedRoundsNote returns the words that Err adds if the failure has also dropped the earlier
// rounds since the last store, or "".
func (l *Loop) droppedRoundsNote() string {
	if l.StoreEvery == 0 || l.FailedRound <= l.Done+1 {
		return ""
	}
	return fmt.Sprintf("; the namespaces show round %d", l.Done)
}

// addStoredRounds adds the stored round of each loop in one answer to StoredRounds. If several
// answers name a loop, the first one counts.
func (m *Messages) addStoredRounds(rounds map[string]uint64) {
	for id, round := range rounds {
		if m.StoredRounds == nil {
			m.StoredRounds = map[string]int{}
		}
		if _, isKnown := m.StoredRounds[id]; !isKnown {
			m.StoredRounds[id] = int(round)
		}
	}
}
