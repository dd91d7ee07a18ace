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

// sideOutcomes counts the events that accompany the results of a job, such as notices of workers,
// conflicts between created files, and failures of joined tasks. None of them ends the results
// early.
type sideOutcomes struct {
	discarded    bool     // the user has been told that files are discarded
	noticed      []string // the beginnings of the notices of workers that the user has read
	hasFiles     bool     // the farm keeps files of a result
	conflicts    int      // created files whose names are already taken
	existing     int      // the part of conflicts in which the other file is the user's
	failedFiles  int      // folders with files of failed runs that a message has named
	firstSkipped *uint64  // position of the first skipped input; can be nil
	failedJoined int      // joined tasks that have failed or were cancelled
}

const (
	// maxNotices is the number of notices of workers that a job shows.
	maxNotices = 5
	// noticeStart is the number of first characters by which notices are compared. The rest can
	// name a file or a worker, and so differs between repetitions of one notice.
	noticeStart = 50
)

// tellNotice shows the first notice of the workers, and after it only the notices that begin with
// "warning: ". So a harmless first notice does not hide a warning.
func (r *resultFile) tellNotice(notice string) {
	if notice == "" {
		return
	}
	start := fmt.Sprintf("%.*s", noticeStart, notice)
	matters := len(r.sideEvents.noticed) == 0 || strings.HasPrefix(notice, "warning: ")
	isNew := !slices.Contains(r.sideEvents.noticed, start)
	if matters && isNew && len(r.sideEvents.noticed) < maxNotices {
		r.io.Message("%s", present.Visible(notice))
		r.sideEvents.noticed = append(r.sideEvents.noticed, start)
	}
}

// reportSideEvents reports what accompanies an outcome: its standard error, notices and files. done
// is true if the caller must skip the outcome, because it is not the result of an input.
func (r *resultFile) reportSideEvents(o tasks.InputResult, err error) (done bool) {
	if err != nil {
		return errors.Is(err, tasks.ErrFileConflict) // endError reports it
	}
	if r.display.stderr != nil && o.Stderr != "" {
		_ = r.lines.flush() // the next write returns the error
		r.display.stderr(o)
	}
	if o.Error != nil && r.sideEvents.firstSkipped == nil && errors.Is(o.Error, tasks.ErrSkipped) {
		r.sideEvents.firstSkipped = new(o.Position)
	}
	r.sideEvents.hasFiles = r.sideEvents.hasFiles || o.CreatedBytes > 0
	if o.Discarded != "" && !r.sideEvents.discarded && !r.wantsNoFiles {
		work.TellDiscarded(r.io, o.Task, o.Discarded)
		r.sideEvents.discarded = true
	}
	r.tellNotice(o.Notice)
	for _, c := range o.Conflicts {
		r.sideEvents.conflicts++
		if c.Existing {
			r.sideEvents.existing++
		}
		switch {
		case r.sideEvents.conflicts > maxReportedInputs:
		case c.Existing:
			r.io.Message("%s has created %q, but your file of that name is different; the new one is %q", nameOf(o), c.Name, filepath.Join(r.outDir, c.Path))
		default:
			r.io.Message("%s has created %q, but %s uses that name for something else; it is now %q",
				nameOf(o), c.Name, cmp.Or(c.Holder, "farm"), filepath.Join(r.outDir, c.Path))
		}
	}
	if o.FailedFiles != "" && r.sideEvents.failedFiles < maxReportedInputs {
		r.sideEvents.failedFiles++
		r.io.Message("the files of the failed %s are in %q", nameOf(o), filepath.Join(r.outDir, o.FailedFiles))
	}
	if o.Joined && o.Error != nil {
		r.sideEvents.failedJoined++
		if r.sideEvents.failedJoined <= maxReportedInputs {
			r.io.Message("task %s, which has joined the job, did not succeed: %s", o.Task, failureText(o.Error))
		}
	}
	return o.Joined
}

// nameOf names an input or a joined task in a message.
func nameOf(r tasks.InputResult) string {
	if r.Joined {
		return "task " + r.Task
	}
	return warning.InputName(r.Position)
}

// endError returns the error with which the command ends. The candidates are err (the error of the
// inputs, or nil), failed joined tasks, and conflicts of files. It returns the first that exists,
// and prints the others.
func (r *resultFile) endError(job string, err error) error {
	var all []error
	if err != nil {
		all = append(all, err)
	}
	if n := r.sideEvents.failedJoined; n > 0 {
		all = append(all, fmt.Errorf(`%d joined %s did not succeed: "farm job failures %s" lists the reasons, and "farm job retry %[3]s" runs them again`,
			n, present.Noun(n, "task"), job))
	}
	if n := r.sideEvents.conflicts; n > 0 {
		all = append(all, fmt.Errorf("%w: %s has %d %s; %s",
			tasks.ErrFileConflict, filepath.Join(r.outDir, tasks.ConflictFolder), n, present.Noun(n, "file"), r.conflictAdvice(job)))
	}
	if len(all) == 0 {
		return nil
	}
	for _, further := range all[1:] {
		r.io.Message("%v", further)
	}
	return all[0]
}
