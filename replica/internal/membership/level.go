package membership

import (
	"context"
	"sync"
	"time"

	"farm/replica/internal/background"
	"farm/replica/internal/store"
	"farm/scheduler/record"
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
// a higher one, while this node leads. It returns when the farm has the highest level that this
// node supports, or when ctx ends.
func (m *Members) raiseLevelWhenPossible(ctx context.Context) {
	for m.store.Level() < m.cfg.Level {
		pause := levelEvery
		if m.store.Leads() {
			m.RaiseLevel(ctx)
			pause = levelRetryPause
		}
		if m.store.Level() >= m.cfg.Level || !background.Sleep(ctx, pause) {
			return
		}
	}
}

// awaitLevel waits until the feature level is the highest one that this node supports, but not
// longer than levelWait, because another member can prevent that.
func (m *Members) awaitLevel(ctx context.Context) {
	deadline := time.Now().Add(levelWait)
	for m.store.Level() < m.cfg.Level && time.Now().Before(deadline) {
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
