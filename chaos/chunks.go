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
// commits their hashes to the log.

// maxCrashJobs is the number of jobs that crashStored runs at most. One is not enough, because a
// job misses the failpoint if the leader changes.
const maxCrashJobs = 5

// armedPath returns the file whose existence activates the failpoint of a node.
func armedPath(n *node) string { return n.dir + ".armed" }

// restartArmed restarts a node with a failpoint that is active only while the file armedPath(n)
// exists. The setting has the form NAME:PASS:ACTION, as in "chunk.write:1:full".
func (x *run) restartArmed(ctx context.Context, n *node, setting string) error {
	return x.restartInTurn(ctx, []*node{n}, failpoint.Variable+"="+setting+":"+armedPath(n))
}

// crashStored kills the leader when a majority has chunks that the log does not name yet.
func crashStored(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	pass := 1 + r.IntN(2*largeInputs) // each input and each output needs an upload
	for _, n := range x.cluster.members() {
		if err := x.restartArmed(ctx, n, fmt.Sprintf("upload.stored:%d:kill", pass)); err != nil {
			return "", err
		}
	}
	for range maxCrashJobs {
		n, err := x.awaitLeader(ctx)
		if err != nil {
			return "", err
		}
		if err := os.WriteFile(armedPath(n), nil, 0o600); err != nil {
			return "", err
		}
		if err := errors.Join(x.runLargeJob(ctx, r, nil), os.Remove(armedPath(n))); err != nil {
			return "", err
		}
		if n.proc.hasExited() {
			return fmt.Sprintf("the leader %s died at upload %d", n.id, pass), x.cluster.spawn(n)
		}
	}
	return "", errors.New("no leader has reached the failpoint upload.stored")
}

// wipe kills a node, and starts it with an empty folder.
func (x *run) wipe(n *node) error {
	if err := x.kill(n); err != nil {
		return err
	}
	if err := os.RemoveAll(n.dir); err != nil {
		return err
	}
	return x.cluster.spawn(n)
}

// awaitRejoined waits until a wiped node votes. The first status that shows it as healthy can still
// have the vote of its old folder.
func (x *run) awaitRejoined(ctx context.Context, n *node) error {
	for range 2 {
		if err := x.cluster.awaitHealthy(ctx); err != nil {
			return x.reportUnhealthy(ctx, "after the loss of the data of "+n.id, err)
		}
	}
	return nil
}

// wipeNodeWithChunks runs a job while a minority is down, and wipes the leader before these nodes
// can fetch anything.
func wipeNodeWithChunks(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	all := x.cluster.members()
	r.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	away := all[:(len(all)-1)/2]
	if err := x.kill(away...); err != nil {
		return "", err
	}
	if err := x.runLargeJob(ctx, r, nil); err != nil {
		return "", err
	}
	leader, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	if err := x.wipe(leader); err != nil {
		return "", err
	}
	for _, n := range away {
		if err := x.cluster.spawn(n); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%s missed a job, and then the leader %s lost its data", processIDs(away), leader.id), x.awaitRejoined(ctx, leader)
}

// wipeAllInTurn wipes each node during a job, as soon as the previous one votes.
func wipeAllInTurn(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	all := x.cluster.members()
	r.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	for _, n := range all {
		if err := x.runLargeJob(ctx, r, func() error { return x.wipe(n) }); err != nil {
			return "", err
		}
		if err := x.awaitRejoined(ctx, n); err != nil {
			return "", err
		}
	}
	return "empty folders for " + processIDs(all), nil
}

// damageChunks harms one copy of each chunk. Each node must then serve the right bytes.
func damageChunks(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	hashes, err := x.awaitCopies(ctx)
	if err != nil {
		return "", err
	}
	all := x.cluster.members()
	for _, h := range hashes {
		err := damageChunk(chunkdir.In(all[r.IntN(len(all))].dir).Path(h), r)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the nodes may be removing the chunks of an old job
			return "", err
		}
	}
	for _, n := range all {
		err := x.waitUntil(ctx, n.id+" serves all chunks", func() bool {
			limited, cancel := context.WithTimeout(ctx, healthLimit)
			defer cancel()
			return transfer.Download(limited, api.NewPartsClient(n.conn), hashes, func(chunk.Hash, []byte) {}) == nil // it checks the hashes
		})
		if err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("one copy of each of %d chunks was changed, cut or deleted", len(hashes)), nil
}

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
func noSpaceForChunks(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	all := x.cluster.members()
	n := all[r.IntN(len(all))]
	if err := x.restartArmed(ctx, n, "chunk.write:1:full"); err != nil {
		return "", err
	}
	if err := os.WriteFile(armedPath(n), nil, 0o600); err != nil {
		return "", err
	}
	if err := x.runLargeJob(ctx, r, nil); err != nil {
		return "", err
	}
	var lacking uint64
	err := x.waitUntil(ctx, n.id+" reports that it lacks chunks", func() bool {
		i, _ := x.cluster.info(ctx, n) // a node without an answer is asked again
		lacking = i.GetCopies().GetLacking()
		return lacking > 0
	})
	if err != nil {
		return "", err
	}
	err = x.checkLargeJob(ctx, x.largeJobs[len(x.largeJobs)-1])
	return fmt.Sprintf("%s lacked %d chunks", n.id, lacking), errors.Join(err, os.Remove(armedPath(n)))
}

// backUpRemoval removes a job while a backup waits for its reader. A farm from that backup must
// have the files of the job.
func backUpRemoval(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	if err := x.runLargeJob(ctx, r, nil); err != nil {
		return "", err
	}
	j := x.largeJobs[0] // the oldest job, which removeAndAwaitSpace removes
	if err := os.Mkdir(j.dir, 0o700); err != nil {
		return "", err
	}
	limited, cancel := context.WithTimeout(ctx, 3*healthLimit)
	defer cancel()
	logged := map[*node]int64{} // the size of each log file before the backup
	for _, n := range x.cluster.members() {
		logged[n] = x.cluster.logSize(n)
	}
	// sent tells whether the node had sent the whole backup by the end of the removal. Buffers can
	// hold the unread rest.
	sent := false
	backup, err := x.backUpDuring(limited, j.dir, func() error {
		err := x.removeAndAwaitSpace(ctx)
		sent = slices.ContainsFunc(x.cluster.members(), func(n *node) bool { return x.cluster.logged(n, logged[n], "a backup was sent") })
		return err
	})
	if err == nil {
		err = os.WriteFile(filepath.Join(j.dir, "backup"), backup, 0o600)
	}
	if err != nil {
		return "", err
	}
	for _, args := range [][]string{{"restore", "backup"}, {"restore", "--unpause"}, {"job", "results", "--out-dir", "out", j.id}} {
		if out, err := x.localCommand(limited, j.dir, args...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("farm %q: %w: %s", args, err, out)
		}
	}
	x.compareOutputs(j, filepath.Join(j.dir, "out"))
	evidence := fmt.Sprintf("a backup of %d bytes has the removed job %s; its node was still sending: %v", len(backup), j.id, !sent)
	return evidence, os.RemoveAll(j.dir)
}

// removeAndAwaitSpace removes the oldest large job, and waits until a node has removed the file of
// a chunk.
func (x *run) removeAndAwaitSpace(ctx context.Context) error {
	all := x.cluster.members()
	before := map[*node]map[chunk.Hash]bool{}
	for _, n := range all {
		before[n] = chunksOf(n)
	}
	if err := x.removeLargeJob(ctx); err != nil {
		return err
	}
	return x.waitUntil(ctx, "a node removes a chunk", func() bool {
		return slices.ContainsFunc(all, func(n *node) bool {
			now := chunksOf(n)
			for h := range before[n] {
				if !now[h] {
					return true
				}
			}
			return false
		})
	})
}

// backUpDuring returns a backup. It calls change after the first byte, and reads the rest
// afterwards.
func (x *run) backUpDuring(ctx context.Context, dir string, change func() error) ([]byte, error) {
	cmd := x.localCommand(ctx, dir, "backup", "-")
	cmd.Env = append(cmd.Env, "FARM_ADDR="+strings.Join(x.cluster.proxyAddrs(), ","), "FARM_TOKEN="+x.cluster.token.Text())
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
func (x *run) localCommand(ctx context.Context, dir string, args ...string) *exec.Cmd {
	binary, err := filepath.Abs(x.options.Binary)
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Dir, cmd.Err = dir, errors.Join(cmd.Err, err)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FARM_") })
	cmd.Env = append(cmd.Env, credential.ConfigVariable+"=config")
	return cmd
}
