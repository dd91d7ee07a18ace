package tasks

import (
	"fmt"
	"time"

	"farm/internal/api"
)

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
func (l *Loop) readStores(x *api.Step) {
	if x.StoreEvery == 0 {
		return
	}
	l.StoreEvery, l.HasDefaultInterval = time.Duration(x.StoreEvery), x.HasDefaultInterval
	l.RunningRound = int(x.RunningRound)
	l.Storing = x.Storing
	l.Stored = unixTime(x.StoredAt)
	l.Losses = int(x.Losses)
	l.LastLoss = x.LastLoss
	l.StoresBecause = x.StoresBecause
}

// shownRound returns the words that Err adds if the failure has also dropped the earlier rounds
// since the last store, or "".
func (l *Loop) shownRound() string {
	if l.StoreEvery == 0 || l.FailedRound <= l.Done+1 {
		return ""
	}
	return fmt.Sprintf("; the namespaces show round %d", l.Done)
}

// addStoredRounds adds the rounds of one answer to StoredRounds, which keeps the oldest ones.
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
