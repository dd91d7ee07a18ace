package tasks

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/semaphore"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/tasks/internal/conn"
)

// Limits of the results whose files are on their way into a folder.
const (
	// At most savedResults results wait for their files. One download has the files of as many results, or of
	// fewer if they reach savedBytes.
	savedResults, savedBytes = 512, 64 << 20
	// waitingValues is the size in bytes of the values of all these results, unless one has more.
	waitingValues = 32 << 20
)

// SaveFiles waits until a task with KeepFiles has ended, and writes the files that it has created into a folder.
// Each file appears as a whole, and replaces an existing one. If the task failed or was cancelled, the error
// is a *TaskError.
func (c *Client) SaveFiles(ctx context.Context, id, dir string) error {
	i, err := c.Wait(ctx, id)
	if err != nil {
		return err
	}
	keeps := i.created != nil
	if !keeps {
		in, err := c.TaskInput(ctx, id)
		if err != nil {
			return err
		}
		keeps = in.KeepFiles
	}
	if dir == "" {
		return fmt.Errorf("files of task %s: %w: the name of the folder is empty", id, ErrInvalid)
	}
	err = c.deliver(ctx, ResultOptions{OutDir: dir}, keeps, func(InputResult, error) bool { return true }, func(_ context.Context, yield func(inputEnd) bool) error {
		yield(inputEnd{InputResult{Task: id}, i.created})
		return nil
	})
	if err != nil {
		return fmt.Errorf("files of task %s: %w", id, err)
	}
	return nil
}

// A resultSource yields the ends of inputs, until yield returns false.
type resultSource func(ctx context.Context, yield func(inputEnd) bool) error

// deliver passes the results of source to yield, each after its files if o names a folder. keeps is true if the
// tasks keep files. deliver returns no error after yield has returned false.
func (c *Client) deliver(ctx context.Context, o ResultOptions, keeps bool, yield func(InputResult, error) bool, source resultSource) error {
	switch {
	case o.OutDir == "":
		return source(ctx, func(x inputEnd) bool { return yield(x.InputResult, nil) })
	case !keeps:
		return fmt.Errorf("%w: there are no files for %s, because the work does not keep them: start it with --out-dir or KeepFiles", ErrInvalid, o.OutDir)
	}
	dir, err := bundle.OpenOutDir(o.OutDir)
	if err != nil {
		return err
	}
	s := &saver{c: c, dir: dir, ends: make(chan inputEnd, savedResults), room: semaphore.NewWeighted(waitingValues)}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sourceEnded := make(chan error, 1)
	go func() {
		sourceEnded <- source(ctx, func(x inputEnd) bool { return s.offer(ctx, x) })
		close(s.ends)
	}()
	more, err := s.run(ctx, yield)
	interrupted := ctx.Err() != nil
	if interrupted && err == nil { // the source takes a refused offer for the consumer's wish
		err = conn.ContextError(ctx)
	}
	cancel()
	if sourceErr := <-sourceEnded; err == nil {
		err = sourceErr
	}
	if closeErr := dir.Close(); err == nil {
		err = closeErr
	}
	if !more {
		return nil
	}
	return err
}

// saver writes the files of results into a folder, while further results arrive.
type saver struct {
	c    *Client
	dir  *bundle.OutDir
	ends chan inputEnd
	room *semaphore.Weighted // for the values of results
}

func (x *inputEnd) weight() int64 { return int64(min(len(x.Value)+len(x.Input), waitingValues)) }

// offer reports whether the saver has taken a result.
func (s *saver) offer(ctx context.Context, x inputEnd) bool {
	if s.room.Acquire(ctx, x.weight()) != nil {
		return false
	}
	select {
	case s.ends <- x:
		return true
	case <-ctx.Done():
		return false
	}
}

// run saves and yields all results. It returns false for more if the consumer wants no more.
func (s *saver) run(ctx context.Context, yield func(InputResult, error) bool) (more bool, err error) {
	for first := range s.ends {
		batch := []inputEnd{first}
		// A failure ends the batch, so a consumer that stops there gets no files of later inputs.
		for x, bytes := first, first.created.GetSize(); x.Error == nil && len(s.ends) > 0 && len(batch) < savedResults && bytes < savedBytes; {
			x = <-s.ends
			batch, bytes = append(batch, x), bytes+x.created.GetSize()
		}
		n, err := s.save(ctx, batch)
		if flushErr := s.dir.Flush(); flushErr != nil {
			return true, flushErr
		}
		for _, x := range batch[:n] {
			if !yield(x.InputResult, nil) {
				return false, nil
			}
			s.room.Release(x.weight())
		}
		if err != nil {
			return true, err
		}
	}
	return true, nil
}

// save downloads and writes the files of some results. It returns the number of results before the first error.
func (s *saver) save(ctx context.Context, batch []inputEnd) (int, error) {
	var manifests []*api.Manifest
	for _, x := range batch {
		if x.created != nil {
			manifests = append(manifests, x.created)
		}
	}
	r := transfer.NewReader(ctx, s.c.getChunks, manifests...)
	defer r.Close()
	for n, x := range batch {
		if x.created == nil {
			continue
		}
		name := "task " + x.Task
		if x.Input != nil {
			name = fmt.Sprintf("input %d (%.100s)", x.Position, x.Input)
		}
		switch err := s.saveNext(r, name); {
		case errors.Is(err, bundle.ErrClash):
			return n, fmt.Errorf("%w: %w", ErrConflict, err)
		case errors.Is(err, chunk.ErrMismatch):
			return n, fmt.Errorf("%w: farm no longer keeps the files of %s", ErrNotFound, name)
		case err != nil:
			return n, fmt.Errorf("files of %s: %w", name, err)
		}
	}
	return len(batch), nil
}

// saveNext writes the present bundle of r, and moves to the next one.
func (s *saver) saveNext(r *transfer.Reader, name string) error {
	defer r.Next()
	files, err := bundle.NewReader(r)
	if err != nil {
		return err
	}
	if err := s.dir.Write(name, files); err != nil {
		return err
	}
	s.c.transfers.change(func(now *Transfers) {
		for _, e := range files.Entries {
			if e.Kind != bundle.Folder {
				now.SavedFiles, now.SavedBytes = now.SavedFiles+1, now.SavedBytes+e.Size
			}
		}
	})
	return nil
}
