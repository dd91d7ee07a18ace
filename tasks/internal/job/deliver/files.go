package deliver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/read"
	"farm/tasks/internal/job/record"
)

// Limits of the results whose files are on their way into a folder.
const (
	// At most savedResults results wait for their files. One download has the files of as many
	// results, or of fewer if they reach savedBytes.
	savedResults, savedBytes = 512, 64 << 20
	// waitingValues is the size in bytes of the values of all these results, unless one has more.
	waitingValues = 32 << 20
	// saveInterval is the time between two downloads while results keep arriving. The files of one
	// download share their request and their wait for the disk.
	saveInterval = 50 * time.Millisecond
)

// destination receives the bundles of inputs. bundle.OutDir and bundle.Stream implement it.
type destination interface {
	Write(bundle.Origin, *bundle.Reader) error
	Flush() (bundle.Delivery, error)
	Close() error
}

// runWithFiles passes the results of a source to yield, each after its files. Another goroutine
// reads ahead.
func (d *Delivery) runWithFiles(ctx context.Context, source Source, yield Yield) (more bool, err error) {
	s := &saver{farm: d.farm, dir: d.dir, ends: make(chan read.Result, savedResults), credit: semaphore.NewWeighted(waitingValues), complete: make(chan struct{})}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sourceEnded := make(chan error, 1)
	go func() {
		sourceEnded <- s.takeAll(ctx, source)
		close(s.ends)
		close(s.complete)
	}()
	more, err = s.run(ctx, yield)
	if ctx.Err() != nil && err == nil {
		err = conn.ContextError(ctx)
	}
	cancel()
	err = cmp.Or(err, <-sourceEnded, d.Close())
	if err == nil && s.conflicts > 0 {
		err = fmt.Errorf("%w: %s has %d of them, such as %q", ErrFileConflict, bundle.ConflictFolder, s.conflicts, s.firstConflict)
	}
	return more, err
}

// saver writes the files of results into a folder, while further results arrive.
type saver struct {
	farm   record.Farm
	dir    destination
	ends   chan read.Result    // results whose files are not saved yet
	credit *semaphore.Weighted // bytes that further results may take, of waitingValues

	complete     chan struct{} // closed after the last result
	nextDownload time.Time

	conflicts     int
	firstConflict string // its path
}

// weight returns the credit that a result takes while it waits.
func weight(x *read.Result) int64 {
	return int64(min(len(x.Value)+len(x.Input)+len(x.Stderr), waitingValues))
}

// takeAll reads all results of a source, as far ahead as there is credit.
func (s *saver) takeAll(ctx context.Context, source Source) error {
	for {
		x, err := source.Next(ctx)
		if x == nil {
			return err
		}
		if s.credit.Acquire(ctx, weight(x)) != nil {
			return conn.ContextError(ctx)
		}
		select {
		case s.ends <- *x:
		case <-ctx.Done():
			return conn.ContextError(ctx)
		}
	}
}

// run saves and yields all results. It returns false for more if the consumer wants no more.
func (s *saver) run(ctx context.Context, yield Yield) (more bool, err error) {
	for first := range s.ends {
		batch := s.gather(first)
		n, err := s.save(ctx, batch)
		conflicts, flushErr := s.flush()
		if flushErr != nil {
			return true, flushErr
		}
		for i := range batch[:n] {
			x := &batch[i]
			var files Files
			if x.Created != nil && x.State != record.Succeeded {
				files.FailedFolder = bundle.FailedFolder + "/" + originOf(x).Folder
			}
			if len(conflicts) > 0 {
				files.Conflicts = conflicts[originOf(x)]
			}
			if !yield(x, files) {
				return false, nil
			}
			s.credit.Release(weight(x))
		}
		if err != nil {
			return true, err
		}
	}
	return true, nil
}

// gather returns the results whose files share a download with those of first. If the previous
// download left no result behind, gather waits for further ones until saveInterval has passed since
// its start.
func (s *saver) gather(first read.Result) []read.Result {
	if wait := time.Until(s.nextDownload); wait > 0 && first.Created != nil && first.Error == nil {
		select {
		case <-time.After(wait):
		case <-s.complete:
		}
	}
	batch := []read.Result{first}
	// A failure ends the batch, so a consumer that stops there gets no files of later inputs.
	for x, bytes := first, first.Created.GetSize(); x.Error == nil && len(s.ends) > 0 && len(batch) < savedResults && bytes < savedBytes; {
		x = <-s.ends
		batch, bytes = append(batch, x), bytes+x.Created.GetSize()
	}
	if len(s.ends) == 0 && len(batch) < savedResults {
		s.nextDownload = time.Now().Add(saveInterval)
	}
	return batch
}

// save downloads and writes the files of some results. It returns the number of results before the
// first error.
func (s *saver) save(ctx context.Context, batch []read.Result) (int, error) {
	var manifests []*api.Manifest
	for _, x := range batch {
		if x.Created != nil {
			manifests = append(manifests, x.Created)
		}
	}
	r := transfer.NewReader(ctx, s.farm.Conn.GetChunks, manifests...)
	defer r.Close()
	for n, x := range batch {
		if x.Created == nil {
			continue
		}
		origin := originOf(&x)
		switch err := s.saveNext(r, origin); {
		case errors.Is(err, chunk.ErrMismatch):
			return n, fmt.Errorf("%w: farm no longer keeps the files of %s", conn.ErrNotFound, origin.Text)
		case err != nil:
			return n, fmt.Errorf("files of %s: %w", origin.Text, err)
		}
	}
	return len(batch), nil
}

// saveNext writes the present bundle of r, and moves to the next one.
func (s *saver) saveNext(r *transfer.Reader, o bundle.Origin) error {
	defer r.Next()
	files, err := bundle.NewReader(r)
	if err != nil {
		return err
	}
	return s.dir.Write(o, files)
}

// flush waits for the written files, counts them, and returns their conflicts.
func (s *saver) flush() (map[bundle.Origin][]Conflict, error) {
	done, err := s.dir.Flush()
	s.farm.Payload.CountSaved(done.Files, done.Bytes)
	conflicts := map[bundle.Origin][]Conflict{}
	for _, c := range done.Conflicts {
		conflicts[c.Origin] = append(conflicts[c.Origin], Conflict{Name: c.Name, Path: c.Path(), Holder: c.Holder, Existing: c.Existing})
		s.conflicts++
		s.firstConflict = cmp.Or(s.firstConflict, c.Path())
	}
	return conflicts, err
}

// originOf describes the input that has created a result's files, or the task if the result has no
// input. The folder of a task has "+" for each "/" in its ID; no ID contains "+".
func originOf(x *read.Result) bundle.Origin {
	o := bundle.Origin{Task: x.Task, Job: x.Job, Failed: x.State != record.Succeeded}
	if x.Input == nil {
		o.Text, o.Folder = "task "+x.Task, bundle.TaskPrefix+strings.ReplaceAll(x.Task, "/", "+")
		return o
	}
	o.Text, o.Folder, o.Reused = fmt.Sprintf("input %d (%.100s)", x.Position, x.Input), fmt.Sprint(bundle.InputPrefix, x.Position), x.Reused
	return o
}
