package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/front/console"
	"farm/cmd/farm/internal/front/view"
	"farm/cmd/farm/internal/work"
	"farm/internal/base/text"
	"farm/tasks"
)

// earlierStages returns the jobs that a job waits for, directly or through others, the earliest first. The job must come from InspectJob.
func earlierStages(j *tasks.Job) (earlier []*tasks.Job) {
	needed := map[string]bool{j.ID: true}
	for _, stage := range slices.Backward(j.Stages()) {
		if !needed[stage.ID] {
			continue
		}
		for _, id := range slices.Concat(stage.Earlier()) {
			needed[id] = true
		}
		if stage.ID != j.ID {
			earlier = append(earlier, stage)
		}
	}
	slices.Reverse(earlier)
	return earlier
}

// stageSummary describes the place of a job in its pipeline, for a list of jobs. It returns "" if the job has no earlier jobs.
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

// showProgress shows the progress line of a watched job, below a line for each of its earlier stages.
func (a *actions) showProgress(watch *jobWatch, line func() string) *console.Progress {
	return a.io.ProgressLines(func() []string {
		j := watch.last.Load()
		if j == nil || !j.IsStage() {
			return []string{line()}
		}
		return stageLines(earlierStages(j), j.ID, line())
	})
}

// maxStageLines is the number of earlier stages that have a progress line, so that all lines fit on a small screen.
const maxStageLines = 9

// stageLines returns the progress lines of the earlier stages, and then that of the last one.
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

// stageNotes decides when a log gets a line with the progress of all stages. A terminal has the progress lines instead.
type stageNotes struct {
	told  string
	at    time.Time
	ended int // stages
}

// stageNotesEvery is the least time between two such lines, unless a stage has ended.
const stageNotesEvery = time.Minute

// due reports whether the stages need a line. told then has it.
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

// failedInput returns an input of a job that has failed by itself, or nil.
func failedInput(ctx context.Context, conn *connect.Connection, j *tasks.Job) *tasks.InputError {
	if j.FailedTasks() == 0 {
		return nil
	}
	for f, err := range conn.JobHandle(j.ID).Failures(ctx) {
		if err == nil && !errors.Is(f, tasks.ErrSkipped) && !errors.Is(f, tasks.ErrCancelled) {
			return f
		}
	}
	return nil
}

// tellFirstCause describes the earliest failure in the pipeline that ends with a job.
func (a *actions) tellFirstCause(ctx context.Context, conn *connect.Connection, id string) {
	j, err := conn.InspectJob(ctx, id)
	if err != nil { // the note is only an addition
		return
	}
	stages := append(earlierStages(j), j)
	for _, stage := range stages {
		if f := failedInput(ctx, conn, stage); f != nil {
			a.io.Message("%s of job %s, %s, failed in task %s:", text.Input(f.Position), stage.ID, shortenText(string(f.Input)), f.Task)
			work.PrintFailure(a.io, work.Source{Name: "program"}, f.Err, "  ")
			return
		}
	}
	if i := slices.IndexFunc(stages, func(j *tasks.Job) bool { return j.State == "cancelled" }); i >= 0 {
		a.io.Message("job %s was cancelled", stages[i].ID)
	}
}
