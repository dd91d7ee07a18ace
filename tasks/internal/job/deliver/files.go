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
	// At most maxUnsavedResults results wait for their files. One download has the files of as many
	// results, or of fewer if they reach maxDownloadBytes.
	maxUnsavedResults, maxDownloadBytes = 512, 64 << 20
	// maxUnsavedBytes is the size in bytes of the values of all these results, unless one has more.
	maxUnsavedBytes = 32 << 20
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
	s := &saver{
		farm: d.farm, dest: d.dest, credit: semaphore.NewWeighted(maxUnsavedBytes),
		unsaved: make(chan read.Result, maxUnsavedResults), sourceDone: make(chan struct{}),
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sourceEnded := make(chan error, 1)
	go func() {
		sourceEnded <- s.readAhead(ctx, source)
		close(s.unsaved)
		close(s.sourceDone)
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

// saver writes the files of results into a folder, while further results arrive. readAhead fills
// the channel unsaved, and run empties it in batches. Each batch is downloaded, written and flushed
// before the consumer gets its results.
type saver struct {
	farm    record.Farm
	dest    destination
	unsaved chan read.Result    // results whose files are not saved yet
	credit  *semaphore.Weighted // bytes that further results may take, of maxUnsavedBytes

	sourceDone   chan struct{} // closed after the last result
	nextDownload time.Time     // until then, a batch waits for further results

	conflicts     int
	firstConflict string // its path
}

// weight returns the credit that a result takes while it waits.
func weight(result *read.Result) int64 {
	return int64(min(len(result.Value)+len(result.Input)+len(result.Stderr), maxUnsavedBytes))
}

// readAhead reads all results of a source, as far ahead as there is credit.
func (s *saver) readAhead(ctx context.Context, source Source) error {
	for {
		result, err := source.Next(ctx)
		if result == nil {
			return err
		}
		if s.credit.Acquire(ctx, weight(result)) != nil {
			return conn.ContextError(ctx)
		}
		select {
		case s.unsaved <- *result:
		case <-ctx.Done():
			return conn.ContextError(ctx)
		}
	}
}

// run saves and yields all results. It returns false for more if the consumer wants no more.
func (s *saver) run(ctx context.Context, yield Yield) (more bool, err error) {
	for first := range s.unsaved {
		batch := s.nextBatch(first)
		saved, err := s.save(ctx, batch) // the results before an error still reach the consumer
		conflicts, flushErr := s.flush()
		if flushErr != nil {
			return true, flushErr
		}
		for i := range batch[:saved] {
			result := &batch[i]
			var files Files
			if result.Created != nil && result.State != record.Succeeded {
				files.FailedFolder = bundle.FailedFolder + "/" + originOf(result).Folder
			}
			if len(conflicts) > 0 {
				files.Conflicts = conflicts[originOf(result)]
			}
			if !yield(result, files) {
				return false, nil
			}
			s.credit.Release(weight(result))
		}
		if err != nil {
			return true, err
		}
	}
	return true, nil
}

// nextBatch returns the results whose files share a download with those of first. If the previous
// download left no result behind, nextBatch waits for further ones until saveInterval has passed
// since its start. It does not wait if first has failed or has no files.
func (s *saver) nextBatch(first read.Result) []read.Result {
	if wait := time.Until(s.nextDownload); wait > 0 && first.Created != nil && first.Error == nil {
		select {
		case <-time.After(wait):
		case <-s.sourceDone:
		}
	}
	batch := []read.Result{first}
	// A failure ends the batch, so a consumer that stops there gets no files of later inputs.
	last := first
	bytes := first.Created.GetSize()
	for last.Error == nil && len(s.unsaved) > 0 && len(batch) < maxUnsavedResults && bytes < maxDownloadBytes {
		last = <-s.unsaved
		batch = append(batch, last)
		bytes += last.Created.GetSize()
	}
	if len(s.unsaved) == 0 && len(batch) < maxUnsavedResults {
		s.nextDownload = time.Now().Add(saveInterval)
	}
	return batch
}

// save downloads and writes the files of some results. It returns the number of results before the
// first error.
func (s *saver) save(ctx context.Context, batch []read.Result) (int, error) {
	var manifests []*api.Manifest
	for _, result := range batch {
		for _, files := range result.Bundles() {
			manifests = append(manifests, files.Bundle)
		}
	}
	r := transfer.NewReader(ctx, s.farm.Conn.GetChunks, manifests...)
	defer r.Close()
	for i, result := range batch {
		for _, files := range result.Bundles() {
			origin := originOf(&result)
			switch err := s.saveNext(r, origin, files.Without); {
			case errors.Is(err, chunk.ErrMismatch):
				return i, fmt.Errorf("%w: farm no longer keeps the files of %s", conn.ErrNotFound, origin.Text)
			case err != nil:
				return i, fmt.Errorf("files of %s: %w", origin.Text, err)
			}
		}
	}
	return len(batch), nil
}

// saveNext writes the present bundle of r without some entries, and moves to the next one.
func (s *saver) saveNext(r *transfer.Reader, origin bundle.Origin, without [][]byte) error {
	defer r.Next()
	files, err := bundle.NewReader(r)
	if err != nil {
		return err
	}
	files.Omit(without)
	return s.dest.Write(origin, files)
}

// flush waits for the written files, counts them, and returns their conflicts.
func (s *saver) flush() (map[bundle.Origin][]Conflict, error) {
	done, err := s.dest.Flush()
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
func originOf(result *read.Result) bundle.Origin {
	origin := bundle.Origin{Task: result.Task, Job: result.Job, Failed: result.State != record.Succeeded}
	if result.Input == nil {
		origin.Text = "task " + result.Task
		origin.Folder = bundle.TaskPrefix + strings.ReplaceAll(result.Task, "/", "+")
		return origin
	}
	origin.Text = fmt.Sprintf("input %d (%.100s)", result.Position, result.Input)
	origin.Folder = fmt.Sprint(bundle.InputPrefix, result.Position)
	origin.Reused = result.Reused
	return origin
}
