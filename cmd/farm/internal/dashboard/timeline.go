package dashboard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

// milestone is an entry in the timeline of a task.
type milestone struct {
	State        string // selects the colour
	Text, Detail string
	Worker       string
	Usage        tasks.Usage
	Time         time.Time // zero if it is not known
}

// timelineOf returns the history of a task. attempts can be nil.
func timelineOf(task *tasks.Info, attempts *tasks.Timeline) []milestone {
	milestones := []milestone{{Text: "Submitted", Time: task.Submitted}}
	attempts = cmp.Or(attempts, &tasks.Timeline{})
	if attempts.Omitted > 0 {
		milestones = append(milestones, milestone{Text: plural(attempts.Omitted, "attempt") + " not shown"})
	}
	waitStart := task.Submitted // beginning of the wait before the next attempt
	blocked := false            // the previous attempt has ended in farm.Wait
	byNumber := func(a, b tasks.AttemptSpan) int { return a.Number - b.Number }
	for _, a := range slices.SortedStableFunc(slices.Values(attempts.Attempts), byNumber) {
		// With omitted attempts, a gap need not be a wait.
		if wait := a.Started.Sub(waitStart); !waitStart.IsZero() && wait >= time.Second && attempts.Omitted == 0 {
			milestones = append(milestones, milestone{State: "queued", Text: "Waited " + duration(wait), Detail: pastWait(task, a, blocked)})
		}
		m := milestone{State: a.Outcome, Text: fmt.Sprintf("Attempt %d: %s", a.Number, a.Outcome), Detail: clip(a.Cause, maxMessage), Worker: a.Worker, Time: a.Started, Usage: a.Usage}
		if !a.Started.IsZero() {
			m.Text += ", " + duration(cmp.Or(a.Ended, attempts.Time).Sub(a.Started))
		}
		blocked = a.Outcome == "blocked"
		if blocked {
			m.Detail = "the condition of farm.Wait was false, so the attempt had no effect"
		}
		milestones = append(milestones, m)
		waitStart = a.Ended
	}
	if task.State == tasks.Queued {
		milestones = append(milestones, milestone{State: "queued", Text: "Waiting", Detail: task.Waiting})
	} else if task.State.Final() {
		milestones = append(milestones, milestone{State: string(task.State), Text: "Ended: " + string(task.State), Time: task.Finished})
	}
	return milestones
}

// pastWait describes the wait before an attempt. farm stores no past reasons, so it names only
// those that follow from the task.
func pastWait(t *tasks.Info, a tasks.AttemptSpan, blocked bool) string {
	var reasons []string
	switch {
	case blocked:
		reasons = append(reasons, "a change of a namespace")
	case a.Number > 1:
		reasons = append(reasons, "its next attempt")
	case len(t.After) > 0:
		reasons = append(reasons, "its turn after "+plural(len(t.After), "other task"))
	}
	if !a.Assigned.IsZero() && a.Started.Sub(a.Assigned) >= time.Second {
		reasons = append(reasons, "a slot of worker "+a.Worker)
	}
	if len(reasons) == 0 {
		return ""
	}
	return "for " + strings.Join(reasons, " and ")
}
