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

// parallelRemovals is the number of tasks with typos that a step removes at the same time.
const parallelRemovals = 256

// stepOutput shows the results of a step. On a terminal, consecutive namespaces with the same error
// get one message. In a pipe or file, each failed namespace has its own lines, because scripts read
// them.
type stepOutput struct {
	*actions
	conn     *connect.Connection
	src      work.Source
	options  *stepOptions
	call     string // Task.Call of the step
	labelled bool   // each line begins with its namespace
	alone    bool   // the step has one namespace, so the command ends with its error

	// lastParts is nil in a plain step. In a loop, it receives the facts about the files of
	// successful parts.
	lastParts map[string]*tasks.Info
	// withoutFiles has the successful parts of a plain step that have left nothing for --out-dir.
	withoutFiles []*tasks.Info

	typos       errgroup.Group // removes the tasks whose cells have not compiled
	failed      []error
	hasConflict bool     // the conflict of the step's ID was shown
	lastShown   string   // identifies the newest error that was shown
	repeated    []string // further namespaces with that error
}

// add shows the result of a namespace.
func (s *stepOutput) add(ctx context.Context, ns string, info *tasks.Info, err error) {
	switch {
	case info == nil: // no task exists, and err says why
	case ctx.Err() != nil && info.State == tasks.Cancelled: // the report of the step names the namespace
		err = context.Cause(ctx)
	case s.options.detach:
		err = s.showSubmitted(&tasks.Submitted{ID: info.ID, Existing: info.State}, s.call, s.options.json)
	default:
		err = s.showTask(ctx, ns, info)
	}
	if err == nil {
		return
	}
	s.failed = append(s.failed, err)
	_, endsCommand := errors.AsType[*tasks.ReplayError](err)
	if s.alone || endsCommand || ctx.Err() != nil || errors.Is(err, cmdline.ErrSilent) {
		return
	}
	if info == nil && view.IsIDConflict(err) {
		if s.hasConflict { // the outcome of the step lists the other namespaces
			return
		}
		s.hasConflict = true
	}
	reason := err
	// Compare errors without the task ID, which the wrapper adds.
	if inner := errors.Unwrap(err); info == nil && inner != nil {
		reason = inner
	}
	if !s.repeats(ns, reason.Error()) {
		s.io.Message("%s: %v", ns, err)
	}
}

// showTask shows a finished task, and writes its files.
func (s *stepOutput) showTask(ctx context.Context, ns string, info *tasks.Info) error {
	o, prefix, outDir := s.options, "", s.folderOf(ns)
	if s.labelled {
		prefix = ns + ": "
	}
	if !o.json {
		console.Prefixed(s.io.Out, prefix, info.Stdout)
		console.Prefixed(s.io.Err, prefix, info.Stderr)
	}
	failure, failed := errors.AsType[*tasks.TaskError](info.Err())
	if failed && o.verb == "exec" && o.rounds == 0 { // a loop needs its failed tasks
		s.typos.Go(func() error {
			assist.RemoveTypo(ctx, s.io, s.conn.Client, info.ID, failure)
			return nil
		})
	}
	var err error
	if failed && !o.json && s.repeats(ns, fmt.Sprint(failure, failure.Stack)) {
		err = fmt.Errorf("%w (%w)", cmdline.ErrSilent, failure)
	} else {
		err = work.ShowOutcome(s.io, s.src, info, o.json, prefix)
	}
	if err != nil {
		work.SaveFailedFiles(ctx, s.io, s.conn, info, outDir)
		return err
	}
	if s.lastParts != nil {
		s.lastParts[ns] = &tasks.Info{ID: info.ID, CreatedBytes: info.CreatedBytes, Discarded: info.Discarded, FilesGone: info.FilesGone}
		return nil
	}
	if outDir != "" && createdNothing(info) { // a message can still create files here
		s.withoutFiles = append(s.withoutFiles, &tasks.Info{ID: info.ID, Namespace: ns})
		return nil
	}
	return work.SaveFiles(ctx, s.io, s.conn, info, outDir)
}

// repeats reports whether a namespace has the error that was shown last, and then records it for
// showRepeated. If it reports false, the caller must show the error.
func (s *stepOutput) repeats(ns, text string) bool {
	if s.io.ErrTerm && text == s.lastShown {
		s.repeated = append(s.repeated, ns)
		return true
	}
	s.showRepeated()
	s.lastShown = text
	return false
}

func (s *stepOutput) showRepeated() {
	if len(s.repeated) > 0 {
		s.io.Message("the same error in %s", group.Selection(s.repeated))
		s.repeated = nil
	}
}

func (s *stepOutput) end() {
	_ = s.typos.Wait() // its functions return no errors
	s.showRepeated()
}

func hasOutput(info *tasks.Info) bool {
	return info.Value != nil || info.Missing != "" || info.Stdout != "" || info.Stderr != ""
}
