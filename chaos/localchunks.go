package chaos

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"farm/internal/base/disk/datafolder"
	"farm/internal/base/failpoint"
	"farm/internal/chunk/chunkdir"
)

// crashStaged tests the local farm that a command starts in its own folder. It kills the command
// after the command has staged chunks there, in temporary files, and repeats it. Then it damages
// the chunks of that farm. The farm must report the damage, and a new run of the job must succeed.
func crashStaged(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	j, err := h.newLargeJob(r)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, 6*healthTimeout)
	defer cancel()
	killed := h.localCommand(ctx, j.dir, j.localArgs(j.id)...)
	// The command dies at the first pass of this failpoint.
	killed.Env = append(killed.Env, failpoint.Variable+"=upload.staged:1")
	out, _ := killed.CombinedOutput() // the command fails; the staged files show whether it died there
	staged := len(j.localFiles("*", "staged-*"))
	if staged == 0 {
		return "", fmt.Errorf("the command has not died with staged files: %s", out)
	}
	if err := h.runLocally(ctx, j, j.id); err != nil {
		return "", err
	}

	damaged := j.localFiles("n1", "*") // all chunks of the node n1
	for _, path := range damaged {
		if _, err := flipBit(r)(path); err != nil {
			return "", err
		}
	}
	out, err = h.localCommand(ctx, j.dir, "job", "results", "--out-dir", "damaged", j.id).CombinedOutput()
	if err == nil || !bytes.Contains(out, []byte("intact copy")) {
		h.violate(promiseFiles, "a local farm does not report the damaged files of job %s: %v: %s", j.id, err, out)
	}
	if err := h.runLocally(ctx, j, j.id+"-again"); err != nil {
		return "", err
	}
	return fmt.Sprintf("the command died with %d staged files, and %d chunks were damaged", staged, len(damaged)), os.RemoveAll(j.dir)
}

// runLocally runs a job on the local farm in its folder, and checks its outputs.
func (h *harness) runLocally(ctx context.Context, j *largeJob, id string) error {
	if out, err := h.localCommand(ctx, j.dir, j.localArgs(id)...).CombinedOutput(); err != nil {
		return fmt.Errorf("job %s on a local farm: %w: %s", id, err, out)
	}
	h.compareOutputs(j, filepath.Join(j.dir, id))
	if left := j.localFiles("*", "staged-*"); len(left) > 0 {
		h.violate(promiseFiles, "a stopped local farm keeps the staged files %q", left)
	}
	return nil
}

// localArgs returns the arguments of a command that runs the job under an ID, which also names the
// folder of its outputs.
func (j *largeJob) localArgs(id string) []string {
	args := []string{"run", "--id", id, "--out-dir", id, "--keep-files"}
	for _, name := range j.inputs {
		args = append(args, "--files", name)
	}
	return append(args, "--", "dd", "if={}", "of={}.out", "bs=65536", "conv=swab")
}

// localFiles returns the files in the chunk folders of the job's local farm. The glob patterns
// nodePattern and namePattern select the nodes and the files.
func (j *largeJob) localFiles(nodePattern, namePattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(j.dir, datafolder.Local, nodePattern, chunkdir.Name, namePattern)) // the patterns are valid
	return paths
}
