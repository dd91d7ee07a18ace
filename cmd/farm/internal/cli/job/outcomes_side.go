package job

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/work"
	"farm/internal/base/text/present"
	"farm/internal/work/warning"
	"farm/tasks"
)

// sideEvents counts the events that accompany the results of a job, such as notices of workers,
// conflicts between created files, and failures of joined tasks, which are the tasks that a task of
// the job has submitted. None of these events ends the results early.
type sideEvents struct {
	toldDiscarded     bool     // the user has been told that files are discarded
	shownNotices      []string // the beginnings of the notices of workers that the user has read
	hasFiles          bool     // the farm keeps files of a result
	conflicts         int      // created files whose names are already taken
	userConflicts     int      // the part of conflicts in which the other file is the user's
	toldFailedFolders int      // folders with files of failed runs that a message has named
	firstSkipped      *uint64  // position of the first skipped input; can be nil
	failedJoined      int      // joined tasks that have failed or were cancelled
}

const (
	// maxNotices is the number of notices of workers that a job shows.
	maxNotices = 5
	// noticePrefixLen is the number of first characters by which notices are compared. The rest can
	// name a file or a worker, and so differs between repetitions of one notice.
	noticePrefixLen = 50
)

// tellNotice shows the first notice of the workers, and after it only the notices that begin with
// "warning: ". So a harmless first notice does not hide a warning.
func (r *resultFile) tellNotice(notice string) {
	if notice == "" {
		return
	}
	start := fmt.Sprintf("%.*s", noticePrefixLen, notice)
	matters := len(r.sideEvents.shownNotices) == 0 || strings.HasPrefix(notice, "warning: ")
	isNew := !slices.Contains(r.sideEvents.shownNotices, start)
	if matters && isNew && len(r.sideEvents.shownNotices) < maxNotices {
		r.io.Message("%s", present.Visible(notice))
		r.sideEvents.shownNotices = append(r.sideEvents.shownNotices, start)
	}
}

// reportSideEvents reports what accompanies an outcome: its standard error, notices and files. skip
// is true if the outcome is not the result of an input, so the caller must not write it. That is
// the outcome of a joined task, or one whose err only sums up the conflicts of files.
func (r *resultFile) reportSideEvents(outcome tasks.InputResult, err error) (skip bool) {
	if err != nil {
		return errors.Is(err, tasks.ErrFileConflict) // endError reports it
	}
	if r.display.stderr != nil && outcome.Stderr != "" {
		_ = r.stdoutBuffer.flush() // the next write returns the error
		r.display.stderr(outcome)
	}
	if outcome.Error != nil && r.sideEvents.firstSkipped == nil && errors.Is(outcome.Error, tasks.ErrSkipped) {
		r.sideEvents.firstSkipped = new(outcome.Position)
	}
	r.sideEvents.hasFiles = r.sideEvents.hasFiles || outcome.CreatedBytes > 0
	if outcome.Discarded != "" && !r.sideEvents.toldDiscarded && !r.wantsNoFiles {
		work.TellDiscarded(r.io, outcome.Task, outcome.Discarded)
		r.sideEvents.toldDiscarded = true
	}
	r.tellNotice(outcome.Notice)
	for _, conflict := range outcome.Conflicts {
		r.sideEvents.conflicts++
		if conflict.Existing {
			r.sideEvents.userConflicts++
		}
		switch {
		case r.sideEvents.conflicts > maxReportedInputs:
			continue // endError has the total
		case conflict.Existing:
			r.io.Message("%s has created %q, but your file of that name is different; the new one is %q", outcomeName(outcome), conflict.Name, filepath.Join(r.outDir, conflict.Path))
		default:
			r.io.Message("%s has created %q, but %s uses that name for something else; it is now %q",
				outcomeName(outcome), conflict.Name, cmp.Or(conflict.Holder, "farm"), filepath.Join(r.outDir, conflict.Path))
		}
	}
	if outcome.FailedFiles != "" && r.sideEvents.toldFailedFolders < maxReportedInputs {
		r.sideEvents.toldFailedFolders++
		r.io.Message("the files of the failed %s are in %q", outcomeName(outcome), filepath.Join(r.outDir, outcome.FailedFiles))
	}
	if outcome.Joined && outcome.Error != nil {
		r.sideEvents.failedJoined++
		if r.sideEvents.failedJoined <= maxReportedInputs {
			r.io.Message("task %s, which has joined the job, did not succeed: %s", outcome.Task, failureText(outcome.Error))
		}
	}
	return outcome.Joined
}

// outcomeName names an input or a joined task in a message.
func outcomeName(r tasks.InputResult) string {
	if r.Joined {
		return "task " + r.Task
	}
	return warning.InputName(r.Position)
}

// endError returns the error with which the command ends. The candidates are err (the error of the
// inputs, or nil), failed joined tasks, and conflicts of files. It returns the first that exists,
// and prints the others.
func (r *resultFile) endError(jobID string, err error) error {
	var all []error
	if err != nil {
		all = append(all, err)
	}
	if n := r.sideEvents.failedJoined; n > 0 {
		all = append(all, fmt.Errorf(`%d joined %s did not succeed: "farm job failures %s" lists the reasons, and "farm job retry %[3]s" runs them again`,
			n, present.Noun(n, "task"), jobID))
	}
	if n := r.sideEvents.conflicts; n > 0 {
		all = append(all, fmt.Errorf("%w: %s has %d %s; %s",
			tasks.ErrFileConflict, filepath.Join(r.outDir, tasks.ConflictFolder), n, present.Noun(n, "file"), r.conflictAdvice(jobID)))
	}
	if len(all) == 0 {
		return nil
	}
	for _, further := range all[1:] {
		r.io.Message("%v", further)
	}
	return all[0]
}
