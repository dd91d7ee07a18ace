package chaos

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"farm/internal/base/failpoint"
)

const (
	smallDiskBytes = 192 << 20
	exitDisk       = 71 // exit code when the log is damaged or cannot be written
	exitState      = 70 // exit code when the state is damaged or cannot be written
	exitDiverged   = 72 // exit code when this node's state differs from its peers'
)

// failAt restarts a node with a failpoint and waits until the node ends. The setting has the form
// NAME:PASS:ACTION, as in "log.before-write:7:error". The exit code must be one of codes.
func (x *run) failAt(ctx context.Context, n *node, setting string, codes ...int) (string, error) {
	if err := x.kill(n); err != nil {
		return "", err
	}
	if err := x.cluster.spawn(n, failpoint.Variable+"="+setting); err != nil {
		return "", err
	}
	code, _, err := x.cluster.awaitExit(ctx, n, healthLimit)
	if err != nil {
		return "", err
	}
	if !slices.Contains(codes, code) {
		return "", fmt.Errorf("%s: %s", n.id, x.cluster.exitDescription(n))
	}
	return fmt.Sprintf("%s ended with exit code %d at failpoint %s", n.id, code, setting), x.cluster.spawn(n)
}

func logError(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	all := x.cluster.members()
	return x.failAt(ctx, all[r.IntN(len(all))], fmt.Sprintf("log.before-write:%d:error", 1+r.IntN(40)), exitDisk)
}

func stateError(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	all := x.cluster.members()
	return x.failAt(ctx, all[r.IntN(len(all))], fmt.Sprintf("state.before-commit:%d:error", 1+r.IntN(5)), exitState)
}

// diskFull fills the node's small file system. If the system did not permit such a file
// system, a write to the log fails with the error of a full disk instead.
func diskFull(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	all := x.cluster.members()
	i := slices.IndexFunc(all, func(n *node) bool { return n.smallDisk })
	if i < 0 {
		evidence, err := x.failAt(ctx, all[r.IntN(len(all))], fmt.Sprintf("log.before-write:%d:full", 1+r.IntN(40)), exitDisk)
		return evidence + " (no file system could be mounted)", err
	}
	n := all[i]
	ballast := filepath.Join(n.dir, "ballast")
	from := x.cluster.logSize(n)
	var filled error
	err := x.waitUntil(ctx, n.id+" ends", func() bool {
		filled = fillDisk(ballast) // again and again, because the node frees space
		return filled != nil || n.proc.hasExited()
	})
	if err := errors.Join(err, filled, os.Remove(ballast)); err != nil {
		return "", err
	}
	code, sig := n.proc.exitStatus()
	if (code != exitDisk && code != exitState) || !x.cluster.logged(n, from, "no space left") {
		return "", fmt.Errorf("the disk of %s is full, but the node ended with exit code %d, signal %v%s", n.id, code, sig, x.cluster.logTail(n))
	}
	return fmt.Sprintf("%s ended with exit code %d because its disk was full", n.id, code), x.cluster.spawn(n)
}

// fillDisk appends to a file until the file system is full.
func fillDisk(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	for size := 1 << 20; size >= 512; {
		if _, err := f.Write(make([]byte, size)); errors.Is(err, syscall.ENOSPC) {
			size /= 2
		} else if err != nil {
			return err
		}
	}
	return nil
}

// diskStall makes writes to the leader's log hang. The leader's process must end, because
// otherwise the other nodes would not elect a new leader.
func diskStall(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	from := x.cluster.logSize(n)
	acked := x.history.nextAck()
	if err := os.WriteFile(x.cluster.stallPath(n), nil, 0o600); err != nil {
		return "", err
	}
	code, _, err := x.cluster.awaitExit(ctx, n, healthLimit)
	if err := errors.Join(err, os.Remove(x.cluster.stallPath(n))); err != nil {
		return "", err
	}
	if code != exitDisk || !x.cluster.logged(n, from, "took longer than") {
		return "", fmt.Errorf("%s: %s", n.id, x.cluster.exitDescription(n))
	}
	if err := x.awaitAcknowledgement(ctx, acked); err != nil {
		return "", err
	}
	return fmt.Sprintf("the leader %s ended with exit code %d", n.id, code), x.cluster.spawn(n)
}

// ---- damaged files ----

// damage kills a node, damages one of its files, and starts the node again. file is "log" for the
// Raft log, or "state". Either the node or farm verify must find the damage and name it, or the
// damage must not affect any data. If the damage was found, a new node replaces the old one.
func (x *run) damage(ctx context.Context, n *node, file string, how func(path string) (string, error)) (string, error) {
	if err := x.kill(n); err != nil {
		return "", err
	}
	if err := x.awaitOtherLeader(ctx, n); err != nil {
		return "", err
	}
	path, err := damageTarget(n.dir, file)
	if err != nil {
		return "", err
	}
	what, err := how(path)
	if err != nil {
		return "", err
	}
	what = fmt.Sprintf("%s: %s: %s", n.id, filepath.Base(path), what)
	from := x.cluster.logSize(n)
	if err := x.cluster.spawn(n); err != nil {
		return "", err
	}
	found, err := x.awaitReadyOrRefusal(ctx, n, from)
	if err != nil {
		return "", fmt.Errorf("%s: %w", what, err)
	}
	if found == "" { // the node runs, so check its whole folder
		err := x.stop(ctx, n)
		if err == nil {
			found = x.verify(ctx, n)
		} else {
			found = x.damageMessage(n, from)
			if found == "" { // the node may have found the damage while it stopped
				return "", err
			}
		}
		if found == "" {
			return what + ": no data was affected", x.cluster.spawn(n)
		}
	}
	x.damagesFound.Add(1)
	replaced, err := x.replace(ctx, n)
	return fmt.Sprintf("%s: detected (%s); %s", what, found, replaced), err
}

// awaitOtherLeader waits until the other nodes have a leader without a node that was killed. That
// leader has all acknowledged entries. Otherwise the node could lose the end of its log, and then
// help to elect a node that never had those entries. farm does not promise to survive that.
func (x *run) awaitOtherLeader(ctx context.Context, killed *node) error {
	if all := len(x.cluster.members()); 2*(all-1) <= all { // the others are no majority
		return nil
	}
	return x.waitUntil(ctx, "another node leads", func() bool {
		l := x.cluster.leader(ctx)
		return l != nil && l != killed
	})
}

// awaitReadyOrRefusal waits until a started node is ready, or has ended because of damage. In the
// second case it returns the message that the node has logged after the byte offset "from".
func (x *run) awaitReadyOrRefusal(ctx context.Context, n *node, from int64) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	said := ""
	err := poll(ctx, func() (bool, error) {
		if !n.proc.hasExited() {
			return x.cluster.problem(ctx) == nil, nil
		}
		said = x.damageMessage(n, from)
		if said == "" {
			said = "the process ended without a message about damage"
			x.violate(promiseIntact, "%s ended because of damaged data but did not log the damage: %s", n.id, x.cluster.exitDescription(n))
		}
		return true, nil
	})
	return said, err
}

// damageMessage returns the last message about damage in a node's log file after the byte offset
// from, or "".
func (x *run) damageMessage(n *node, from int64) (said string) {
	b, err := os.ReadFile(x.cluster.logPath(n))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(b[from:])) {
		if strings.Contains(line, "corrupt") || strings.Contains(line, "checksum") || strings.Contains(line, "bbolt") {
			said = strings.TrimSpace(line)
		}
	}
	return shorten(said)
}

// shorten returns at most 160 bytes of a log line, from its error on if it has one.
func shorten(s string) string {
	if i := strings.Index(s, "error="); i >= 0 {
		s = s[i+len("error="):]
	}
	return s[:min(len(s), 160)]
}

// verify runs farm verify on the folder of a stopped node. It returns the reported problem,
// or an empty string.
func (x *run) verify(ctx context.Context, n *node) string {
	out, err := exec.CommandContext(ctx, x.cluster.options.binary, "verify", n.dir).CombinedOutput()
	if err == nil {
		return ""
	}
	return shorten(cmp.Or(strings.TrimSpace(string(out)), err.Error()))
}

// damageTarget returns the path of a node's state file, or of the newest log file that contains
// enough data to damage.
func damageTarget(dir, what string) (string, error) {
	if what == "state" {
		return filepath.Join(dir, "state.db"), nil
	}
	if path := filepath.Join(dir, "raft", "raft.db"); exists(path) { // the log store "boltdb"
		return path, nil
	}
	parts, err := fs.Glob(os.DirFS(dir), "raft/wal/*.wal")
	if err != nil || len(parts) == 0 {
		return "", fmt.Errorf("%s has no log: %w", dir, fs.ErrNotExist)
	}
	slices.Sort(parts)
	for i := range parts {
		parts[i] = filepath.Join(dir, parts[i])
	}
	for i := len(parts) - 1; i > 0; i-- { // the last segment can still be empty
		if b, err := os.ReadFile(parts[i]); err == nil && usedLength(b) > 4096 {
			return parts[i], nil
		}
	}
	return parts[0], nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// usedLength returns the length of b without the zeros at its end.
func usedLength(b []byte) int { return len(bytes.TrimRight(b, "\x00")) }

// flipBit returns a function that inverts one random bit in the used part of a file.
func flipBit(r *rand.Rand) func(string) (string, error) {
	return func(path string) (string, error) {
		b, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		end := usedLength(b)
		at := r.IntN(end)
		for b[at] == 0 { // most zero bytes are unused space
			at = (at + 1) % end
		}
		bit := r.IntN(8)
		b[at] ^= 1 << bit
		return fmt.Sprintf("inverted bit %d of byte %d of %d", bit, at, end), os.WriteFile(path, b, 0o600)
	}
}

// cutEnd returns a function that cuts off up to half of the used part of a file.
func cutEnd(r *rand.Rand) func(string) (string, error) {
	return func(path string) (string, error) {
		b, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		end := usedLength(b)
		at := end - 1 - r.IntN(end/2)
		return fmt.Sprintf("cut from %d bytes to %d", end, at), os.Truncate(path, int64(at))
	}
}

func flipLog(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	return x.damageAny(ctx, r, "log", flipBit(r))
}

func flipState(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	return x.damageAny(ctx, r, "state", flipBit(r))
}

func cutLog(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	return x.damageAny(ctx, r, "log", cutEnd(r))
}

func cutState(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	return x.damageAny(ctx, r, "state", cutEnd(r))
}

func (x *run) damageAny(ctx context.Context, r *rand.Rand, file string, how func(string) (string, error)) (string, error) {
	all := slices.DeleteFunc(x.cluster.members(), func(n *node) bool { return n.smallDisk })
	return x.damage(ctx, all[r.IntN(len(all))], file, how)
}

// oldState replaces a node's state file with an older copy and keeps the log. The node must
// restore the newer state from the log.
func oldState(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	all := x.cluster.members()
	n := all[r.IntN(len(all))]
	state, old := filepath.Join(n.dir, "state.db"), n.dir+".old-state"
	if err := x.kill(n); err != nil {
		return "", err
	}
	if err := copyFile(old, state); err != nil {
		return "", err
	}
	if err := x.cluster.spawn(n); err != nil {
		return "", err
	}
	if err := x.cluster.awaitHealthy(ctx); err != nil {
		return "", err
	}
	then, err := x.cluster.infoWithHash(ctx, n)
	if err != nil {
		return "", err
	}
	var now uint64
	err = x.waitUntil(ctx, "the state grows", func() bool {
		i, err := x.cluster.infoWithHash(ctx, n) // computing the hash flushes the state to disk
		if err == nil {
			now = i.Applied
		}
		return now > then.Applied+200
	})
	if err != nil {
		return "", err
	}
	if err := errors.Join(x.kill(n), os.Rename(old, state)); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s was at entry %d and got back a state file from before entry %d", n.id, now, then.Applied), x.cluster.spawn(n)
}

func copyFile(to, from string) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, b, 0o600)
}

// ---- snapshots ----

// installSnapshot stops a node until the leader's log no longer contains the next entry that
// the node needs. Then the node must receive a snapshot, and it dies at each step of that.
func installSnapshot(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	was, err := x.cluster.info(ctx, n)
	if err != nil {
		return "", err
	}
	if err := x.kill(n); err != nil {
		return "", err
	}
	// Write until the leader has taken several snapshots beyond the entries that it keeps.
	if err := x.manyEntries(ctx, was.Applied+keptEntries+4*snapshotEntries); err != nil {
		return "", err
	}
	for _, point := range []string{"snapshot.receive", "restore.built", "restore.renamed"} {
		// The node dies at the first pass.
		if err := x.cluster.spawn(n, failpoint.Variable+"="+point+":1"); err != nil {
			return "", err
		}
		if _, sig, err := x.cluster.awaitExit(ctx, n, healthLimit); err != nil || sig != syscall.SIGKILL {
			return "", fmt.Errorf("%s did not reach failpoint %s: %w", n.id, point, err)
		}
	}
	return fmt.Sprintf("%s was at entry %d and needed a snapshot; it died while it received, built and installed the snapshot", n.id, was.Applied), x.cluster.spawn(n)
}

const (
	keptEntries     = 10_240 // entries that a log keeps before the index of a snapshot
	snapshotEntries = 400    // entries between two snapshots in this scenario
	// The first writes of each writer are large, so that they fill log segments. A log with
	// segments deletes old entries only in whole segments, and could otherwise still send
	// them.
	largeEntries, largeBytes = 20, 400_000
)

// manyEntries writes values until the log reaches an index. Most of the values are small.
// Each entry waits for the disk, so a slow machine gets time for as long as the log grows.
func (x *run) manyEntries(ctx context.Context, until uint64) error {
	write, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() {
			ns := x.load.clients[i%len(x.load.clients)].Namespace(fmt.Sprintf("many-%d-%d", i, x.lastNumber.Add(1)))
			for k := 0; write.Err() == nil; k++ {
				v := strconv.Itoa(k)
				if k < largeEntries {
					v = strings.Repeat(letter(k), largeBytes)
				}
				_ = ns.Set(write, "k", v)
			}
		})
	}
	defer wg.Wait()
	defer stop()
	for applied := uint64(0); applied < until; {
		goal := min(applied+snapshotEntries, until)
		err := x.waitUntil(ctx, fmt.Sprintf("the log has %d entries", goal), func() bool {
			time.Sleep(200 * time.Millisecond)
			leader := x.cluster.leader(ctx)
			if leader == nil {
				return false
			}
			if info, err := x.cluster.info(ctx, leader); err == nil {
				applied = info.Applied
			}
			return applied >= goal
		})
		if err != nil {
			return err
		}
	}
	return nil
}
