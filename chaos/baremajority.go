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

// loss describes the nodes that a farm loses while another one catches up.
type loss struct {
	leader bool // the leader is among them
	frozen bool // they stand still and keep their connections, instead of dying
}

// duringSnapshot returns a fault that leaves a bare majority, of which one node is receiving a long
// snapshot. The farm must accept writes again before the lost nodes return, and must not begin the
// snapshot again without a new leader.
func duringSnapshot(l loss) func(context.Context, *run, *rand.Rand) (string, error) {
	return func(ctx context.Context, x *run, r *rand.Rand) (string, error) {
		n, err := x.cluster.follower(ctx, r.IntN)
		if err != nil {
			return "", err
		}
		if err := x.leaveBehind(ctx, n); err != nil {
			return "", err
		}
		from, firstTerm := x.cluster.logSize(n), x.highestTerm(ctx)
		speedUp, err := x.beginSlowSnapshot(ctx, n, from)
		if err != nil {
			return "", err
		}
		leader, err := x.awaitLeader(ctx)
		if err != nil {
			return "", err
		}
		lost := l.choose(x.cluster.members(), leader, n)
		// The leaders since n has started, each of which may send one snapshot.
		leaders := 1 + max(x.highestTerm(ctx), firstTerm) - firstTerm
		if l.leader {
			leaders++
		}
		if err := errors.Join(l.begin(x, lost), sleep(ctx, slowSnapshotTime), speedUp()); err != nil {
			return "", err
		}
		if err := x.awaitWrite(ctx); err != nil {
			return "", err
		}
		snapshots := x.snapshotsOf(n, from)
		if uint64(snapshots) > leaders {
			x.violate(promiseLive, "%s needed %d snapshots from %d leaders", n.id, snapshots, leaders)
		}
		evidence := fmt.Sprintf("%s caught up without %s; snapshots: %d", n.id, processIDs(lost), snapshots)
		if err := l.end(x, lost); err != nil {
			return "", err
		}
		return evidence, x.removeRewritten(ctx)
	}
}

// leaveBehind kills a node, and writes until it needs a snapshot.
func (x *run) leaveBehind(ctx context.Context, n *node) error {
	if err := x.kill(n); err != nil {
		return err
	}
	released := time.Now().Add(laggingTime) // from then on the leader keeps no entries for n
	w, stop := x.startRewriter(ctx)         // it writes large variables without a pause
	err := w.await(ctx, x, laggingWrites)
	stop()
	return errors.Join(err, sleep(ctx, time.Until(released)))
}

// beginSlowSnapshot starts a node, and waits until it receives a snapshot. The node stores that
// slowly until speedUp is called. from is the size of the node's log file before the start.
func (x *run) beginSlowSnapshot(ctx context.Context, n *node, from int64) (speedUp func() error, err error) {
	slow := n.dir + ".slow"
	if err := os.WriteFile(slow, nil, 0o600); err != nil {
		return nil, err
	}
	// From its first pass on, the failpoint slows the node down while the file exists.
	if err := x.cluster.spawn(n, failpoint.Variable+"=snapshot.receive:1:slow:"+slow); err != nil {
		return nil, err
	}
	err = x.waitUntil(ctx, n.id+" receives a snapshot", func() bool { return x.snapshotsOf(n, from) > 0 })
	return func() error { return os.Remove(slow) }, err
}

// awaitWrite waits until the farm acknowledges a write. Reads do not need a majority that has
// caught up.
func (x *run) awaitWrite(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	err := poll(limited, func() (bool, error) {
		return x.load.clients[0].Namespace(rewrittenSpace).Set(limited, "recovered", true) == nil, nil
	})
	if err != nil && ctx.Err() == nil {
		x.violate(promiseLive, "no write was acknowledged for %v, although a majority of the nodes was running", healthLimit)
	}
	return err
}

// choose returns the nodes to lose: as many as leave a majority, and never the lagging node.
func (l loss) choose(members []*node, leader, lagging *node) []*node {
	minority := (len(members) - 1) / 2
	candidates := slices.DeleteFunc(members, func(n *node) bool { return n == leader || n == lagging })
	if l.leader {
		candidates = slices.Insert(candidates, 0, leader)
	}
	return candidates[:minority]
}

func (l loss) begin(x *run, lost []*node) (err error) {
	if !l.frozen {
		return x.kill(lost...)
	}
	for _, n := range lost {
		err = errors.Join(err, n.proc.signal(syscall.SIGSTOP))
	}
	return err
}

func (l loss) end(x *run, lost []*node) (err error) {
	for _, n := range lost {
		if l.frozen {
			err = errors.Join(err, n.proc.signal(syscall.SIGCONT))
		} else {
			err = errors.Join(err, x.cluster.spawn(n))
		}
	}
	return err
}
