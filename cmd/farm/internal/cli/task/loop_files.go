package task

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/command/argv"
	"farm/tasks"
)

// filesPause is the time between two downloads from a running loop.
const filesPause = 3 * time.Second

// loopFolder fills --out-dir while a loop runs, because the farm keeps only a limited amount of its
// files. Without that flag, it only tells the user about these files.
type loopFolder struct {
	io   *console.Streams
	conn *connect.Connection
	dir  string // can be empty
	flat bool   // the loop has one namespace, whose files need no folder of their own

	files  *tasks.LoopFiles // nil until begin
	stop   context.CancelFunc
	saving sync.WaitGroup
	// The round up to which the user has heard that files can be missing; 0 before a warning.
	toldMissing int
	toldError   bool
}

// watch is called with each new state of the loop. The first call starts the downloads.
func (f *loopFolder) watch(ctx context.Context, l *tasks.Loop) {
	switch {
	case !l.KeepFiles: // the loop discards its files
	case f.dir == "" && f.toldMissing == 0:
		f.tellMissing(l.ID, l.FilesLostRound)
	case f.dir != "" && f.files == nil:
		f.begin(l)
		ctx, f.stop = context.WithCancel(ctx)
		f.saving.Go(func() { f.saveRegularly(ctx, l.ID) })
	}
}

func (f *loopFolder) begin(l *tasks.Loop) {
	f.files = f.conn.LoopFiles(l.ID, f.dir)
	f.files.Flat = f.flat
}

func (f *loopFolder) saveRegularly(ctx context.Context, id string) {
	for {
		err := f.files.Save(ctx)
		mayPass := err != nil && !errors.Is(err, tasks.ErrNotFound) && !errors.Is(err, tasks.ErrFileConflict) // finish reports these
		if mayPass && ctx.Err() == nil && !f.toldError {
			f.toldError = true
			f.io.Message("warning: %v; the command tries again", err)
		}
		if f.toldMissing == 0 {
			f.tellMissing(id, f.files.MissingRound)
		}
		select {
		case <-time.After(filesPause):
		case <-ctx.Done():
			return
		}
	}
}

func (f *loopFolder) tellMissing(id string, round int) {
	if round > f.toldMissing {
		f.toldMissing = round
		f.io.Message("%s", view.MissingFiles(id, round))
	}
}

// endWatch ends the downloads of watch.
func (f *loopFolder) endWatch() {
	if f.stop != nil {
		f.stop()
		f.saving.Wait()
	}
}

// finish writes the remaining files. lastParts has the successful parts of the last round by their
// namespace.
func (f *loopFolder) finish(ctx context.Context, l *tasks.Loop, lastParts map[string]*tasks.Info) (err error) {
	f.endWatch()
	isInterrupted := ctx.Err() != nil
	switch {
	case f.dir == "" && l.FileBytes > 0:
		f.tellMissing(l.ID, l.FilesLostRound)
		f.io.Message(`the farm keeps the created files; "farm task wait --out-dir FOLDER %s" writes them`, l.ID)
		return nil
	case f.dir != "" && isInterrupted:
		f.io.Message("%s can lack the newest files; to write them: %s", f.dir, argv.Quote([]string{"farm", "task", "wait", "--out-dir", f.dir, l.ID}))
		return nil //nolint:nilerr // the caller reports the interruption
	}
	if f.files == nil {
		f.begin(l)
	}
	if f.dir != "" {
		bar := f.io.Progress(func() string { return "receiving files" + work.TransferText(f.conn.Transfers()) })
		err = f.files.Save(ctx)
		bar.End()
		f.tellMissing(l.ID, f.files.MissingRound)
	}
	if err != nil {
		return work.AdviseOverwrite(err, f.dir, l.ID)
	}
	// Often one namespace writes the files for all. Then the empty folders deserve no message.
	hasFiles := func(ns string) bool {
		files, _ := f.files.Saved(ns)
		return files > 0
	}
	someHaveFiles := slices.ContainsFunc(l.Namespaces, hasFiles)
	if f.dir != "" && !someHaveFiles && !l.KeepFiles {
		f.io.Message("warning: there are no files for %s, because loop %s discards its files", f.dir, l.ID)
		return nil
	}
	for _, ns := range l.Namespaces {
		if someHaveFiles && !hasFiles(ns) && createdNothing(lastParts[ns]) {
			continue
		}
		err = errors.Join(err, f.finishNamespace(ctx, l, ns, lastParts[ns]))
	}
	return err
}

// createdNothing reports whether a part has neither kept nor discarded files. The part can be nil.
func createdNothing(part *tasks.Info) bool {
	if part == nil {
		return true
	}
	return part.CreatedBytes == 0 && part.Discarded == "" && !part.FilesGone
}

// finishNamespace reports the files that the folder of a namespace has received. The part can be
// nil.
func (f *loopFolder) finishNamespace(ctx context.Context, l *tasks.Loop, ns string, lastPart *tasks.Info) error {
	dir := ""
	if f.dir != "" {
		dir = f.files.Folder(ns)
	}
	files, bytes := f.files.Saved(ns)
	if files == 0 && lastPart != nil {
		return work.SaveFiles(ctx, f.io, f.conn, lastPart, dir)
	}
	// No warning of the loop has named these files.
	if lastPart != nil && lastPart.Discarded != "" && len(l.RoundWarnings) == 0 {
		work.TellDiscarded(f.io, lastPart.ID, lastPart.Discarded)
	}
	hasCreatedNone := l.State == tasks.Succeeded && l.FilesLostRound == 0
	if dir != "" && (files > 0 || hasCreatedNone) {
		work.TellWritten(f.io, tasks.Transfers{SavedFiles: files, SavedBytes: bytes}, dir)
	}
	return nil
}
