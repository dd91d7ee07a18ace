package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/kinds"
	"farm/internal/work/warning/advice"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/workdir"
)

// A program or command runs in a private folder. This file prepares that folder, and afterwards
// collects the created files for the report. A task keeps its files on request (Work.KeepFiles),
// or by default within Assign.DefaultFileRoom. Otherwise the report only counts the lost files.

// TakeFolder returns a prepared folder. The caller must release it.
func (a *Attempt) TakeFolder(ctx context.Context, dir *workdir.Dir, contents workdir.Contents) (folder *workdir.Folder, err error) {
	err = dir.WithSpace(ctx, nil, func() error {
		f, err := dir.Take(contents.Shared, contents.Common...)
		if err != nil {
			return err
		}
		if err := a.prepare(ctx, f, contents); err != nil {
			f.Remove()
			return err
		}
		folder = f
		return nil
	})
	return folder, err
}

// MakeHome creates HOME and TMPDIR in a folder from TakeFolder, and returns the path of HOME.
func (a *Attempt) MakeHome(ctx context.Context, dir *workdir.Dir, f *workdir.Folder) (path string, err error) {
	err = dir.WithSpace(ctx, f, func() (err error) {
		path, err = f.MakeHome()
		return err
	})
	if err != nil {
		return "", a.CheckFolder(f, err)
	}
	return path, nil
}

// PrepareAgain prepares a folder from TakeFolder for another call.
func (a *Attempt) PrepareAgain(ctx context.Context, dir *workdir.Dir, f *workdir.Folder, contents workdir.Contents) error {
	return dir.WithSpace(ctx, f, func() error { return a.prepare(ctx, f, contents) })
}

func (a *Attempt) prepare(ctx context.Context, f *workdir.Folder, contents workdir.Contents) error {
	for name, path := range contents.Links {
		if _, err := os.Stat(path); err != nil {
			return Lasting(advice.Add(fmt.Errorf("the granted folder %q is missing: %w", name, err), "restore it, or start the worker without its --grant"))
		}
	}
	if err := f.Mark(); err != nil {
		return err
	}
	if err := f.Prepare(ctx, contents); err != nil {
		return a.CheckFolder(f, err)
	}
	return nil
}

// CheckFolder returns workdir.ErrVanished if something on the machine has removed files of the
// folder, because the outcome of the code then means nothing. Otherwise it returns err, which can
// be nil. It also keeps the error of a cancellation or a signal.
func (a *Attempt) CheckFolder(f *workdir.Folder, err error) error {
	if errors.Is(err, ErrSignalled) {
		return err
	}
	if e, ok := errors.AsType[TaskError](err); ok && e.Kind == outcome.Cancelled {
		return err
	}
	return cmp.Or(f.Verify(), err)
}

// Leftovers returns the choice of what becomes of the files and processes that the code leaves
// behind. The task's choice comes before its job's.
func (a *Attempt) Leftovers() api.Leftovers {
	return cmp.Or(a.Work.Leftovers, a.JobSpec.GetLeftovers())
}

// keepsByDefault reports whether the farm wants the created files although nobody has asked for
// them.
func (a *Attempt) keepsByDefault() bool {
	return !a.Work.KeepFiles && a.Assign.DefaultFileRoom > 0 && a.Leftovers() == api.Leftovers_LEFTOVERS_KEEP
}

func (a *Attempt) isBatch() bool { return len(a.Work.Inputs) > 1 && !a.Work.IsMessage }

// DiscardsFiles reports whether the report cannot have the created files. The report of a batch has
// them only on request, because files belong to one input.
func (a *Attempt) DiscardsFiles() bool {
	return !a.Work.KeepFiles && (!a.keepsByDefault() || a.isBatch())
}

// CountLost counts the created files of an attempt that discards them. It returns a failure for a
// batch that must not lose them. The farm then divides the batch, and each of its inputs keeps its
// files.
func (a *Attempt) CountLost(ctx context.Context, f *workdir.Folder) *outcome.Failure {
	before := a.Lost.Count
	f.Count(ctx, &a.Lost)
	if a.Lost.Count == before || !a.keepsByDefault() || !a.Work.Divisible {
		return nil
	}
	return &outcome.Failure{Kind: outcome.Limit, Message: "a batch of inputs cannot keep created files", Advice: "add --keep-files or --keep-files=false"}
}

// collectOptions returns the options for the files of the attempt.
func (a *Attempt) collectOptions() workdir.CollectOptions {
	options := workdir.CollectOptions{
		Large:        true,
		Ended:        a.Assign.Kind == string(kinds.Command), // the process of a program outlasts its call
		Named:        a.Assign.Step != nil,
		SkipsSpecial: true,
		WithHome:     true,
	}
	switch {
	case a.JobSpec.GetPassFiles():
		options.Passing = workdir.PassAll
	case len(a.Assign.Feeds) > 0 && a.Assign.Feeds[0].Passable:
		options.Passing = workdir.PassFolders
	}
	if a.keepsByDefault() {
		options.Room = a.Assign.DefaultFileRoom
	}
	return options
}

// Collect adds the files that the code has created to a report from Seal. After an error, the
// caller must call ReportError.
func (a *Attempt) Collect(ctx context.Context, dir *workdir.Dir, f *workdir.Folder, report *attempts.Report) error {
	if a.Work.KeepFiles {
		if err := f.CheckSpace(); err != nil { // much code ignores the errors of its writes
			return err
		}
	}
	options := a.collectOptions()
	options.Parked = a.IsDirectMessage()
	if options.Parked && report.Release != nil { // the next direct messages may wait for this memory
		report.Release()
		report.Release = nil
		a.Reserved = 0
	}
	err := dir.WithSpace(ctx, f, func() error { return f.Collect(ctx, report, options) })
	if err != nil {
		return a.CheckFolder(f, a.adviseOnDefault(err))
	}
	if a.keepsByDefault() {
		if report.Files == nil { // most work creates nothing, and must not pay for the default
			return nil
		}
		err = f.CheckSpace()
	}
	err = a.CheckFolder(f, err)
	if err != nil && report.Release != nil {
		report.Release()
		a.Reserved = 0
	}
	return err
}

// adviseOnDefault tells a user who has not asked for the files how to do without them.
func (a *Attempt) adviseOnDefault(err error) error {
	taskErr, isTaskErr := errors.AsType[*workdir.TaskError](err)
	if !isTaskErr || !a.keepsByDefault() {
		return err
	}
	failure := outcome.FailureOf(outcome.Limit, taskErr, taskErr.Permanent)
	failure.Advice = kinds.DefaultFilesAdvice
	return TaskError{failure}
}

// CollectFailed is Collect for a report with a failure. It does nothing unless that failure ends a
// task which keeps such files. The failure matters more than its files, so trouble with them only
// adds a sentence to it.
func (a *Attempt) CollectFailed(ctx context.Context, dir *workdir.Dir, f *workdir.Folder, report *attempts.Report) {
	// Last means that the task has no further retry.
	final := report.Ending == api.Ending_PERMANENT || (report.Ending == api.Ending_FAILURE && a.Assign.Last)
	if !final || !a.Work.KeepFailedFiles {
		return
	}
	err := dir.WithSpace(ctx, f, func() error { return f.Collect(ctx, report, a.collectOptions()) })
	if e := report.Outcome.GetError(); err != nil && e != nil {
		e.Message += "\n    the files of this run are lost: " + text.Clip(text.Valid(err.Error()), outcome.MaxCause)
	}
}
