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
func (g *Agent) signalUploads() {
	for lane := range attempts.Lanes {
		if g.tracker.HasUploads(lane) {
			signal(g.uploadSignals[lane])
		}
	}
}

// runUploads makes the uploads of a lane until ctx ends. Small ones that have waited share their
// requests.
func (g *Agent) runUploads(ctx context.Context, lane attempts.Lane) {
	for ctx.Err() == nil {
		g.mu.Lock()
		group := g.tracker.TakeUploads(lane)
		g.signalUploads() // the rest is for another goroutine
		g.mu.Unlock()
		if len(group) > 0 {
			g.inLane(ctx, lane, func() { g.upload(ctx, group) })
			continue
		}
		select {
		case <-ctx.Done():
		case <-g.uploadSignals[lane]:
		}
	}
}

// inLane calls upload unless ctx ends first. Large uploads take turns.
func (g *Agent) inLane(ctx context.Context, lane attempts.Lane, upload func()) {
	if lane == attempts.Large {
		select {
		case g.largeUpload <- struct{}{}:
			defer func() { <-g.largeUpload }()
		case <-ctx.Done():
			return
		}
	}
	upload()
}

// upload uploads what the reports of some attempts refer to, and then sends them.
func (g *Agent) upload(ctx context.Context, group []*attempts.Attempt) {
	u := transfer.NewUploader(ctx, func(ctx context.Context, chunks []chunk.Chunk) error {
		return g.putPatiently(ctx, group, attempts.Reported, chunks)
	})
	files, errs := make([]*api.Manifest, len(group)), make([]error, len(group))
	for i, a := range group {
		g.mu.Lock()
		up := a.Upload()
		// A small bundle can travel in the report. A draining agent uploads it instead, because a
		// drain waits longer for uploads than for reports.
		carried := a.CanCarry(g.maxBundle) && !g.tracker.Draining
		g.mu.Unlock()
		errs[i] = u.AddChunks(up.Chunks...)
		switch {
		case errs[i] != nil: // handled below
		case carried:
			files[i], errs[i] = g.carry(a, up.Files)
		case up.Files != nil:
			files[i], errs[i] = u.Add(wholeFile{up.Files})
		}
	}
	if u.Flush() != nil {
		return // the agent has stopped, or no report is needed
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, a := range group {
		if errs[i] == nil {
			g.tracker.Uploaded(a, files[i])
		} else if a.State == attempts.Reported {
			g.cfg.Log.Warn("cannot read the files that a task has created; it will run again", "task", a.Task, "error", errs[i])
			g.tracker.Return(a)
		}
	}
	g.signalDrain()
}

// carry puts a bundle of one chunk into the report of its attempt, and returns its manifest. That
// saves two requests and a log entry.
func (g *Agent) carry(a *attempts.Attempt, files *io.SectionReader) (*api.Manifest, error) {
	bundle := make([]byte, files.Size())
	if n, err := files.ReadAt(bundle, 0); n < len(bundle) {
		return nil, err
	}
	m, _ := chunk.Split(bundle)
	g.mu.Lock()
	defer g.mu.Unlock()
	a.Carry(bundle)
	return transfer.EncodeManifest(&m), nil
}

// putPatiently uploads chunks for a group of attempts, and repeats failed transfers as long as one
// of the attempts is in the given state. It fails only if ctx ends, or with errUnwanted.
func (g *Agent) putPatiently(ctx context.Context, group []*attempts.Attempt, state attempts.Phase, chunks []chunk.Chunk) error {
	for delay := TransferDelayMin; ; {
		g.mu.Lock()
		wanted := slices.IndexFunc(group, func(a *attempts.Attempt) bool { return a.State == state })
		g.mu.Unlock()
		if wanted < 0 {
			return errUnwanted
		}
		err := g.cfg.Chunks.Put(ctx, g.cfg.ID, chunks)
		if err == nil {
			return nil
		}
		g.cfg.Log.Warn("cannot upload the large values of a task; retrying", "task", group[wanted].Task, "error", err, "retry_in", delay)
		g.uploadFailed(group)
		if !WaitAndDouble(ctx, &delay) {
			return ctx.Err()
		}
	}
}

// uploadFailed gives up the reports of the cancelled tasks in a group.
func (g *Agent) uploadFailed(group []*attempts.Attempt) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range group {
		g.tracker.UploadFailed(a)
	}
	g.Dispatch()
}

// readBytes is the size of the reads from a bundle. Each one can open a file.
const readBytes = 256 << 10

// wholeFile writes a section from its start, as often as necessary.
type wholeFile struct{ section *io.SectionReader }

// WriteTo implements io.WriterTo. It fails if the file has become shorter.
func (f wholeFile) WriteTo(w io.Writer) (int64, error) {
	size := f.section.Size()
	n, err := io.CopyBuffer(w, io.NewSectionReader(f.section, 0, size), make([]byte, min(size+1, readBytes)))
	if err == nil && n < size {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
