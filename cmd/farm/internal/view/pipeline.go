package view

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text"
	"farm/internal/base/text/present"
	"farm/internal/work/group"
	"farm/tasks"
)

// PipelineJSON is a set of jobs that take their inputs from each other.
type PipelineJSON struct {
	Stages []StageJSON `json:"stages" about:"its jobs, each after its earlier jobs"`
}

// StageJSON is a job of a pipeline.
type StageJSON struct {
	ID        string       `json:"id" about:"ID of the job"`
	State     string       `json:"state" about:"state of the job"`
	From      []string     `json:"from,omitempty" about:"jobs of which each input gets its own result (--from)"`
	FromAll   []string     `json:"from_all,omitempty" about:"jobs of which each input gets all results (--from-all)"`
	GroupBy   []string     `json:"group_by,omitempty" about:"placeholders by which it groups the inputs of from (--group-by)"`
	After     []string     `json:"after,omitempty" about:"further jobs that must succeed first (--after)"`
	Inputs    uint64       `json:"inputs" about:"number of inputs"`
	Done      uint64       `json:"done" about:"number of inputs with a result"`
	Skipped   uint64       `json:"skipped" about:"number of inputs that have not run, because an earlier job lacks a result"`
	Failed    uint64       `json:"failed" about:"number of failed tasks, with those of the fold, and without skipped and cancelled ones"`
	Cancelled uint64       `json:"cancelled" about:"number of cancelled tasks"`
	Running   uint64       `json:"running" about:"number of its tasks that workers have"`
	Waiting   *JobWaitJSON `json:"waiting,omitempty" about:"what it waits for"`
}

// Pipeline returns the object for the stages of a pipeline.
func Pipeline(stages []*tasks.Job) (p PipelineJSON) {
	for _, j := range stages {
		s := StageJSON{ID: j.ID, State: j.State, Inputs: j.Inputs, Done: j.Done, Skipped: j.Skipped,
			Failed: j.FailedTasks(), Cancelled: j.Cancelled + j.FoldCancelled, Running: j.Running, Waiting: jobWait(j)}
		s.From, s.FromAll, s.After = j.Earlier()
		s.GroupBy = j.GroupBy()
		p.Stages = append(p.Stages, s)
	}
	return p
}

// EarlierText names the earlier jobs of a stage, as in "from a, b; after c". It returns "" for
// other jobs.
func EarlierText(j *tasks.Job) string {
	var parts []string
	add := func(use string, jobs []string) {
		if len(jobs) > 0 {
			parts = append(parts, use+" "+strings.Join(jobs, ", "))
		}
	}
	from, fromAll, after := j.Earlier()
	add("from", from)
	if keys := j.GroupBy(); len(keys) > 0 {
		parts[0] += " by " + strings.Join(keys, " ")
	}
	add("from all of", fromAll)
	add("after", after)
	return strings.Join(parts, "; ")
}

// StageName returns the ID of a job, and its program too if farm has generated that ID.
func StageName(j *tasks.Job) string {
	program := cmp.Or(ProgramIn(j.Command), j.Call)
	if !group.IsGenerated(j.ID) || program == "" {
		return j.ID
	}
	return j.ID + " (" + present.Visible(text.Clip(program, maxStageWork)) + ")"
}

// shellStart matches the beginning of a line that lets a shell run a script.
var shellStart = regexp.MustCompile(`^(\S*/)?(ba)?sh .*?-c '?`)

// ProgramIn returns the first word of a command line, or of the script that it gives to a shell.
func ProgramIn(line string) string {
	program, _, _ := strings.Cut(strings.TrimSpace(shellStart.ReplaceAllString(line, "")), " ")
	return strings.Trim(program, "';\n")
}

// WaitsText returns a text such as "waits for job a", or "" if the job does not wait.
func WaitsText(j *tasks.Job) string {
	if j.Waiting.Text == "" {
		return ""
	}
	return "waits for " + j.Waiting.Text
}

// MissingTexts returns texts such as "2 failed" for the work of a job that has ended without a
// result.
func MissingTexts(j *tasks.Job) []string {
	const withNoun = false
	return missingTexts(j, withNoun)
}

// missingTexts is MissingTexts. With withNoun, it says "2 tasks failed" instead of "2 failed". That
// matters if a task has several inputs, because the number before "skipped" counts inputs.
func missingTexts(j *tasks.Job, withNoun bool) (texts []string) {
	countTasks := func(n uint64) string {
		if withNoun {
			return fmt.Sprint(n, " ", present.Noun(n, "task"))
		}
		return fmt.Sprint(n)
	}
	if failed := j.FailedTasks(); failed > 0 {
		texts = append(texts, countTasks(failed)+" failed")
	}
	if j.Skipped > 0 {
		texts = append(texts, fmt.Sprint(j.Skipped, " skipped"))
	}
	if cancelled := j.Cancelled + j.FoldCancelled; cancelled > 0 {
		texts = append(texts, countTasks(cancelled)+" cancelled")
	}
	return texts
}

// maxStageWork is the greatest length of a stage's command line in a table, in bytes.
const maxStageWork = 30

// PrintStages prints a line for each stage of a pipeline. The lines explain themselves, because a
// pipe gets no headings.
func PrintStages(streams *console.Streams, stages []*tasks.Job) {
	t := streams.Table("STAGE", "STATE", "PROGRESS", "EARLIER", "RUNS").KeepReadable("PROGRESS", "RUNS", "EARLIER")
	for _, j := range stages {
		t.Row(j.ID, j.State, StageProgress(j), EarlierText(j), text.Clip(cmp.Or(j.Command, j.Call), maxStageWork))
	}
	t.Print()
}

// StageProgress returns a text such as "7/9 done, 1 skipped, waits for job a".
func StageProgress(j *tasks.Job) string {
	parts := []string{DoneText(j) + " done"}
	if j.Reused > 0 {
		parts = append(parts, fmt.Sprint(j.Reused, " reused"))
	}
	hasBatches := j.Inputs > j.Total // Total counts tasks
	parts = append(parts, missingTexts(j, hasBatches)...)
	if waits := WaitsText(j); waits != "" {
		parts = append(parts, waits)
	}
	return strings.Join(parts, ", ")
}
