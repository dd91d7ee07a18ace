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

// The methods of this file use the folder of an attempt.

// TakeFolder returns a prepared folder. The caller must release it.
func (r *Attempt) TakeFolder(ctx context.Context, dir *workdir.Dir, c workdir.Contents) (folder *workdir.Folder, err error) {
	err = dir.WithSpace(ctx, nil, func() error {
		f, err := dir.Take(c.Shared, c.Common...)
		if err != nil {
			return err
		}
		if err := r.prepare(ctx, f, c); err != nil {
			f.Remove()
			return err
		}
		folder = f
		return nil
	})
	return folder, err
}

// MakeHome creates HOME and TMPDIR in a folder from TakeFolder, and returns the path of HOME.
func (r *Attempt) MakeHome(ctx context.Context, dir *workdir.Dir, f *workdir.Folder) (path string, err error) {
	err = dir.WithSpace(ctx, f, func() (err error) {
		path, err = f.MakeHome()
		return err
	})
	if err != nil {
		return "", r.CheckFolder(f, err)
	}
	return path, nil
}

// PrepareAgain prepares a folder from TakeFolder for another call.
func (r *Attempt) PrepareAgain(ctx context.Context, dir *workdir.Dir, f *workdir.Folder, c workdir.Contents) error {
	return dir.WithSpace(ctx, f, func() error { return r.prepare(ctx, f, c) })
}

func (r *Attempt) prepare(ctx context.Context, f *workdir.Folder, c workdir.Contents) error {
	for name, path := range c.Links {
		if _, err := os.Stat(path); err != nil {
			return Lasting(advice.Add(fmt.Errorf("the granted folder %q is missing: %w", name, err), "restore it, or start the worker without its --grant"))
		}
	}
	if err := f.Mark(); err != nil {
		return err
	}
	if err := f.Prepare(ctx, c); err != nil {
		return r.CheckFolder(f, err)
	}
	return nil
}

// CheckFolder returns workdir.ErrVanished if something on the machine has removed files of the
// folder, because the outcome of the code then means nothing. Otherwise it returns err, which can
// be nil. It also keeps the error of a cancellation or a signal.
func (r *Attempt) CheckFolder(f *workdir.Folder, err error) error {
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
func (r *Attempt) Leftovers() api.Leftovers {
	return cmp.Or(r.Work.Leftovers, r.JobSpec.GetLeftovers())
}

// keepsByDefault reports whether the farm wants the created files although nobody has asked for
// them.
func (r *Attempt) keepsByDefault() bool {
	return !r.Work.KeepFiles && r.Assign.DefaultFileRoom > 0 && r.Leftovers() == api.Leftovers_LEFTOVERS_KEEP
}

func (r *Attempt) isBatch() bool { return len(r.Work.Inputs) > 1 && !r.Work.IsMessage }

// DiscardsFiles reports whether the report cannot have the created files. The report of a batch has
// them only on request, because files belong to one input.
func (r *Attempt) DiscardsFiles() bool {
	return !r.Work.KeepFiles && (!r.keepsByDefault() || r.isBatch())
}

// CountLost counts the created files of an attempt that discards them. It returns a failure for a
// batch that must not lose them. The farm then divides the batch, and each of its inputs keeps its
// files.
func (r *Attempt) CountLost(ctx context.Context, f *workdir.Folder) *outcome.Failure {
	before := r.Lost.Count
	f.Count(ctx, &r.Lost)
	if r.Lost.Count == before || !r.keepsByDefault() || !r.Work.Divisible {
		return nil
	}
	return &outcome.Failure{Kind: outcome.Limit, Message: "a batch of inputs cannot keep created files", Advice: "add --keep-files or --keep-files=false"}
}

// collection returns the options for the files of the attempt. The process of a program outlasts
// its call.
func (r *Attempt) collection() workdir.Collection {
	how := workdir.Collection{Large: true, Ended: r.Assign.Kind == string(kinds.Command), Named: r.Assign.Step != nil, SkipsSpecial: true}
	if r.keepsByDefault() {
		how.Room = r.Assign.DefaultFileRoom
	}
	return how
}

// Collect adds the files that the code has created to a report from Seal. After an error, the
// caller must call ReportError.
func (r *Attempt) Collect(ctx context.Context, dir *workdir.Dir, f *workdir.Folder, report *attempts.Report) error {
	if r.Work.KeepFiles {
		if err := f.CheckSpace(); err != nil { // much code ignores the errors of its writes
			return err
		}
	}
	how := r.collection()
	how.Parked = r.IsDirectMessage()
	if how.Parked && report.Release != nil { // the next direct messages may wait for this memory
		report.Release()
		report.Release, r.Reserved = nil, 0
	}
	err := dir.WithSpace(ctx, f, func() error { return f.Collect(ctx, report, how) })
	if err != nil {
		return r.CheckFolder(f, r.adviseOnDefault(err))
	}
	if r.keepsByDefault() {
		if report.Files == nil { // most work creates nothing, and must not pay for the default
			return nil
		}
		err = f.CheckSpace()
	}
	err = r.CheckFolder(f, err)
	if err != nil && report.Release != nil {
		report.Release()
		r.Reserved = 0
	}
	return err
}

// adviseOnDefault tells a user who has not asked for the files how to do without them.
func (r *Attempt) adviseOnDefault(err error) error {
	e, isRefusal := errors.AsType[*workdir.TaskError](err)
	if !isRefusal || !r.keepsByDefault() {
		return err
	}
	f := outcome.FailureOf(outcome.Limit, e, e.Permanent)
	f.Advice = kinds.DefaultFilesAdvice
	return TaskError{f}
}

// CollectFailed is Collect for a report with a failure. It does nothing unless that failure ends a
// task which keeps such files. The failure matters more than its files, so trouble with them only
// adds a sentence to it.
func (r *Attempt) CollectFailed(ctx context.Context, dir *workdir.Dir, f *workdir.Folder, report *attempts.Report) {
	// Last means that the task has no further retry.
	final := report.Ending == api.Ending_PERMANENT || report.Ending == api.Ending_FAILURE && r.Assign.Last
	if !final || !r.Work.KeepFailedFiles {
		return
	}
	err := dir.WithSpace(ctx, f, func() error { return f.Collect(ctx, report, r.collection()) })
	if e := report.Outcome.GetError(); err != nil && e != nil {
		e.Message += "\n    the files of this run are lost: " + text.Clip(text.Valid(err.Error()), outcome.MaxCause)
	}
}
