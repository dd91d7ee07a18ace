package job

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// stageSummary describes the place of a job in its pipeline, for a list of jobs. It returns "" if
// the job has no earlier jobs.
func stageSummary(j *tasks.Job) string {
	if !j.IsStage() {
		return ""
	}
	var parts []string
	if j.Skipped > 0 {
		parts = append(parts, fmt.Sprint(j.Skipped, " skipped"))
	}
	if waits := view.WaitsText(j); waits != "" {
		parts = append(parts, waits)
	}
	return strings.Join(append(parts, view.EarlierText(j)), "; ")
}

// showProgress shows the progress line of a watched job, below a line for each of its earlier
// stages.
func (a *actions) showProgress(watch *jobWatch, line func() string) *console.Progress {
	return a.io.ProgressLines(func() []string {
		j := watch.last.Load()
		if j == nil || !j.IsStage() {
			return []string{line()}
		}
		return stageLines(connect.StagesBefore(j), j.ID, line())
	})
}

// maxStageLines is the number of earlier stages that have a progress line, so that all lines fit on
// a small screen.
const maxStageLines = 9

// stageLines returns the progress lines of the earlier stages, and then the line of the last stage,
// whose ID is last. If there are too many, it leaves out succeeded stages first.
func stageLines(earlier []*tasks.Job, last, lastLine string) (lines []string) {
	hidden := max(len(earlier)-maxStageLines, 0)
	if hidden > 0 {
		lines = append(lines, fmt.Sprintf(`%d of %d stages; "farm job show %s" has all`, maxStageLines+1, len(earlier)+1, last))
	}
	var shown []*tasks.Job
	width := len(last)
	for _, j := range earlier {
		if hidden > 0 && j.State == "succeeded" {
			hidden--
		} else if len(shown) < maxStageLines {
			shown, width = append(shown, j), max(width, len(j.ID))
		}
	}
	for _, j := range shown {
		lines = append(lines, fmt.Sprintf("%-*s %s", width, j.ID, earlierLine(j)))
	}
	return append(lines, fmt.Sprintf("%-*s %s", width, last, lastLine))
}

// earlierLine describes the progress of an earlier stage.
func earlierLine(j *tasks.Job) string {
	done, all := jobCount(j)
	parts := append([]string{console.Bar(done, all)}, view.MissingTexts(j)...)
	switch left := j.Remaining().Round(time.Second); {
	case j.Waiting.Text != "":
		parts = append(parts, view.WaitsText(j))
	case left > 0:
		parts = append(parts, console.PerSecond(j.Rate), left.String()+" left")
	}
	return strings.Join(parts, "  ")
}

// stageNotes decides when to print a line with the progress of all stages, if standard error is a
// file or a pipe. A terminal has progress bars instead.
type stageNotes struct {
	told  string
	at    time.Time
	ended int // number of the stages that had ended at that time
}

// stageNotesEvery is the least time between two such lines, unless a stage has ended.
const stageNotesEvery = time.Minute

// quietStart is the time before the first such line, so a short pipeline has none.
const quietStart = 3 * time.Second

// due reports whether a new line must be printed, and then stores that line in n.told.
func (n *stageNotes) due(stages []*tasks.Job, now time.Time) bool {
	var parts []string
	ended := 0
	for _, j := range stages {
		parts = append(parts, j.ID+": "+view.StageProgress(j))
		if !j.Finished.IsZero() {
			ended++
		}
	}
	line := strings.Join(parts, " | ")
	isEarly := ended == n.ended && now.Sub(n.at) < stageNotesEvery
	if isEarly || line == n.told || ended == len(stages) { // the command itself reports the end
		return false
	}
	*n = stageNotes{told: line, at: now, ended: ended}
	return true
}

// firstInputError returns the first input without a result that matches, or nil.
func firstInputError(ctx context.Context, conn *connect.Connection, job string, matches func(error) bool) *tasks.InputError {
	for f, err := range conn.JobHandle(job).Failures(ctx) {
		if err == nil && matches(f) {
			return f
		}
	}
	return nil
}

func isSkip(err error) bool { return errors.Is(err, tasks.ErrSkipped) }

func isOwnFailure(err error) bool { return !isSkip(err) && !errors.Is(err, tasks.ErrCancelled) }
