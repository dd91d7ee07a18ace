package job

import (
	"fmt"
	"strings"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// This file shows the progress of a pipeline: a bar for each stage on a terminal, and otherwise an
// occasional line.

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
		return stageLines(connect.StagesBefore(j), j, line())
	})
}

// maxStageLines is the number of earlier stages that have a progress line, so that all lines fit on
// a small screen.
const maxStageLines = 9

// stageLines returns the progress lines of the earlier stages, followed by lastLine for the last
// stage. If there are too many, it leaves out succeeded stages first.
func stageLines(earlier []*tasks.Job, last *tasks.Job, lastLine string) (lines []string) {
	hidden := max(len(earlier)-maxStageLines, 0)
	if hidden > 0 {
		lines = append(lines, fmt.Sprintf(`%d of %d stages; "farm job show %s" has all`, maxStageLines+1, len(earlier)+1, last.ID))
	}
	var shown []*tasks.Job
	width := len(view.StageName(last))
	for _, stage := range earlier {
		if hidden > 0 && stage.State == "succeeded" {
			hidden--
		} else if len(shown) < maxStageLines {
			shown = append(shown, stage)
			width = max(width, len(view.StageName(stage)))
		}
	}
	for _, stage := range shown {
		lines = append(lines, fmt.Sprintf("%-*s %s", width, view.StageName(stage), earlierLine(stage)))
	}
	return append(lines, fmt.Sprintf("%-*s %s", width, view.StageName(last), lastLine))
}

// earlierLine describes the progress of an earlier stage.
func earlierLine(j *tasks.Job) string {
	done, all := workCounts(j)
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
	lastLine  string
	printedAt time.Time
	ended     int // number of the stages that had ended at printedAt
}

// stageNotesEvery is the least time between two such lines, unless a stage has ended.
const stageNotesEvery = time.Minute

// quietStart is the time before the first such line, so a short pipeline has none.
const quietStart = 3 * time.Second

// due reports whether a new line must be printed, and then stores that line in n.lastLine.
func (n *stageNotes) due(stages []*tasks.Job, now time.Time) bool {
	var parts []string
	ended := 0
	for _, j := range stages {
		parts = append(parts, view.StageName(j)+": "+view.StageProgress(j))
		if !j.Finished.IsZero() {
			ended++
		}
	}
	line := strings.Join(parts, " | ")
	isEarly := ended == n.ended && now.Sub(n.printedAt) < stageNotesEvery
	if isEarly || line == n.lastLine || ended == len(stages) { // the command itself reports the end
		return false
	}
	*n = stageNotes{lastLine: line, printedAt: now, ended: ended}
	return true
}
