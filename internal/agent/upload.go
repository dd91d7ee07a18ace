package agent

import (
	"context"
	"errors"
	"io"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// uploaders has one element for each goroutine that uploads: the lane (queue) that it serves. The
// cluster limits the unused chunks of a worker, so two large uploads could fill this limit and then
// wait for each other. One large upload fits beside the small ones.
var uploaders = []attempts.Lane{attempts.Small, attempts.Small, attempts.Large}

// errUnwanted ends an upload whose reports the leader does not expect any more.
var errUnwanted = errors.New("the reports are not needed")

// signalUploads wakes runUploads if chunks must be uploaded. The caller must hold the lock.
func (a *Agent) signalUploads() {
	for lane := range attempts.Lanes {
		if a.tracker.HasUploads(lane) {
			signal(a.uploadSignals[lane])
		}
	}
}

// runUploads makes the uploads of a lane until ctx ends. Small ones that have waited share their
// requests.
func (a *Agent) runUploads(ctx context.Context, lane attempts.Lane) {
	for ctx.Err() == nil {
		a.mu.Lock()
		group := a.tracker.TakeUploads(lane)
		a.signalUploads() // the rest is for another goroutine
		a.mu.Unlock()
		if len(group) > 0 {
			a.uploadInTurn(ctx, lane, func() { a.upload(ctx, group) })
			continue
		}
		select {
		case <-ctx.Done():
		case <-a.uploadSignals[lane]:
		}
	}
}

// uploadInTurn calls upload. A large upload first waits for its turn, because the files of
// checkpoints use that lane too, from other goroutines. It is skipped if ctx ends during that wait.
func (a *Agent) uploadInTurn(ctx context.Context, lane attempts.Lane, upload func()) {
	if lane == attempts.Large {
		select {
		case a.largeUpload <- struct{}{}:
			defer func() { <-a.largeUpload }()
		case <-ctx.Done():
			return
		}
	}
	upload()
}

// upload uploads what the reports of some attempts refer to, and then sends them.
func (a *Agent) upload(ctx context.Context, group []*attempts.Attempt) {
	uploader := transfer.NewUploader(ctx, func(ctx context.Context, chunks []chunk.Chunk) error {
		return a.putWithRetries(ctx, group, attempts.Reported, chunks)
	})
	manifests, errs := make([]*api.Manifest, len(group)), make([]error, len(group))
	for i, attempt := range group {
		a.mu.Lock()
		content := attempt.Upload()
		// A small bundle can travel in the report. A draining agent uploads it instead, because a
		// drain waits longer for uploads than for reports.
		fitsInReport := attempt.CanCarry(a.maxBundleBytes) && !a.tracker.Draining
		a.mu.Unlock()
		errs[i] = uploader.AddChunks(content.Chunks...)
		if errs[i] != nil {
			continue
		}
		switch {
		case fitsInReport:
			manifests[i], errs[i] = a.embedBundle(attempt, content.Files)
		case content.Files != nil:
			manifests[i], errs[i] = uploader.Add(wholeFile{content.Files})
		}
	}
	if uploader.Flush() != nil {
		return // the agent has stopped, or no report is needed
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, attempt := range group {
		if errs[i] == nil {
			a.tracker.Uploaded(attempt, manifests[i])
		} else if attempt.State == attempts.Reported {
			a.cfg.Log.Warn("cannot read the files that a task has created; it will run again", "task", attempt.Task, "error", errs[i])
			a.tracker.Return(attempt)
		}
	}
	a.signalDrain()
}

// embedBundle puts a bundle of one chunk into the report of its attempt, and returns its manifest.
// That saves two requests and a log entry.
func (a *Agent) embedBundle(attempt *attempts.Attempt, files *io.SectionReader) (*api.Manifest, error) {
	bundle := make([]byte, files.Size())
	if n, err := files.ReadAt(bundle, 0); n < len(bundle) {
		return nil, err
	}
	manifest, _ := chunk.Split(bundle)
	a.mu.Lock()
	defer a.mu.Unlock()
	attempt.Carry(bundle)
	return transfer.EncodeManifest(&manifest), nil
}

// putWithRetries uploads chunks for a group of attempts, and repeats failed transfers as long as
// one of the attempts is in the given state. It fails only if ctx ends, or with errUnwanted.
func (a *Agent) putWithRetries(ctx context.Context, group []*attempts.Attempt, state attempts.Phase, chunks []chunk.Chunk) error {
	for delay := TransferDelayMin; ; {
		a.mu.Lock()
		wanted := slices.IndexFunc(group, func(attempt *attempts.Attempt) bool { return attempt.State == state })
		a.mu.Unlock()
		if wanted < 0 {
			return errUnwanted
		}
		err := a.cfg.Chunks.Put(ctx, a.cfg.ID, chunks)
		if err == nil {
			return nil
		}
		a.cfg.Log.Warn("cannot upload the large values of a task; retrying", "task", group[wanted].Task, "error", err, "retry_in", delay)
		a.uploadFailed(group)
		if !WaitAndDouble(ctx, &delay) {
			return ctx.Err()
		}
	}
}

// uploadFailed gives up the reports of the cancelled tasks in a group.
func (a *Agent) uploadFailed(group []*attempts.Attempt) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, attempt := range group {
		a.tracker.UploadFailed(attempt)
	}
	a.Dispatch()
}

// readBytes is the size of the reads from a bundle. Each one can open a file.
const readBytes = 256 << 10

// wholeFile writes a section from its start, as often as necessary.
type wholeFile struct{ section *io.SectionReader }

// WriteTo implements io.WriterTo. It fails if the file has become shorter.
func (f wholeFile) WriteTo(w io.Writer) (int64, error) {
	size := f.section.Size()
	buffer := make([]byte, min(size+1, readBytes)) // CopyBuffer panics on an empty buffer
	n, err := io.CopyBuffer(w, io.NewSectionReader(f.section, 0, size), buffer)
	if err == nil && n < size {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
