package named

import (
	"context"
	"errors"

	"farm/internal/api"
)

// A job that is continued with --id keeps the results that it has. So their files must be as the
// runs have left them, except for the changes that the job's other runs have made. A changed output
// causes only a warning, because users move or compress finished outputs.

// maxTrackedPaths limits each table of paths in a Finder or a Visit.
const maxTrackedPaths = 1 << 18

// use is what the tasks of a job do with a path.
type use struct {
	shared  bool // several of them name it
	written bool // one has written it without reading it first
}

// RecordUses records which paths a task of the job names and has written, for Changed. The task
// need not have ended. Call it at most once for each task.
func (f *Finder) RecordUses(t *api.Task) {
	f.restoreValues(t.Named)
	left := t.GetLeft()
	for i, file := range t.Named {
		u, known := f.uses[file.Path]
		written := i < len(left.GetWritten()) && left.Written[i] && left.Unsteady != file.Path
		if known || len(f.uses) < maxTrackedPaths {
			f.uses[file.Path] = use{shared: known, written: u.written || written}
		}
	}
}

// Changed returns the paths of the files that have changed since a task of the job has succeeded.
// alone means that the job has no other task. The only error is the cause of ctx.
func (f *Finder) Changed(ctx context.Context, task *api.Task, alone bool) (paths []string, err error) {
	f.restoreValues(task.Named)
	left := task.GetLeft()
	lacksNames := len(task.Named) == 0 && len(f.common) > 0
	if lacksNames || len(left.GetStates()) != len(task.Named) || len(left.GetWritten()) != len(task.Named) {
		f.doubt("cannot tell whether the files of job %s have changed, because an earlier release has run some inputs", task.Job)
		return nil, nil
	}
	if task.Superseded {
		f.doubt("has run inputs of job %s again in a later job, which may have replaced outputs that the command line does not name", task.Job)
	}
	for i, file := range task.Named {
		if f.job.Visit.accepts(task.Job, file.Path) {
			continue
		}
		switch changed, err := f.contentChanged(ctx, file); {
		case err != nil:
			return nil, err
		case changed:
			paths = append(paths, file.Path)
			continue
		}
		state, err := view{}.state(ctx, file.Path, file.Scope, limitOf(file))
		if err != nil && !errors.Is(err, errTooLarge) {
			return nil, err
		}
		written := left.Written[i]
		// The worker calls a file unsteady if the run may have read it before it changed.
		isUnsteady := left.Unsteady == file.Path
		if isUnsteady && !file.Appended {
			f.doubt("takes the change of %.200q during task %s for its output", file.Path, task.Id)
		}
		isWrittenByOthers := !alone && (file.Appended || (written && file.Common))
		if state == left.States[i] || isWrittenByOthers {
			continue
		}
		// The file has changed. A changed output causes a doubt, and any other file is returned.
		isOutput := written && !file.Declared && !isUnsteady
		switch {
		case isOutput:
			f.doubtOutput(file.Path, task.Job)
		// The job has no other task that can have made the change.
		case alone:
			paths = append(paths, file.Path)
		case written && !file.Declared && (file.Scope == api.NamedFile_PATTERN || isFolder(file.Path)):
			f.doubtOutput(file.Path, task.Job)
		case f.uses[file.Path] == use{shared: true, written: true}:
			f.doubt("takes the change of %.200q for an output of job %s, in which several inputs name it", file.Path, task.Job)
		default:
			paths = append(paths, file.Path)
		}
	}
	return paths, nil
}

// contentChanged reports whether the files in a common folder or pattern have changed, and not
// through the job itself. A job without --here seldom writes outside its private folders, so each
// change counts for it.
func (f *Finder) contentChanged(ctx context.Context, file *api.NamedFile) (bool, error) {
	common := f.common[file.Path]
	// Finder.setState narrows a common name to the scope ENTRY when it puts the hash of the folder
	// or pattern into Content.
	if common == nil || !file.Common || file.Scope != api.NamedFile_ENTRY {
		return false, nil
	}
	if err := f.scanOnce(ctx, file.Path, common); err != nil || common.content == file.Content {
		return false, err
	}
	if !f.job.Here || common.declared || common.scope == api.NamedFile_PATTERN {
		return true, nil
	}
	// A job with --here can have written into the folder itself. Decide that once for all tasks.
	if common.isCompared {
		return false, nil
	}
	last := f.journal.last.Folders[file.Path]
	switch {
	case !f.journal.changedByOthers(file.Path) && !f.job.Visit.isTouched(file.Path, f.job.ID):
		f.doubtWriter(file.Path, f.job.ID)
	case last.End != 0 && last.Content == last.End: // the job has not written there
		return true, nil
	default:
		f.doubtOutput(file.Path, f.job.ID)
	}
	common.isCompared = true
	return false, nil
}

func (f *Finder) doubtOutput(path, job string) {
	f.doubt("does not restore the output %.200q, which has changed since job %s has written it", path, job)
}
