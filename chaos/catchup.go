package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"farm/tasks"
)

// This file has the fault of the scenario "catch-up", and the rewriter, whose large writes make a
// node need a snapshot.

const (
	rewrittenBytes     = 8 << 20     // total size of the variables that a rewriter rewrites
	rewrittenNamespace = "rewritten" // their namespace
	smallVariableBytes = 64 << 10    // size of each variable, small enough for the Raft log
	shrunkStateBytes   = 64 << 20    // greatest size of a state file after that namespace is removed
	folderLimit        = 1 << 30     // bytes that the folder of a node must not reach meanwhile
	// missedWrites is the number of rewrites for which the node is down. Together they write 384
	// MiB. A leader keeps at most 256 MiB of its Raft log for a follower, so the node needs a
	// snapshot.
	missedWrites = 48
	// pausedWrites is the number of rewrites for which the node stands still during that snapshot.
	// Together they write 192 MiB, and a leader usually keeps only 64 MiB. So the leader must
	// notice that the node will need these entries.
	pausedWrites = 24
	// A node must catch up with at most snapshotsPerTerm snapshots from each leader. It needs the
	// second snapshot only if it gets less processor time than the other nodes.
	snapshotsPerTerm = 2
	measureEvery     = 50 * time.Millisecond
)

// rewriter rewrites many variables, and measures the folders of all nodes.
type rewriter struct {
	writes  atomic.Int64
	largest atomic.Int64 // bytes of the largest folder so far
}

// outrunNode lets a node fall behind large writes that never pause. The node must catch up, and the
// disk use of all nodes must stay bounded.
func outrunNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	rewrites, stop := h.startRewriter(ctx)
	defer stop()
	if err := errors.Join(h.kill(n), rewrites.await(ctx, h, missedWrites)); err != nil {
		return "", err
	}
	logOffset, term := h.cluster.logSize(n), h.highestTerm(ctx)
	if err := h.cluster.spawn(n); err != nil {
		return "", err
	}
	if err := h.waitUntil(ctx, n.id+" receives a snapshot", func() bool { return h.snapshotsOf(n, logOffset) > 0 }); err != nil {
		return "", err
	}
	// The node stands still in the middle of the snapshot, while the writes go on.
	if err := errors.Join(n.proc.signal(syscall.SIGSTOP), rewrites.await(ctx, h, pausedWrites), n.proc.signal(syscall.SIGCONT)); err != nil {
		return "", err
	}
	if err := h.awaitCaughtUp(ctx, n); err != nil {
		return "", fmt.Errorf("after %d snapshots: %w", h.snapshotsOf(n, logOffset), err)
	}
	snapshots, largest := h.snapshotsOf(n, logOffset), rewrites.largest.Load()
	terms := max(h.highestTerm(ctx), term) - term + 1 // since the restart of n
	if uint64(snapshots) > terms*snapshotsPerTerm {
		h.violate(promiseLive, "%s needed %d snapshots to catch up", n.id, snapshots)
	}
	if largest >= folderLimit {
		h.violate(promiseBounded, "the folder of a node had %d MiB, although only %d MiB of variables were rewritten", largest>>20, rewrittenBytes>>20)
	}
	stop()
	if err := h.removeRewritten(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s caught up during %d writes of %d MiB; snapshots: %d; largest folder: %d MiB", n.id, rewrites.writes.Load(), rewrittenBytes>>20, snapshots, largest>>20), nil
}

// startRewriter starts a rewriter, which runs until the caller calls stop.
func (h *harness) startRewriter(ctx context.Context) (rewrites *rewriter, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	rewrites = &rewriter{}
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			cell := rewritingCell(h.lastNumber.Add(1))
			if _, err := h.client().Run(ctx, h.load.withEngine(tasks.Task{Namespace: rewrittenNamespace, Source: cell})); err == nil {
				rewrites.writes.Add(1)
			}
		}
	})
	wg.Go(func() {
		for sleep(ctx, measureEvery) == nil {
			for _, n := range h.cluster.members() {
				rewrites.largest.Store(max(rewrites.largest.Load(), folderBytes(n.dir)))
			}
		}
	})
	return rewrites, func() {
		cancel()
		wg.Wait()
	}
}

// rewritingCell returns a cell that fills the Raft log with random variables. One further variable
// is large enough for chunks in files.
func rewritingCell(seed int64) string {
	var cell strings.Builder
	var names []string
	fmt.Fprintf(&cell, "import \"math/rand\"\nlarge := make([]byte, %d)\n", 16*smallVariableBytes)
	for i := range rewrittenBytes / smallVariableBytes {
		names = append(names, fmt.Sprint("b", i))
		fmt.Fprintf(&cell, "%s := make([]byte, %d)\n", names[i], smallVariableBytes)
	}
	fmt.Fprintf(&cell, "{ r := rand.New(rand.NewSource(%d)); for _, b := range [][]byte{large, %s} { r.Read(b) } }", seed, strings.Join(names, ", "))
	return cell.String()
}

// removeRewritten removes the variables, and waits until all nodes have returned their space.
func (h *harness) removeRewritten(ctx context.Context) error {
	if err := h.client().Namespace(rewrittenNamespace).Drop(ctx); err != nil {
		return err
	}
	return h.waitUntil(ctx, "all state files have shrunk", func() bool {
		return !slices.ContainsFunc(h.cluster.members(), func(n *node) bool {
			info, err := os.Stat(filepath.Join(n.dir, "state.db"))
			return err != nil || info.Size() > shrunkStateBytes
		})
	})
}

// await waits for a number of further writes.
func (r *rewriter) await(ctx context.Context, h *harness, writes int) error {
	for range writes {
		done := r.writes.Load()
		if err := h.waitUntil(ctx, "the variables are written", func() bool { return r.writes.Load() > done }); err != nil {
			return err
		}
	}
	return nil
}

// awaitCaughtUp waits until a node has applied all entries that the leader had applied just before.
// That may take any time, as long as the node comes closer.
func (h *harness) awaitCaughtUp(ctx context.Context, n *node) error {
	// closest is the smallest number of entries by which the node has lagged so far.
	for closest := uint64(math.MaxUint64); closest > 0; {
		err := h.waitUntil(ctx, n.id+" comes closer to the leader", func() bool {
			leader := h.cluster.leader(ctx)
			if leader == nil {
				return false
			}
			leaderInfo, err1 := h.cluster.info(ctx, leader)
			err2 := sleep(ctx, 4*pollInterval) // time for the node to apply these entries
			nodeInfo, err3 := h.cluster.info(ctx, n)
			if errors.Join(err1, err2, err3) != nil {
				return false
			}
			lag := leaderInfo.Applied - min(leaderInfo.Applied, nodeInfo.Applied)
			isCloser := lag < closest
			closest = min(closest, lag)
			return isCloser
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// highestTerm returns the highest term of the nodes that answer.
func (h *harness) highestTerm(ctx context.Context) (term uint64) {
	for _, n := range h.cluster.running() {
		if info, err := h.cluster.info(ctx, n); err == nil {
			term = max(term, info.Term)
		}
	}
	return term
}

// snapshotsOf returns the number of snapshots that a node has begun to receive. It counts the
// messages in the node's log file, starting at the byte offset logOffset.
func (h *harness) snapshotsOf(n *node, logOffset int64) int {
	b, err := os.ReadFile(h.cluster.logPath(n))
	if err != nil {
		return 0
	}
	return strings.Count(string(b[logOffset:]), "this node receives a copy of the state")
}

// folderBytes returns the size of all files in a folder. Files that disappear meanwhile do not
// count.
func folderBytes(dir string) (bytes int64) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.Type() == fs.ModeDir {
			bytes += folderBytes(filepath.Join(dir, e.Name()))
		} else if info, err := e.Info(); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}
