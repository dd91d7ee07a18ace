package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"syscall"
	"time"

	"farm/internal/base/failpoint"
)

// This file has the faults of the scenario "bare-majority". They take away nodes while a lagging
// node receives a snapshot, so that the farm needs the lagging node for its majority.

const (
	// Two conditions make a node need a snapshot. It has missed more large writes than the Raft log
	// usually keeps (laggingWrites). And it has been down for so long that the leader no longer
	// keeps further entries for it (laggingTime).
	laggingWrites = 14
	laggingTime   = 13 * time.Second
	// slowSnapshotTime is the time for which a snapshot stays slow after the loss of the other
	// nodes: more than ten election timeouts.
	slowSnapshotTime = 8 * time.Second
)

// nodeLoss describes the nodes that a farm loses while another one catches up.
type nodeLoss struct {
	leader bool // the leader is among them
	frozen bool // they stand still and keep their connections, instead of dying
}

// duringSnapshot returns a fault that leaves a bare majority, of which one node is receiving a long
// snapshot. The farm must accept writes again before the lost nodes return, and must not begin the
// snapshot again without a new leader.
func duringSnapshot(loss nodeLoss) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		lagging, err := h.cluster.follower(ctx, r.IntN)
		if err != nil {
			return "", err
		}
		if err := h.leaveBehind(ctx, lagging); err != nil {
			return "", err
		}
		logOffset, firstTerm := h.cluster.logSize(lagging), h.highestTerm(ctx)
		speedUp, err := h.beginSlowSnapshot(ctx, lagging, logOffset)
		if err != nil {
			return "", err
		}
		leader, err := h.awaitLeader(ctx)
		if err != nil {
			return "", err
		}
		lost := loss.choose(h.cluster.members(), leader, lagging)
		// Each term since the start of the lagging node can have a leader, which may send one
		// snapshot.
		leaders := 1 + max(h.highestTerm(ctx), firstTerm) - firstTerm
		if loss.leader {
			leaders++
		}
		if err := errors.Join(loss.inject(h, lost), sleep(ctx, slowSnapshotTime), speedUp()); err != nil {
			return "", err
		}
		if err := h.awaitWrite(ctx); err != nil {
			return "", err
		}
		snapshots := h.snapshotsOf(lagging, logOffset)
		if uint64(snapshots) > leaders {
			h.violate(promiseLive, "%s needed %d snapshots from %d leaders", lagging.id, snapshots, leaders)
		}
		evidence := fmt.Sprintf("%s caught up without %s; snapshots: %d", lagging.id, processIDs(lost), snapshots)
		if err := loss.undo(h, lost); err != nil {
			return "", err
		}
		return evidence, h.removeRewritten(ctx)
	}
}

// leaveBehind kills a node, and writes until it needs a snapshot.
func (h *harness) leaveBehind(ctx context.Context, n *node) error {
	if err := h.kill(n); err != nil {
		return err
	}
	released := time.Now().Add(laggingTime) // from then on the leader keeps no entries for n
	rewrites, stop := h.startRewriter(ctx)  // it rewrites variables without a pause
	err := rewrites.await(ctx, h, laggingWrites)
	stop()
	return errors.Join(err, sleep(ctx, time.Until(released)))
}

// beginSlowSnapshot starts a node, and waits until it receives a snapshot. The node stores that
// slowly until speedUp is called. logOffset is the size of the node's log file before the start.
func (h *harness) beginSlowSnapshot(ctx context.Context, n *node, logOffset int64) (speedUp func() error, err error) {
	slow := n.dir + ".slow"
	if err := os.WriteFile(slow, nil, 0o600); err != nil {
		return nil, err
	}
	// From its first pass on, the failpoint slows the node down while the file exists.
	if err := h.cluster.spawn(n, failpoint.Variable+"=snapshot.receive:1:slow:"+slow); err != nil {
		return nil, err
	}
	err = h.waitUntil(ctx, n.id+" receives a snapshot", func() bool { return h.snapshotsOf(n, logOffset) > 0 })
	return func() error { return os.Remove(slow) }, err
}

// awaitWrite waits until the farm acknowledges a write. A read would prove less, because it
// succeeds before a majority has caught up.
func (h *harness) awaitWrite(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	err := poll(limited, func() (bool, error) {
		return h.client().Namespace(rewrittenNamespace).Set(limited, "recovered", true) == nil, nil
	})
	if err != nil && ctx.Err() == nil {
		h.violate(promiseLive, "no write was acknowledged for %v, although a majority of the nodes was running", healthTimeout)
	}
	return err
}

// choose returns the nodes to lose: as many as leave a majority, and never the lagging node.
func (l nodeLoss) choose(members []*node, leader, lagging *node) []*node {
	minority := (len(members) - 1) / 2
	candidates := slices.DeleteFunc(members, func(n *node) bool { return n == leader || n == lagging })
	if l.leader {
		candidates = slices.Insert(candidates, 0, leader)
	}
	return candidates[:minority]
}

// inject kills or freezes the lost nodes.
func (l nodeLoss) inject(h *harness, lost []*node) (err error) {
	if !l.frozen {
		return h.kill(lost...)
	}
	for _, n := range lost {
		err = errors.Join(err, n.proc.signal(syscall.SIGSTOP))
	}
	return err
}

// undo brings the lost nodes back.
func (l nodeLoss) undo(h *harness, lost []*node) (err error) {
	for _, n := range lost {
		if l.frozen {
			err = errors.Join(err, n.proc.signal(syscall.SIGCONT))
		} else {
			err = errors.Join(err, h.cluster.spawn(n))
		}
	}
	return err
}
