package chaos

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/internal/chunk/transfer"
	"farm/internal/credential"
)

// This file has the faults of the scenario "chunks". Nodes keep large values and files as chunks in
// files beside the Raft log. An upload first stores the chunks on a majority of the nodes, and then
// commits their hashes to the log. The faults run the jobs of largefiles.go, which have such files.

// maxCrashJobs is the number of jobs that crashStored runs at most. One is not enough, because a
// job misses the failpoint if the leader changes.
const maxCrashJobs = 5

// armedPath returns the file whose existence activates the failpoint of a node.
func armedPath(n *node) string { return n.dir + ".armed" }

// restartArmed restarts a node with a failpoint that is active only while the file armedPath(n)
// exists. The setting has the form NAME:PASS:ACTION, as in "chunk.write:1:full".
func (h *harness) restartArmed(ctx context.Context, n *node, setting string) error {
	return h.restartInTurn(ctx, []*node{n}, failpoint.Variable+"="+setting+":"+armedPath(n))
}

// crashStored kills the leader when a majority has chunks that the log does not name yet.
func crashStored(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	pass := 1 + r.IntN(2*largeInputs) // each input and each output needs an upload
	for _, n := range h.cluster.members() {
		if err := h.restartArmed(ctx, n, fmt.Sprintf("upload.stored:%d:kill", pass)); err != nil {
			return "", err
		}
	}
	for range maxCrashJobs {
		n, err := h.awaitLeader(ctx)
		if err != nil {
			return "", err
		}
		if err := os.WriteFile(armedPath(n), nil, 0o600); err != nil {
			return "", err
		}
		if err := errors.Join(h.runLargeJob(ctx, r, nil), os.Remove(armedPath(n))); err != nil {
			return "", err
		}
		if n.proc.hasExited() {
			return fmt.Sprintf("the leader %s died at upload %d", n.id, pass), h.cluster.spawn(n)
		}
	}
	return "", errors.New("no leader has reached the failpoint upload.stored")
}

// wipe kills a node, and starts it with an empty folder.
func (h *harness) wipe(n *node) error {
	if err := h.kill(n); err != nil {
		return err
	}
	if err := os.RemoveAll(n.dir); err != nil {
		return err
	}
	return h.cluster.spawn(n)
}

// awaitRejoined waits until a wiped node votes. It waits for a healthy cluster twice, because the
// first healthy status can still show the vote of the node's old folder.
func (h *harness) awaitRejoined(ctx context.Context, n *node) error {
	for range 2 {
		if err := h.cluster.awaitHealthy(ctx); err != nil {
			return h.reportUnhealthy(ctx, "after the loss of the data of "+n.id, err)
		}
	}
	return nil
}

// wipeNodeWithChunks runs a job while a minority is down, and wipes the leader before these nodes
// can fetch anything.
func wipeNodeWithChunks(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	all := h.cluster.members()
	shuffle(r, all)
	away := all[:(len(all)-1)/2] // the largest minority
	if err := h.kill(away...); err != nil {
		return "", err
	}
	if err := h.runLargeJob(ctx, r, nil); err != nil {
		return "", err
	}
	leader, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	if err := h.wipe(leader); err != nil {
		return "", err
	}
	for _, n := range away {
		if err := h.cluster.spawn(n); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%s missed a job, and then the leader %s lost its data", processIDs(away), leader.id), h.awaitRejoined(ctx, leader)
}

// wipeAllInTurn wipes each node during a job, as soon as the previous one votes.
func wipeAllInTurn(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	all := h.cluster.members()
	shuffle(r, all)
	for _, n := range all {
		if err := h.runLargeJob(ctx, r, func() error { return h.wipe(n) }); err != nil {
			return "", err
		}
		if err := h.awaitRejoined(ctx, n); err != nil {
			return "", err
		}
	}
	return "empty folders for " + processIDs(all), nil
}

// damageChunks harms one copy of each chunk. Each node must then serve the right bytes.
func damageChunks(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	hashes, err := h.awaitCopies(ctx)
	if err != nil {
		return "", err
	}
	all := h.cluster.members()
	for _, hash := range hashes {
		err := damageChunk(chunkdir.In(all[r.IntN(len(all))].dir).Path(hash), r)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the nodes may be removing the chunks of an old job
			return "", err
		}
	}
	for _, n := range all {
		err := h.waitUntil(ctx, n.id+" serves all chunks", func() bool {
			limited, cancel := context.WithTimeout(ctx, healthTimeout)
			defer cancel()
			return transfer.Download(limited, api.NewPartsClient(n.conn), hashes, func(chunk.Hash, []byte) {}) == nil // Download checks the hashes
		})
		if err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("one copy of each of %d chunks was changed, cut or deleted", len(hashes)), nil
}

// damageChunk deletes the file of a chunk, cuts off its end, or inverts one of its bits.
func damageChunk(path string, r *rand.Rand) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	at := r.IntN(len(b))
	switch r.IntN(3) {
	case 0:
		return os.Remove(path)
	case 1:
		return os.Truncate(path, int64(at))
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{b[at] ^ 1}, int64(at))
	return errors.Join(err, f.Close())
}

// noSpaceForChunks runs a job while a node cannot write chunks. The node must report that it lacks
// them.
func noSpaceForChunks(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n := h.cluster.randomMember(r)
	if err := h.restartArmed(ctx, n, "chunk.write:1:full"); err != nil {
		return "", err
	}
	if err := os.WriteFile(armedPath(n), nil, 0o600); err != nil {
		return "", err
	}
	if err := h.runLargeJob(ctx, r, nil); err != nil {
		return "", err
	}
	var lacking uint64
	err := h.waitUntil(ctx, n.id+" reports that it lacks chunks", func() bool {
		info, _ := h.cluster.info(ctx, n) // a node without an answer is asked again
		lacking = info.GetCopies().GetLacking()
		return lacking > 0
	})
	if err != nil {
		return "", err
	}
	err = h.checkLargeJob(ctx, h.largeJobs[len(h.largeJobs)-1]) // while the node still lacks its chunks
	return fmt.Sprintf("%s lacked %d chunks", n.id, lacking), errors.Join(err, os.Remove(armedPath(n)))
}

// backUpRemoval removes a job while a backup waits for its reader. A farm from that backup must
// have the files of the job.
func backUpRemoval(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	if err := h.runLargeJob(ctx, r, nil); err != nil {
		return "", err
	}
	j := h.largeJobs[0] // the oldest job, which removeAndAwaitSpace removes
	if err := os.Mkdir(j.dir, 0o700); err != nil {
		return "", err
	}
	limited, cancel := context.WithTimeout(ctx, 3*healthTimeout)
	defer cancel()
	logOffsets := map[*node]int64{} // the size of each log file before the backup
	for _, n := range h.cluster.members() {
		logOffsets[n] = h.cluster.logSize(n)
	}
	// sent tells whether the node had sent the whole backup by the end of the removal. Buffers can
	// hold the unread rest.
	sent := false
	backup, err := h.backUpDuring(limited, j.dir, func() error {
		err := h.removeAndAwaitSpace(ctx)
		sent = slices.ContainsFunc(h.cluster.members(), func(n *node) bool { return h.cluster.logContains(n, logOffsets[n], "a backup was sent") })
		return err
	})
	if err == nil {
		err = os.WriteFile(filepath.Join(j.dir, "backup"), backup, 0o600)
	}
	if err != nil {
		return "", err
	}
	for _, args := range [][]string{{"restore", "backup"}, {"restore", "--unpause"}, {"job", "results", "--out-dir", "out", j.id}} {
		if out, err := h.localCommand(limited, j.dir, args...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("farm %q: %w: %s", args, err, out)
		}
	}
	h.compareOutputs(j, filepath.Join(j.dir, "out"))
	evidence := fmt.Sprintf("a backup of %d bytes has the removed job %s; its node was still sending: %v", len(backup), j.id, !sent)
	return evidence, os.RemoveAll(j.dir)
}

// removeAndAwaitSpace removes the oldest large job, and waits until a node has removed the file of
// a chunk.
func (h *harness) removeAndAwaitSpace(ctx context.Context) error {
	all := h.cluster.members()
	before := map[*node]map[chunk.Hash]bool{}
	for _, n := range all {
		before[n] = chunksOf(n)
	}
	if err := h.removeLargeJob(ctx); err != nil {
		return err
	}
	return h.waitUntil(ctx, "a node removes a chunk", func() bool {
		return slices.ContainsFunc(all, func(n *node) bool {
			now := chunksOf(n)
			for hash := range before[n] {
				if !now[hash] {
					return true
				}
			}
			return false
		})
	})
}

// backUpDuring returns a backup. It calls change after the first byte, and reads the rest
// afterwards.
func (h *harness) backUpDuring(ctx context.Context, dir string, change func() error) ([]byte, error) {
	cmd := h.localCommand(ctx, dir, "backup", "-")
	cmd.Env = append(cmd.Env, h.cluster.clientEnv()...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	stdout := bufio.NewReader(pipe)
	if _, err = stdout.Peek(1); err == nil {
		err = change()
	}
	backup, readErr := io.ReadAll(stdout)
	if err := errors.Join(err, readErr, cmd.Wait()); err != nil {
		return nil, fmt.Errorf("farm backup: %w: %s", err, &stderr)
	}
	return backup, nil
}

// localCommand returns a farm command that knows none of the user's farms, and so uses the local
// farm in dir.
func (h *harness) localCommand(ctx context.Context, dir string, args ...string) *exec.Cmd {
	binary, err := filepath.Abs(h.options.Binary)
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Dir = dir
	cmd.Err = errors.Join(cmd.Err, err) // starting the command returns this error
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FARM_") })
	cmd.Env = append(cmd.Env, credential.ConfigVariable+"=config")
	return cmd
}
