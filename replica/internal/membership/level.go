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

// followLevel raises the feature level above the floor as soon as every member supports a higher
// one, while this node leads. From the level NamespaceReceipts on, namespaces keep receipts for the
// named work that has run in them, so followLevel then adds receipts for the work that was stored
// before.
func (n *Members) followLevel(ctx context.Context) {
	for !n.isUpToDate(true) {
		pause := levelEvery
		if n.store.Leads() {
			n.RaiseLevel(ctx)
			n.adoptWork(ctx)
			pause = levelRetryPause
		}
		if n.isUpToDate(true) || !background.Sleep(ctx, pause) {
			return
		}
	}
}

// isUpToDate reports whether the farm has the highest level that this node supports, and keeps
// receipts if that level has them. withEarlier also asks for the receipts of the stored work.
func (n *Members) isUpToDate(withEarlier bool) (is bool) {
	n.store.FSM.View(func(s *scheduler.State) {
		// AreKept reports whether new work gets receipts, and whether earlier work has them.
		forNew, forEarlier := s.Ledgers().AreKept()
		hasReceipts := forEarlier || (forNew && !withEarlier)
		is = s.Level >= n.cfg.Level && (hasReceipts || s.Level < since.NamespaceReceipts)
	})
	return is
}

// adoptWork proposes record.AdoptWork, which adds receipts for stored work, until that has no more
// to do, or this node cannot commit it.
func (n *Members) adoptWork(ctx context.Context) {
	for n.store.Level() >= since.NamespaceReceipts && !n.isUpToDate(true) {
		if err := n.store.Commit(ctx, &record.AdoptWork{}); err != nil {
			n.log.Debug("the stored work has not got its receipts", "error", err) // the next check tries again
			return
		}
	}
}

// awaitLevel waits until the feature level is the highest one that this node supports, but not
// longer than levelWait, because another member can prevent that.
func (n *Members) awaitLevel(ctx context.Context) {
	for end := time.Now().Add(levelWait); !n.isUpToDate(false) && time.Now().Before(end); {
		if !background.Sleep(ctx, stateEvery) {
			return
		}
	}
}

// RaiseLevel raises the feature level to the highest one that all members support. A member
// that does not answer prevents the change, because it may return with an older build.
func (n *Members) RaiseLevel(ctx context.Context) {
	n.joining.Lock() // a node that joins meanwhile may support only a lower level
	defer n.joining.Unlock()
	level := n.commonLevel(ctx)
	if level <= n.store.Level() {
		return
	}
	c := &record.RaiseLevel{Level: level}
	if _, err := n.store.Raft.Propose(ctx, store.Encode(c)); err != nil {
		n.log.Debug("the feature level was not raised", "error", err) // the next check tries again
		return
	}
	n.logRise(level)
}

func (n *Members) logRise(level uint64) {
	n.log.Info("feature level raised: older builds of farm cannot run nodes of this farm", "feature_level", level)
}

// commonLevel returns the highest level that all members support, or 0 if a member does not
// answer.
func (n *Members) commonLevel(ctx context.Context) uint64 {
	var mu sync.Mutex
	common := n.cfg.Level
	var wg sync.WaitGroup
	for _, s := range n.store.Raft.Servers() {
		if s.ID == n.store.ID {
			continue
		}
		wg.Go(func() {
			level := n.MemberInfo(ctx, s).GetLevel() // 0 if the member does not answer
			mu.Lock()
			defer mu.Unlock()
			common = min(common, level)
		})
	}
	wg.Wait()
	return common
}
