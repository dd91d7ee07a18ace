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

const (
	rewrittenBytes = 8 << 20     // size of the variables that outrunNode rewrites
	rewrittenSpace = "rewritten" // their namespace
	pieceBytes     = 64 << 10    // size of each variable, small enough for the Raft log
	shrunkState    = 64 << 20    // greatest size of a state file after that namespace is removed
	folderLimit    = 1 << 30     // bytes that the folder of a node must not reach meanwhile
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
func outrunNode(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	w, stop := x.startRewriter(ctx)
	defer stop()
	if err := errors.Join(x.kill(n), w.await(ctx, x, missedWrites)); err != nil {
		return "", err
	}
	from, term := x.cluster.logSize(n), x.highestTerm(ctx)
	if err := x.cluster.spawn(n); err != nil {
		return "", err
	}
	if err := x.waitUntil(ctx, n.id+" receives a snapshot", func() bool { return x.snapshotsOf(n, from) > 0 }); err != nil {
		return "", err
	}
	if err := errors.Join(n.proc.signal(syscall.SIGSTOP), w.await(ctx, x, pausedWrites), n.proc.signal(syscall.SIGCONT)); err != nil {
		return "", err
	}
	if err := x.awaitCaughtUp(ctx, n); err != nil {
		return "", fmt.Errorf("after %d snapshots: %w", x.snapshotsOf(n, from), err)
	}
	snapshots, largest := x.snapshotsOf(n, from), w.largest.Load()
	if terms := max(x.highestTerm(ctx), term) - term + 1; uint64(snapshots) > terms*snapshotsPerTerm {
		x.violate(promiseLive, "%s needed %d snapshots to catch up", n.id, snapshots)
	}
	if largest >= folderLimit {
		x.violate(promiseBounded, "the folder of a node had %d MiB, although only %d MiB of variables were rewritten", largest>>20, rewrittenBytes>>20)
	}
	stop()
	if err := x.removeRewritten(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s caught up during %d writes of %d MiB; snapshots: %d; largest folder: %d MiB", n.id, w.writes.Load(), rewrittenBytes>>20, snapshots, largest>>20), nil
}

// startRewriter starts a rewriter, which runs until the caller calls stop.
func (x *run) startRewriter(ctx context.Context) (w *rewriter, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	w = &rewriter{}
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			cell := rewritingCell(x.lastNumber.Add(1))
			if _, err := x.load.clients[0].Run(ctx, x.load.withEngine(tasks.Task{Namespace: rewrittenSpace, Source: cell})); err == nil {
				w.writes.Add(1)
			}
		}
	})
	wg.Go(func() {
		for sleep(ctx, measureEvery) == nil {
			for _, n := range x.cluster.members() {
				w.largest.Store(max(w.largest.Load(), folderBytes(n.dir)))
			}
		}
	})
	return w, func() {
		cancel()
		wg.Wait()
	}
}

// rewritingCell returns a cell that fills the Raft log with random variables. One further variable
// is large enough for chunks in files.
func rewritingCell(seed int64) string {
	var cell strings.Builder
	var names []string
	fmt.Fprintf(&cell, "import \"math/rand\"\nlarge := make([]byte, %d)\n", 16*pieceBytes)
	for i := range rewrittenBytes / pieceBytes {
		names = append(names, fmt.Sprint("b", i))
		fmt.Fprintf(&cell, "%s := make([]byte, %d)\n", names[i], pieceBytes)
	}
	fmt.Fprintf(&cell, "{ r := rand.New(rand.NewSource(%d)); for _, b := range [][]byte{large, %s} { r.Read(b) } }", seed, strings.Join(names, ", "))
	return cell.String()
}

// removeRewritten removes the variables, and waits until all nodes have returned their space.
func (x *run) removeRewritten(ctx context.Context) error {
	if err := x.load.clients[0].Namespace(rewrittenSpace).Drop(ctx); err != nil {
		return err
	}
	return x.waitUntil(ctx, "all state files have shrunk", func() bool {
		return !slices.ContainsFunc(x.cluster.members(), func(n *node) bool {
			info, err := os.Stat(filepath.Join(n.dir, "state.db"))
			return err != nil || info.Size() > shrunkState
		})
	})
}

// await waits for a number of further writes.
func (w *rewriter) await(ctx context.Context, x *run, writes int) error {
	for range writes {
		done := w.writes.Load()
		if err := x.waitUntil(ctx, "the variables are written", func() bool { return w.writes.Load() > done }); err != nil {
			return err
		}
	}
	return nil
}

// awaitCaughtUp waits until a node has applied all entries that the leader had applied just before.
// That may take any time, as long as the node comes closer.
func (x *run) awaitCaughtUp(ctx context.Context, n *node) error {
	// closest is the smallest number of entries by which the node has lagged so far.
	for closest := uint64(math.MaxUint64); closest > 0; {
		err := x.waitUntil(ctx, n.id+" comes closer to the leader", func() bool {
			l := x.cluster.leader(ctx)
			if l == nil {
				return false
			}
			goal, err1 := x.cluster.info(ctx, l)
			err2 := sleep(ctx, 4*pollEvery)
			own, err3 := x.cluster.info(ctx, n)
			if errors.Join(err1, err2, err3) != nil {
				return false
			}
			before := closest
			closest = min(closest, goal.Applied-min(goal.Applied, own.Applied))
			return closest < before
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// highestTerm returns the highest term of the nodes that answer.
func (x *run) highestTerm(ctx context.Context) (term uint64) {
	for _, n := range x.cluster.running() {
		if i, err := x.cluster.info(ctx, n); err == nil {
			term = max(term, i.Term)
		}
	}
	return term
}

// snapshotsOf returns the number of snapshots that a node has begun to receive. It counts the
// messages in the node's log file, starting at the byte offset from.
func (x *run) snapshotsOf(n *node, from int64) int {
	b, err := os.ReadFile(x.cluster.logPath(n))
	if err != nil {
		return 0
	}
	return strings.Count(string(b[from:]), "this node receives a copy of the state")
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
