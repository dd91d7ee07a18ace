package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/tasks"
)

// This file has the jobs with large files that the faults of chunks.go and localchunks.go run, and
// the checks of their outputs and chunks.

const (
	largeInputs     = 2       // of a job
	largeInputBytes = 2 << 20 // an even number, because the command swaps pairs of bytes
	keptLargeJobs   = 3       // finished jobs that stay in the farm, and are checked after each fault
)

// largeJob is a job whose command turns each large input file into a large output file.
type largeJob struct {
	id      string
	dir     string
	inputs  []string
	outputs map[string][]byte // expected content by name
}

// withLargeFiles wraps a fault. Before the fault, the farm gets a job with large files if it has
// none. Afterwards, the outputs of all such jobs must be intact, and all nodes must have their
// chunks.
func withLargeFiles(inject faultFunc) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		if len(h.largeJobs) == 0 {
			if err := h.runLargeJob(ctx, r, nil); err != nil {
				return "", err
			}
		}
		evidence, err := inject(ctx, h, r)
		if err != nil {
			return "", err
		}
		if err := h.cluster.awaitHealthy(ctx); err != nil {
			return "", h.reportUnhealthy(ctx, "after "+evidence, err)
		}
		for _, j := range h.largeJobs {
			if err := h.checkLargeJob(ctx, j); err != nil {
				return "", err
			}
		}
		for len(h.largeJobs) > keptLargeJobs {
			if err := h.removeLargeJob(ctx); err != nil {
				return "", err
			}
		}
		_, err = h.awaitCopies(ctx)
		return evidence, err
	}
}

// newLargeJob writes the inputs of a job.
func (h *harness) newLargeJob(r *rand.Rand) (*largeJob, error) {
	id := fmt.Sprintf("large-%d", h.lastNumber.Add(1))
	j := &largeJob{id: id, dir: filepath.Join(h.dir, id), outputs: map[string][]byte{}}
	if err := os.Mkdir(j.dir, 0o700); err != nil {
		return nil, err
	}
	for n := range largeInputs {
		name, b := inputName(n), make([]byte, largeInputBytes)
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		path := filepath.Join(j.dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, b, 0o600)); err != nil {
			return nil, err
		}
		for pair := range slices.Chunk(b, 2) { // the expected output, as "dd conv=swab" makes it
			slices.Reverse(pair)
		}
		j.inputs = append(j.inputs, name)
		j.outputs[name+".out"] = b
	}
	return j, nil
}

// runLargeJob runs a new job to its end. meanwhile, if not nil, runs at the same time.
func (h *harness) runLargeJob(ctx context.Context, r *rand.Rand, meanwhile func() error) error {
	j, err := h.newLargeJob(r)
	if err != nil {
		return err
	}
	running, cancel := context.WithTimeout(ctx, 2*healthTimeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- j.run(running, h.client()) }()
	if meanwhile != nil {
		if err := meanwhile(); err != nil {
			return err
		}
	}
	if err := <-result; err != nil {
		if ctx.Err() == nil {
			h.violate(promiseLive, "job %s with large files: %v", j.id, err)
		}
		return err
	}
	h.largeJobs = append(h.largeJobs, j)
	return os.RemoveAll(j.dir)
}

func (j *largeJob) run(ctx context.Context, client *tasks.Client) error {
	spec := tasks.Map{ID: j.id, Command: []string{"dd", "if={}", "of={}.out", "bs=65536", "conv=swab"},
		InputFiles: tasks.InputIsPath, InputDir: j.dir, KeepFiles: true}
	if _, err := client.Map(spec, tasks.Values(j.inputs)).Submit(ctx); err != nil {
		return err
	}
	job, err := client.JobHandle(j.id).Wait(ctx)
	if err == nil && job.State != "succeeded" {
		return fmt.Errorf("it has not succeeded: %+v", job)
	}
	return err
}

// removeLargeJob removes the oldest job.
func (h *harness) removeLargeJob(ctx context.Context) error {
	j := h.largeJobs[0]
	h.largeJobs = h.largeJobs[1:]
	return h.client().RemoveJob(ctx, j.id)
}

// checkLargeJob downloads the outputs of a job, and compares them.
func (h *harness) checkLargeJob(ctx context.Context, j *largeJob) error {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	for _, err := range h.client().JobResultsWith(limited, j.id, tasks.ResultOptions{OutDir: j.dir}) {
		if err != nil {
			if ctx.Err() == nil {
				h.violate(promiseDurable, "the files of job %s cannot be read: %v", j.id, err)
			}
			return err
		}
	}
	h.compareOutputs(j, j.dir)
	return os.RemoveAll(j.dir)
}

func (h *harness) compareOutputs(j *largeJob, dir string) {
	for name, want := range j.outputs {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, want) {
			h.violate(promiseFiles, "the file %s of job %s has other bytes in %s (%v)", name, j.id, dir, err)
		}
	}
}

// chunksOf returns the chunks for which a node has files.
func chunksOf(n *node) map[chunk.Hash]bool {
	found := map[chunk.Hash]bool{}
	_ = chunkdir.In(n.dir).List(func(hashes []chunk.Hash) error { // after an error, the caller misses chunks
		for _, hash := range hashes {
			found[hash] = true
		}
		return nil
	})
	return found
}

// awaitCopies waits until all nodes have intact files of the same chunks, and returns those in
// ascending order.
func (h *harness) awaitCopies(ctx context.Context) ([]chunk.Hash, error) {
	var chunks map[chunk.Hash]bool
	var problem error
	err := h.waitUntil(ctx, "all nodes have the same intact chunks", func() bool {
		chunks, problem = commonChunks(h.cluster.members())
		return problem == nil
	})
	if err != nil && ctx.Err() == nil {
		h.violate(promiseIntact, "the nodes do not repair their chunks: %v", problem)
	}
	return slices.SortedFunc(maps.Keys(chunks), func(a, b chunk.Hash) int { return bytes.Compare(a[:], b[:]) }), err
}

// commonChunks returns the chunks of the nodes, or an error unless all nodes have intact files of
// the same chunks.
func commonChunks(nodes []*node) (map[chunk.Hash]bool, error) {
	chunks := chunksOf(nodes[0])
	if len(chunks) == 0 {
		return nil, fmt.Errorf("%s has no chunks", nodes[0].id)
	}
	for _, n := range nodes[1:] {
		if others := chunksOf(n); !maps.Equal(chunks, others) {
			return nil, fmt.Errorf("the %d chunks of %s differ from the %d of %s", len(others), n.id, len(chunks), nodes[0].id)
		}
	}
	for _, n := range nodes {
		for hash := range chunks {
			if _, err := chunkdir.In(n.dir).Read(hash); err != nil {
				return nil, err
			}
		}
	}
	return chunks, nil
}
