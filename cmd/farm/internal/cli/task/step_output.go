package task

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/work/group"
	"farm/tasks"
)

// parallelRemovals is the number of tasks that a step removes at the same time, if their cells have
// not compiled.
const parallelRemovals = 256

// stepOutput shows the results of a step. On a terminal, consecutive namespaces with the same error
// get one message. In a pipe or file, each failed namespace has its own lines, because scripts read
// them.
type stepOutput struct {
	*actions
	conn            *connect.Connection
	src             work.Source
	options         *stepOptions
	call            string // Task.Call of the step
	labelled        bool   // each line begins with its namespace
	hasOneNamespace bool   // the step has one namespace, so the command ends with its error

	// lastParts is nil in a plain step. In a loop, it has the successful parts of the last round by
	// namespace, with only the fields about their files.
	lastParts map[string]*tasks.Info
	// withoutFiles has the successful parts of a plain step that have left nothing for --out-dir.
	withoutFiles []*tasks.Info

	typoRemovals  errgroup.Group // removes the tasks whose cells have not compiled
	failed        []error        // one for each namespace that has failed
	conflictShown bool           // the conflict of the step's ID was shown
	lastError     string         // identifies the newest error that was shown
	repeated      []string       // further namespaces with that error
}

// add shows the result of a namespace, and records its failure. info is nil if the namespace has
// got no task, and err then says why.
func (s *stepOutput) add(ctx context.Context, ns string, info *tasks.Info, err error) {
	if info != nil {
		err = s.showPart(ctx, ns, info)
	}
	if err == nil {
		return
	}
	s.failed = append(s.failed, err)
	// Print no error that the command reports at its end, or that has been shown (ErrSilent).
	_, endsCommand := errors.AsType[*tasks.ReplayError](err)
	if s.hasOneNamespace || endsCommand || ctx.Err() != nil || errors.Is(err, cmdline.ErrSilent) {
		return
	}
	if info == nil && view.IsIDConflict(err) {
		if s.conflictShown { // the outcome of the step lists the other namespaces
			return
		}
		s.conflictShown = true
	}
	reason := err
	// Compare errors without the task ID, which the wrapper adds.
	if inner := errors.Unwrap(err); info == nil && inner != nil {
		reason = inner
	}
	if !s.recordIfRepeated(ns, reason.Error()) {
		s.io.Message("%s: %v", ns, err)
	}
}

// showPart shows the task of a namespace, and returns its failure.
func (s *stepOutput) showPart(ctx context.Context, ns string, info *tasks.Info) error {
	switch {
	case ctx.Err() != nil && info.State == tasks.Cancelled: // the report of the step names the namespace
		return context.Cause(ctx)
	case s.options.detach:
		return s.showSubmitted(&tasks.Submitted{ID: info.ID, Existing: info.State}, s.call, s.options.json)
	}
	return s.showTask(ctx, ns, info)
}

// showTask shows a finished task, and writes its files.
func (s *stepOutput) showTask(ctx context.Context, ns string, info *tasks.Info) error {
	o := s.options
	outDir := s.folderOf(ns)
	prefix := ""
	if s.labelled {
		prefix = ns + ": "
	}
	if !o.json {
		console.Prefixed(s.io.Out, prefix, info.Stdout)
		console.Prefixed(s.io.Err, prefix, info.Stderr)
	}
	failure, failed := errors.AsType[*tasks.TaskError](info.Err())
	// Remove a cell that has not compiled, so that no later retry runs it. A loop needs its failed
	// tasks, so they stay.
	if failed && o.verb == "exec" && o.rounds == 0 {
		s.typoRemovals.Go(func() error {
			assist.RemoveTypo(ctx, s.io, s.conn.Client, info.ID, failure)
			return nil
		})
	}
	var err error
	if failed && !o.json && s.recordIfRepeated(ns, fmt.Sprint(failure, failure.Stack)) {
		err = fmt.Errorf("%w (%w)", cmdline.ErrSilent, failure)
	} else {
		err = work.ShowOutcome(s.io, s.src, info, o.json, prefix)
	}
	if err != nil {
		work.SaveFailedFiles(ctx, s.io, s.conn, info, outDir)
		return err
	}
	if s.lastParts != nil { // in a loop, loopFolder writes the files
		s.lastParts[ns] = &tasks.Info{ID: info.ID, CreatedBytes: info.CreatedBytes, Discarded: info.Discarded, FilesGone: info.FilesGone}
		return nil
	}
	// SaveFiles would report the empty folder now, but the messages of the step can still create
	// files for it. So leave the part to reportEmptyFolders.
	if outDir != "" && createdNothing(info) {
		s.withoutFiles = append(s.withoutFiles, &tasks.Info{ID: info.ID, Namespace: ns})
		return nil
	}
	return work.SaveFiles(ctx, s.io, s.conn, info, outDir)
}

// recordIfRepeated reports whether a namespace has the error that was shown last, and then records
// it for showRepeated. If it reports false, the caller must show the error.
func (s *stepOutput) recordIfRepeated(ns, text string) bool {
	if s.io.ErrTerm && text == s.lastError {
		s.repeated = append(s.repeated, ns)
		return true
	}
	s.showRepeated()
	s.lastError = text
	return false
}

func (s *stepOutput) showRepeated() {
	if len(s.repeated) > 0 {
		s.io.Message("the same error in %s", group.Selection(s.repeated))
		s.repeated = nil
	}
}

// end waits for the removals, and names the namespaces whose error was held back.
func (s *stepOutput) end() {
	_ = s.typoRemovals.Wait() // its functions return no errors
	s.showRepeated()
}

func hasOutput(info *tasks.Info) bool {
	return info.Value != nil || info.Missing != "" || info.Stdout != "" || info.Stderr != ""
}
