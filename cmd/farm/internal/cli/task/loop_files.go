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

// downloadInterval is the time between two downloads from a running loop.
const downloadInterval = 3 * time.Second

// loopFolder fills --out-dir while a loop runs, because the farm keeps only a limited amount of its
// files. Without that flag, it only tells the user about these files. watch starts the downloads in
// the background, and finish fetches the rest and reports what each namespace has received.
type loopFolder struct {
	io   *console.Streams
	conn *connect.Connection
	dir  string // empty without --out-dir
	flat bool   // the loop has one namespace, whose files need no folder of their own

	files  *tasks.LoopFiles // nil until openFiles
	stop   context.CancelFunc
	saving sync.WaitGroup
	// The round up to which the user has heard that files can be missing; 0 before a warning.
	warnedRound   int
	warnedOfError bool
}

// watch is called with each new state of the loop. The first call starts the downloads.
func (f *loopFolder) watch(ctx context.Context, loop *tasks.Loop) {
	if !loop.KeepFiles {
		return
	}
	switch {
	case f.dir == "" && f.warnedRound == 0:
		f.warnOfMissing(loop.ID, loop.FilesLostRound)
	case f.dir != "" && f.files == nil:
		f.openFiles(loop)
		ctx, f.stop = context.WithCancel(ctx)
		f.saving.Go(func() { f.saveRegularly(ctx, loop.ID) })
	}
}

func (f *loopFolder) openFiles(loop *tasks.Loop) {
	f.files = f.conn.LoopFiles(loop.ID, f.dir)
	f.files.Flat = f.flat
}

// saveRegularly downloads the new files at intervals, until ctx ends. It gives each kind of warning
// only once.
func (f *loopFolder) saveRegularly(ctx context.Context, id string) {
	for {
		err := f.files.Save(ctx)
		isLasting := errors.Is(err, tasks.ErrNotFound) || errors.Is(err, tasks.ErrFileConflict) // finish reports these
		if err != nil && !isLasting && ctx.Err() == nil && !f.warnedOfError {
			f.warnedOfError = true
			f.io.Message("warning: %v; the command tries again", err)
		}
		if f.warnedRound == 0 {
			f.warnOfMissing(id, f.files.MissingRound)
		}
		select {
		case <-time.After(downloadInterval):
		case <-ctx.Done():
			return
		}
	}
}

// warnOfMissing warns that files up to a round can be missing, unless the user already knows. The
// round 0 means that none are missing.
func (f *loopFolder) warnOfMissing(id string, round int) {
	if round > f.warnedRound {
		f.warnedRound = round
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
func (f *loopFolder) finish(ctx context.Context, loop *tasks.Loop, lastParts map[string]*tasks.Info) (err error) {
	f.endWatch()
	isInterrupted := ctx.Err() != nil
	switch {
	case f.dir == "" && loop.FileBytes > 0:
		f.warnOfMissing(loop.ID, loop.FilesLostRound)
		f.io.Message(`the farm keeps the created files; "farm task wait --out-dir FOLDER %s" writes them`, loop.ID)
		return nil
	case f.dir != "" && isInterrupted:
		f.io.Message("%s can lack the newest files; to write them: %s", f.dir, argv.Quote([]string{"farm", "task", "wait", "--out-dir", f.dir, loop.ID}))
		return nil //nolint:nilerr // the caller reports the interruption
	}
	if f.files == nil {
		f.openFiles(loop)
	}
	if f.dir != "" {
		bar := f.io.Progress(func() string { return "receiving files" + work.TransferText(f.conn.Transfers()) })
		err = f.files.Save(ctx)
		bar.End()
		f.warnOfMissing(loop.ID, f.files.MissingRound)
	}
	if err != nil {
		return work.AdviseOverwrite(err, f.dir, loop.ID)
	}
	return f.finishNamespaces(ctx, loop, lastParts)
}

// finishNamespaces reports the files of each namespace. Often one namespace writes the files for
// all, and the empty folders of the others then get no message.
func (f *loopFolder) finishNamespaces(ctx context.Context, loop *tasks.Loop, lastParts map[string]*tasks.Info) (err error) {
	hasFiles := func(ns string) bool {
		files, _ := f.files.Saved(ns)
		return files > 0
	}
	someHaveFiles := slices.ContainsFunc(loop.Namespaces, hasFiles)
	if f.dir != "" && !someHaveFiles && !loop.KeepFiles {
		f.io.Message("warning: there are no files for %s, because loop %s discards its files", f.dir, loop.ID)
		return nil
	}
	for _, ns := range loop.Namespaces {
		if someHaveFiles && !hasFiles(ns) && createdNothing(lastParts[ns]) {
			continue
		}
		err = errors.Join(err, f.finishNamespace(ctx, loop, ns, lastParts[ns]))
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
func (f *loopFolder) finishNamespace(ctx context.Context, loop *tasks.Loop, ns string, lastPart *tasks.Info) error {
	dir := ""
	if f.dir != "" {
		dir = f.files.Folder(ns)
	}
	files, bytes := f.files.Saved(ns)
	if files == 0 && lastPart != nil { // SaveFiles reports on the files of that part
		return work.SaveFiles(ctx, f.io, f.conn, lastPart, dir)
	}
	// Name the discarded files, unless a warning of the loop may have done so.
	if lastPart != nil && lastPart.Discarded != "" && len(loop.RoundWarnings) == 0 {
		work.TellDiscarded(f.io, lastPart.ID, lastPart.Discarded)
	}
	// Zero files are reported only if the loop has succeeded and has lost no files.
	isComplete := loop.State == tasks.Succeeded && loop.FilesLostRound == 0
	if dir != "" && (files > 0 || isComplete) {
		work.TellWritten(f.io, tasks.Transfers{SavedFiles: files, SavedBytes: bytes}, dir)
	}
	return nil
}
