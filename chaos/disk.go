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

// This file has the faults of a node's storage: writes that fail or hang, damaged files, and a node
// that dies while it installs a snapshot.

const (
	smallDiskBytes = 192 << 20
	exitDisk       = 71 // exit code when the log is damaged or cannot be written
	exitState      = 70 // exit code when the state is damaged or cannot be written
	exitDiverged   = 72 // exit code when this node's state differs from its peers'
)

// failAt restarts a node with a failpoint and waits until the node ends. The setting has the form
// NAME:PASS:ACTION, as in "log.before-write:7:error". The exit code must be one of codes.
func (h *harness) failAt(ctx context.Context, n *node, setting string, codes ...int) (string, error) {
	if err := h.kill(n); err != nil {
		return "", err
	}
	if err := h.cluster.spawn(n, failpoint.Variable+"="+setting); err != nil {
		return "", err
	}
	code, _, err := h.cluster.awaitExit(ctx, n, healthTimeout)
	if err != nil {
		return "", err
	}
	if !slices.Contains(codes, code) {
		return "", fmt.Errorf("%s: %s", n.id, h.cluster.exitDescription(n))
	}
	return fmt.Sprintf("%s ended with exit code %d at failpoint %s", n.id, code, setting), h.cluster.spawn(n)
}

// logError makes one of the first writes to the Raft log of a restarted node fail.
func logError(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.failAt(ctx, h.cluster.randomMember(r), fmt.Sprintf("log.before-write:%d:error", 1+r.IntN(40)), exitDisk)
}

// stateError makes one of the first commits to the state file of a restarted node fail.
func stateError(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.failAt(ctx, h.cluster.randomMember(r), fmt.Sprintf("state.before-commit:%d:error", 1+r.IntN(5)), exitState)
}

// diskFull fills the node's small file system. If the system did not permit such a file
// system, a write to the log fails with the error of a full disk instead.
func diskFull(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	all := h.cluster.members()
	i := slices.IndexFunc(all, func(n *node) bool { return n.smallDisk })
	if i < 0 {
		evidence, err := h.failAt(ctx, all[r.IntN(len(all))], fmt.Sprintf("log.before-write:%d:full", 1+r.IntN(40)), exitDisk)
		return evidence + " (no file system could be mounted)", err
	}
	n := all[i]
	ballast := filepath.Join(n.dir, "ballast")
	logOffset := h.cluster.logSize(n)
	var fillErr error
	err := h.waitUntil(ctx, n.id+" ends", func() bool {
		fillErr = fillDisk(ballast) // again and again, because the node frees space
		return fillErr != nil || n.proc.hasExited()
	})
	if err := errors.Join(err, fillErr, os.Remove(ballast)); err != nil {
		return "", err
	}
	code, sig := n.proc.exitStatus()
	if (code != exitDisk && code != exitState) || !h.cluster.logContains(n, logOffset, "no space left") {
		return "", fmt.Errorf("the disk of %s is full, but the node ended with exit code %d, signal %v%s", n.id, code, sig, h.cluster.logTail(n))
	}
	return fmt.Sprintf("%s ended with exit code %d because its disk was full", n.id, code), h.cluster.spawn(n)
}

// fillDisk appends to a file until the file system is full. Ever smaller writes use up the last
// space.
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
func diskStall(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	logOffset := h.cluster.logSize(n)
	acked := h.history.nextAck()
	if err := os.WriteFile(h.cluster.stallPath(n), nil, 0o600); err != nil {
		return "", err
	}
	code, _, err := h.cluster.awaitExit(ctx, n, healthTimeout)
	if err := errors.Join(err, os.Remove(h.cluster.stallPath(n))); err != nil {
		return "", err
	}
	if code != exitDisk || !h.cluster.logContains(n, logOffset, "took longer than") {
		return "", fmt.Errorf("%s: %s", n.id, h.cluster.exitDescription(n))
	}
	if err := h.awaitAcknowledgement(ctx, acked); err != nil {
		return "", err
	}
	return fmt.Sprintf("the leader %s ended with exit code %d", n.id, code), h.cluster.spawn(n)
}

// ---- damaged files ----

// damage kills a node, damages one of its files, and starts the node again. file is "log" for the
// Raft log, or "state". Either the node or farm verify must find the damage and name it, or the
// damage must not affect any data. If the damage was found, a new node replaces the old one.
func (h *harness) damage(ctx context.Context, n *node, file string, corrupt func(path string) (string, error)) (string, error) {
	if err := h.kill(n); err != nil {
		return "", err
	}
	if err := h.awaitOtherLeader(ctx, n); err != nil {
		return "", err
	}
	path, err := damageTarget(n.dir, file)
	if err != nil {
		return "", err
	}
	description, err := corrupt(path)
	if err != nil {
		return "", err
	}
	description = fmt.Sprintf("%s: %s: %s", n.id, filepath.Base(path), description)
	logOffset := h.cluster.logSize(n)
	if err := h.cluster.spawn(n); err != nil {
		return "", err
	}
	message, err := h.awaitReadyOrRefusal(ctx, n, logOffset)
	if err != nil {
		return "", fmt.Errorf("%s: %w", description, err)
	}
	if message == "" { // the node runs, so check its whole folder
		if message, err = h.stopAndVerify(ctx, n, logOffset); err != nil {
			return "", err
		}
	}
	if message == "" {
		return description + ": no data was affected", h.cluster.spawn(n)
	}
	h.damagesFound.Add(1)
	replaced, err := h.replaceStoppedNode(ctx, n)
	return fmt.Sprintf("%s: detected (%s); %s", description, message, replaced), err
}

// stopAndVerify stops a node, and returns a message about damage in its folder, or "".
func (h *harness) stopAndVerify(ctx context.Context, n *node, logOffset int64) (string, error) {
	err := h.stopNode(ctx, n)
	if err == nil {
		return h.verifyFolder(ctx, n), nil
	}
	// The node may have found the damage while it stopped.
	if message := h.damageMessage(n, logOffset); message != "" {
		return message, nil
	}
	return "", err
}

// awaitOtherLeader waits until the other nodes have a leader without a node that was killed. That
// leader has all acknowledged entries. Otherwise the node could lose the end of its log, and then
// help to elect a node that never had those entries. farm does not promise to survive that.
func (h *harness) awaitOtherLeader(ctx context.Context, killed *node) error {
	if all := len(h.cluster.members()); 2*(all-1) <= all { // the others are no majority
		return nil
	}
	return h.waitUntil(ctx, "another node leads", func() bool {
		leader := h.cluster.leader(ctx)
		return leader != nil && leader != killed
	})
}

// awaitReadyOrRefusal waits until a started node is ready, or has ended because of damage. In the
// second case it returns the message that the node has logged after the byte offset logOffset.
func (h *harness) awaitReadyOrRefusal(ctx context.Context, n *node, logOffset int64) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	message := ""
	err := poll(ctx, func() (bool, error) {
		if !n.proc.hasExited() {
			return h.cluster.healthProblem(ctx) == nil, nil
		}
		message = h.damageMessage(n, logOffset)
		if message == "" {
			message = "the process ended without a message about damage"
			h.violate(promiseIntact, "%s ended because of damaged data but did not log the damage: %s", n.id, h.cluster.exitDescription(n))
		}
		return true, nil
	})
	return message, err
}

// damageMessage returns the last message about damage in a node's log file after the byte offset
// logOffset, or "".
func (h *harness) damageMessage(n *node, logOffset int64) (message string) {
	b, err := os.ReadFile(h.cluster.logPath(n))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(b[logOffset:])) {
		if strings.Contains(line, "corrupt") || strings.Contains(line, "checksum") || strings.Contains(line, "bbolt") {
			message = strings.TrimSpace(line)
		}
	}
	return shortenLogLine(message)
}

// shortenLogLine returns at most 160 bytes of a log line, from its error on if it has one.
func shortenLogLine(s string) string {
	if i := strings.Index(s, "error="); i >= 0 {
		s = s[i+len("error="):]
	}
	return s[:min(len(s), 160)]
}

// verifyFolder runs farm verify on the folder of a stopped node. It returns the reported problem,
// or an empty string.
func (h *harness) verifyFolder(ctx context.Context, n *node) string {
	out, err := exec.CommandContext(ctx, h.cluster.options.binary, "verify", n.dir).CombinedOutput()
	if err == nil {
		return ""
	}
	return shortenLogLine(cmp.Or(strings.TrimSpace(string(out)), err.Error()))
}

// damageTarget returns the path of a node's state file, or of the newest log file that contains
// enough data to damage.
func damageTarget(dir, file string) (string, error) {
	if file == "state" {
		return filepath.Join(dir, "state.db"), nil
	}
	if path := filepath.Join(dir, "raft", "raft.db"); exists(path) { // the log store "boltdb"
		return path, nil
	}
	segments, err := fs.Glob(os.DirFS(dir), "raft/wal/*.wal")
	if err != nil || len(segments) == 0 {
		return "", fmt.Errorf("%s has no log: %w", dir, fs.ErrNotExist)
	}
	slices.Sort(segments)
	for i := range segments {
		segments[i] = filepath.Join(dir, segments[i])
	}
	const minUsedBytes = 4096
	for i := len(segments) - 1; i > 0; i-- { // the last segment can still be empty
		if b, err := os.ReadFile(segments[i]); err == nil && usedLength(b) > minUsedBytes {
			return segments[i], nil
		}
	}
	return segments[0], nil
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

func flipLog(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.damageAny(ctx, r, "log", flipBit(r))
}

func flipState(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.damageAny(ctx, r, "state", flipBit(r))
}

func cutLog(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.damageAny(ctx, r, "log", cutEnd(r))
}

func cutState(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	return h.damageAny(ctx, r, "state", cutEnd(r))
}

// damageAny damages a file of a random node, but never of the node with the small disk.
func (h *harness) damageAny(ctx context.Context, r *rand.Rand, file string, corrupt func(string) (string, error)) (string, error) {
	all := slices.DeleteFunc(h.cluster.members(), func(n *node) bool { return n.smallDisk })
	return h.damage(ctx, all[r.IntN(len(all))], file, corrupt)
}

// oldState replaces a node's state file with an older copy and keeps the log. The node must
// restore the newer state from the log.
func oldState(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n := h.cluster.randomMember(r)
	state, old := filepath.Join(n.dir, "state.db"), n.dir+".old-state"
	if err := h.kill(n); err != nil {
		return "", err
	}
	if err := copyFile(old, state); err != nil {
		return "", err
	}
	if err := h.cluster.spawn(n); err != nil {
		return "", err
	}
	if err := h.cluster.awaitHealthy(ctx); err != nil {
		return "", err
	}
	before, err := h.cluster.infoWithHash(ctx, n)
	if err != nil {
		return "", err
	}
	const newerEntries = 200 // the copy lacks at least so many entries
	var applied uint64
	err = h.waitUntil(ctx, "the state grows", func() bool {
		info, err := h.cluster.infoWithHash(ctx, n) // computing the hash flushes the state to disk
		if err == nil {
			applied = info.Applied
		}
		return applied > before.Applied+newerEntries
	})
	if err != nil {
		return "", err
	}
	if err := errors.Join(h.kill(n), os.Rename(old, state)); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s was at entry %d and got back a state file from before entry %d", n.id, applied, before.Applied), h.cluster.spawn(n)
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
func installSnapshot(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	before, err := h.cluster.info(ctx, n)
	if err != nil {
		return "", err
	}
	if err := h.kill(n); err != nil {
		return "", err
	}
	// Write until the leader has taken several snapshots beyond the entries that it keeps.
	if err := h.writeUntilIndex(ctx, before.Applied+keptEntries+4*snapshotEntries); err != nil {
		return "", err
	}
	for _, point := range []string{"snapshot.receive", "restore.built", "restore.renamed"} {
		// The node dies at the first pass.
		if err := h.cluster.spawn(n, failpoint.Variable+"="+point+":1"); err != nil {
			return "", err
		}
		code, sig, err := h.cluster.awaitExit(ctx, n, healthTimeout)
		if err == nil && sig != syscall.SIGKILL {
			err = fmt.Errorf("it ended with code %d and signal %d", code, sig)
		}
		if err != nil {
			return "", fmt.Errorf("%s did not reach failpoint %s: %w", n.id, point, err)
		}
	}
	return fmt.Sprintf("%s was at entry %d and needed a snapshot; it died while it received, built and installed the snapshot", n.id, before.Applied), h.cluster.spawn(n)
}

const (
	keptEntries     = 10_240 // entries that a log keeps before the index of a snapshot
	snapshotEntries = 400    // entries between two snapshots in this scenario
	// The first writes of each writer are large, so that they fill log segments. A log with
	// segments deletes old entries only in whole segments, and could otherwise still send
	// them.
	largeEntries, largeBytes = 20, 400_000
)

// writeUntilIndex writes values until the log reaches an index. Most of the values are small.
// Each entry waits for the disk, so a slow machine gets time for as long as the log grows.
func (h *harness) writeUntilIndex(ctx context.Context, index uint64) error {
	writeCtx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	const writers = 3
	for i := range writers {
		wg.Go(func() {
			ns := h.load.clients[i%len(h.load.clients)].Namespace(fmt.Sprintf("many-%d-%d", i, h.lastNumber.Add(1)))
			for k := 0; writeCtx.Err() == nil; k++ {
				v := strconv.Itoa(k)
				if k < largeEntries {
					v = strings.Repeat(letter(k), largeBytes)
				}
				_ = ns.Set(writeCtx, "k", v)
			}
		})
	}
	defer wg.Wait()
	defer stop()
	// Each wait has its own time limit.
	for applied := uint64(0); applied < index; {
		goal := min(applied+snapshotEntries, index)
		err := h.waitUntil(ctx, fmt.Sprintf("the log has %d entries", goal), func() bool {
			time.Sleep(200 * time.Millisecond)
			leader := h.cluster.leader(ctx)
			if leader == nil {
				return false
			}
			if info, err := h.cluster.info(ctx, leader); err == nil {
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
