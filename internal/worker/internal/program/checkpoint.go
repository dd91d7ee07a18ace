package program

import (
	"context"
	"fmt"
	"sync"

	"farm/internal/agent/attempts"
	"farm/internal/worker/internal/workdir"
)

// A checkpoint has the data that a call saves, and the files that the call has written so far. A
// later attempt that loads the checkpoint gets these files back into its folder.

// checkpointFiles is what an exchange knows about the files of its checkpoints. The goroutine of
// its subprocess.Relay owns it until the relay has stopped.
type checkpointFiles struct {
	mu         sync.Mutex      // held while the folder is read, restored or cleaned
	current    map[uint32]bool // inputs whose folder is at least as new as their checkpoint
	restoreErr error           // why the files of a loaded checkpoint are missing; the process was killed for it
}

func (f *checkpointFiles) setCurrent(input uint32) {
	if f.current == nil {
		f.current = map[uint32]bool{}
	}
	f.current[input] = true
}

// SaveCheckpoint implements subprocess.CheckpointStore. It adds the files that the call has
// written.
func (c *exchange) SaveCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32, data []byte) error {
	written, err := c.collectForCheckpoint(ctx)
	if err != nil {
		return err
	}
	if written.Release != nil {
		defer written.Release()
	}
	if written.Files == nil {
		err = c.Agent.SaveCheckpoint(ctx, a, input, data)
	} else {
		err = c.Agent.SaveCheckpointFiles(ctx, a, input, data, written.Files)
	}
	if err == nil {
		c.files.setCurrent(input)
	}
	return err
}

// collectForCheckpoint returns a report that has only the files for a checkpoint.
func (c *exchange) collectForCheckpoint(ctx context.Context) (written attempts.Report, err error) {
	c.files.mu.Lock()
	defer c.files.mu.Unlock()
	if err := c.folder.CheckSpace(); err != nil { // much code ignores the errors of its writes
		return written, err
	}
	if err := c.folder.Collect(ctx, &written, workdir.CollectOptions{}); err != nil {
		return written, fmt.Errorf("the checkpoint includes the files in the private folder, unlike those in TMPDIR: %w", err)
	}
	return written, nil
}

// LoadCheckpoint implements subprocess.CheckpointStore. It restores the files of the checkpoint,
// unless the folder has them already.
func (c *exchange) LoadCheckpoint(ctx context.Context, a *attempts.Attempt, input uint32) ([]byte, error) {
	data, files, err := c.Agent.LoadCheckpointFiles(ctx, a, input)
	if err != nil || files == nil || c.files.current[input] {
		return data, err
	}
	c.files.mu.Lock()
	defer c.files.mu.Unlock()
	if err := c.folder.Restore(ctx, files); err != nil {
		// The program must neither go on with a part of its files, nor be blamed for the worker's
		// disk.
		if ctx.Err() == nil {
			c.files.restoreErr = fmt.Errorf("restore the files of the checkpoint: %w", err)
			c.child.Kill()
		}
		return nil, err
	}
	c.files.setCurrent(input)
	return data, nil
}
