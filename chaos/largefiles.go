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

const (
	largeInputs     = 2       // of a job
	largeInputBytes = 2 << 20 // an even number, because the command swaps pairs of bytes
	keptLargeJobs   = 3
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
func withLargeFiles(inject func(context.Context, *run, *rand.Rand) (string, error)) func(context.Context, *run, *rand.Rand) (string, error) {
	return func(ctx context.Context, x *run, r *rand.Rand) (string, error) {
		if len(x.largeJobs) == 0 {
			if err := x.runLargeJob(ctx, r, nil); err != nil {
				return "", err
			}
		}
		evidence, err := inject(ctx, x, r)
		if err != nil {
			return "", err
		}
		if err := x.cluster.awaitHealthy(ctx); err != nil {
			return "", x.reportUnhealthy(ctx, "after "+evidence, err)
		}
		for _, j := range x.largeJobs {
			if err := x.checkLargeJob(ctx, j); err != nil {
				return "", err
			}
		}
		for len(x.largeJobs) > keptLargeJobs {
			if err := x.removeLargeJob(ctx); err != nil {
				return "", err
			}
		}
		_, err = x.awaitCopies(ctx)
		return evidence, err
	}
}

// newLargeJob writes the inputs of a job.
func (x *run) newLargeJob(r *rand.Rand) (*largeJob, error) {
	id := fmt.Sprintf("large-%d", x.lastNumber.Add(1))
	j := &largeJob{id: id, dir: filepath.Join(x.dir, id), outputs: map[string][]byte{}}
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
		j.inputs, j.outputs[name+".out"] = append(j.inputs, name), b
	}
	return j, nil
}

// runLargeJob runs a new job to its end. meanwhile, if not nil, runs at the same time.
func (x *run) runLargeJob(ctx context.Context, r *rand.Rand, meanwhile func() error) error {
	j, err := x.newLargeJob(r)
	if err != nil {
		return err
	}
	running, cancel := context.WithTimeout(ctx, 2*healthLimit)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- j.run(running, x.load.clients[0]) }()
	if meanwhile != nil {
		if err := meanwhile(); err != nil {
			return err
		}
	}
	if err := <-result; err != nil {
		if ctx.Err() == nil {
			x.violate(promiseLive, "job %s with large files: %v", j.id, err)
		}
		return err
	}
	x.largeJobs = append(x.largeJobs, j)
	return os.RemoveAll(j.dir)
}

func (j *largeJob) run(ctx context.Context, cl *tasks.Client) error {
	spec := tasks.Map{ID: j.id, Command: []string{"dd", "if={}", "of={}.out", "bs=65536", "conv=swab"},
		InputFiles: tasks.InputIsPath, InputDir: j.dir, KeepFiles: true}
	if _, err := cl.Map(spec, tasks.Values(j.inputs)).Submit(ctx); err != nil {
		return err
	}
	job, err := cl.JobHandle(j.id).Wait(ctx)
	if err == nil && job.State != "succeeded" {
		return fmt.Errorf("it has not succeeded: %+v", job)
	}
	return err
}

// removeLargeJob removes the oldest job.
func (x *run) removeLargeJob(ctx context.Context) error {
	j := x.largeJobs[0]
	x.largeJobs = x.largeJobs[1:]
	return x.load.clients[0].RemoveJob(ctx, j.id)
}

// checkLargeJob downloads the outputs of a job, and compares them.
func (x *run) checkLargeJob(ctx context.Context, j *largeJob) error {
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	for _, err := range x.load.clients[0].JobResultsWith(limited, j.id, tasks.ResultOptions{OutDir: j.dir}) {
		if err != nil && ctx.Err() == nil {
			x.violate(promiseDurable, "the files of job %s cannot be read: %v", j.id, err)
		}
		if err != nil {
			return err
		}
	}
	x.compareOutputs(j, j.dir)
	return os.RemoveAll(j.dir)
}

func (x *run) compareOutputs(j *largeJob, dir string) {
	for name, want := range j.outputs {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, want) {
			x.violate(promiseFiles, "the file %s of job %s has other bytes in %s (%v)", name, j.id, dir, err)
		}
	}
}

// chunksOf returns the chunks for which a node has files.
func chunksOf(n *node) map[chunk.Hash]bool {
	found := map[chunk.Hash]bool{}
	_ = chunkdir.In(n.dir).List(func(hashes []chunk.Hash) error { // after an error, the caller misses chunks
		for _, h := range hashes {
			found[h] = true
		}
		return nil
	})
	return found
}

// awaitCopies waits until all nodes have intact files of the same chunks, and returns those in
// ascending order.
func (x *run) awaitCopies(ctx context.Context) ([]chunk.Hash, error) {
	var chunks map[chunk.Hash]bool
	var problem error
	err := x.waitUntil(ctx, "all nodes have the same intact chunks", func() bool {
		chunks, problem = commonChunks(x.cluster.members())
		return problem == nil
	})
	if err != nil && ctx.Err() == nil {
		x.violate(promiseIntact, "the nodes do not repair their chunks: %v", problem)
	}
	return slices.SortedFunc(maps.Keys(chunks), func(a, b chunk.Hash) int { return bytes.Compare(a[:], b[:]) }), err
}

// commonChunks returns an error unless the nodes have intact files of the same chunks.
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
		for h := range chunks {
			if _, err := chunkdir.In(n.dir).Read(h); err != nil {
				return nil, err
			}
		}
	}
	return chunks, nil
}
