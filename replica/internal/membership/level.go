package membership

import (
	"context"
	"sync"
	"time"

	"farm/replica/internal/background"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

const (
	// levelEvery is the time between two checks whether this node leads and can raise the
	// feature level. The checks end when the level is the highest one that this node supports.
	levelEvery = 20 * time.Millisecond
	// levelRetryPause is the time between two attempts of the leader to raise the level.
	levelRetryPause = 500 * time.Millisecond
	// levelWait is the longest time that a starting node waits for the level to rise before it
	// serves calls. So the first clients of a new farm can already use all features.
	levelWait = time.Second
)

// raiseLevelWhenPossible raises the feature level above the floor as soon as every member supports
// a higher one, while this node leads. It returns when the farm is up to date, or when ctx ends.
//
// One level needs further work. From NamespaceReceipts on, work with a chosen ID leaves a receipt
// in its namespaces, so that it runs only once. The work that was stored before that level must
// get its receipts afterwards.
func (m *Members) raiseLevelWhenPossible(ctx context.Context) {
	for !m.isUpToDate(allWork) {
		pause := levelEvery
		if m.store.Leads() {
			m.RaiseLevel(ctx)
			m.backfillReceipts(ctx)
			pause = levelRetryPause
		}
		if m.isUpToDate(allWork) || !background.Sleep(ctx, pause) {
			return
		}
	}
}

// receiptScope selects the work that must have receipts.
type receiptScope int

const (
	newWork receiptScope = iota // the work that is submitted from now on
	allWork                     // also the work that was stored before the level NamespaceReceipts
)

// isUpToDate reports whether the farm has the highest level that this node supports. If that level
// has receipts, the work in the scope must have them too.
func (m *Members) isUpToDate(scope receiptScope) (upToDate bool) {
	m.store.FSM.View(func(state *scheduler.State) {
		forNewWork, forEarlierWork := state.Ledgers().AreKept()
		hasReceipts := forEarlierWork || (forNewWork && scope == newWork)
		needsReceipts := state.Level >= since.NamespaceReceipts
		upToDate = state.Level >= m.cfg.Level && (hasReceipts || !needsReceipts)
	})
	return upToDate
}

// backfillReceipts proposes record.AdoptWork, which adds receipts for a portion of the stored work,
// until all that work has receipts or a proposal fails.
func (m *Members) backfillReceipts(ctx context.Context) {
	for m.store.Level() >= since.NamespaceReceipts && !m.isUpToDate(allWork) {
		if err := m.store.Commit(ctx, &record.AdoptWork{}); err != nil {
			m.log.Debug("the stored work has not got its receipts", "error", err) // the next check tries again
			return
		}
	}
}

// awaitLevel waits until the feature level is the highest one that this node supports, but not
// longer than levelWait, because another member can prevent that.
func (m *Members) awaitLevel(ctx context.Context) {
	deadline := time.Now().Add(levelWait)
	for !m.isUpToDate(newWork) && time.Now().Before(deadline) {
		if !background.Sleep(ctx, pollStateEvery) {
			return
		}
	}
}

// RaiseLevel raises the feature level to the highest one that all members support. A member
// that does not answer prevents the change, because it may return with an older build.
func (m *Members) RaiseLevel(ctx context.Context) {
	m.membershipMu.Lock() // a node that joins meanwhile may support only a lower level
	defer m.membershipMu.Unlock()
	level := m.commonLevel(ctx)
	if level <= m.store.Level() {
		return
	}
	cmd := &record.RaiseLevel{Level: level}
	if _, err := m.store.Raft.Propose(ctx, store.Encode(cmd)); err != nil {
		m.log.Debug("the feature level was not raised", "error", err) // the next check tries again
		return
	}
	m.logRaisedLevel(level)
}

func (m *Members) logRaisedLevel(level uint64) {
	m.log.Info("feature level raised: older builds of farm cannot run nodes of this farm", "feature_level", level)
}

// commonLevel returns the highest level that all members support, or 0 if a member does not
// answer.
func (m *Members) commonLevel(ctx context.Context) uint64 {
	var mu sync.Mutex
	common := m.cfg.Level
	var wg sync.WaitGroup
	for _, member := range m.store.Raft.Servers() {
		if member.ID == m.store.ID {
			continue
		}
		wg.Go(func() {
			level := m.MemberInfo(ctx, member).GetLevel() // 0 if the member does not answer
			mu.Lock()
			defer mu.Unlock()
			common = min(common, level)
		})
	}
	wg.Wait()
	return common
}
