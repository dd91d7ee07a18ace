package view

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/group"
	"farm/internal/work/warning"
	"farm/tasks"
)

// StepOutcome returns one line that says where an incomplete step has taken effect.
func StepOutcome(r *tasks.StepReport) string {
	var parts []string
	add := func(what string, names []string) {
		if len(names) > 0 {
			parts = append(parts, what+group.Selection(names))
		}
	}
	add("changed: ", r.Changed)
	add("not changed: ", r.Unchanged)
	add("may still change: ", r.Unknown)
	if r.Messages.Due > 0 {
		parts = append(parts, fmt.Sprint("unfinished messages: ", r.Messages.Due))
	}
	return strings.Join(parts, "; ")
}

// NoNamespaces is the value of --resume for a step of which only messages are left. No namespace
// has this name.
const NoNamespaces = "{}"

// StepResumeValue returns the value of --resume that completes a step, or "" for a loop that has
// not failed.
func StepResumeValue(r *tasks.StepReport) string {
	if r.Loop != nil && r.Loop.State != tasks.Failed {
		return ""
	}
	return ResumeValue(slices.Concat(r.Unchanged, r.Unknown))
}

// ResumeValue returns the value of --resume for some namespaces, or for none.
func ResumeValue(names []string) string { return cmp.Or(group.Selection(names), NoNamespaces) }

// IsComplete reports whether a step or loop has taken effect everywhere.
func IsComplete(r *tasks.StepReport) bool {
	if r.Loop != nil {
		return r.Loop.State == tasks.Succeeded
	}
	return len(r.Unchanged)+len(r.Unknown)+len(r.Messages.Failed)+r.Messages.Due == 0
}

// IsIDConflict reports whether the farm has refused a task, because its ID belongs to other work.
// The caller must then not advise --resume, which would complete the earlier step with other code.
func IsIDConflict(err error) bool {
	_, hasRun := errors.AsType[*tasks.TaskError](err)
	isOfOtherToken := errors.Is(err, tasks.ErrDenied) && warning.IsUsedID(err)
	return !hasRun && (errors.Is(err, tasks.ErrConflict) || isOfOtherToken)
}

// Resumed returns the view for a value of --resume, or nil if that is empty.
func Resumed(ctx context.Context, c *tasks.Client, rest string) (*tasks.View, error) {
	switch rest {
	case "":
		return nil, nil
	case NoNamespaces:
		return c.View(), nil
	}
	return c.Select(ctx, rest)
}

// MessageProgress describes the messages for which a step waits. It returns "" if there are none.
func MessageProgress(due, failed int) string {
	if due == 0 {
		return ""
	}
	return fmt.Sprintf("messages: %d unfinished, %d failed", due, failed)
}

// MessageWarning returns one line for the reader of namespaces with an unfinished step or loop, or
// with due (unfinished) or failed messages, or "". For one namespace, the line suggests the given
// command for running steps. The warning is only advice, so the function fails only if the farm
// does not answer.
func MessageWarning(ctx context.Context, v *tasks.View, command string) (string, error) {
	m, err := v.Messages(ctx)
	if errors.Is(err, tasks.ErrUnavailable) {
		return "", err
	}
	// HalfRounds has the loops of which a reader can see a part of an unfinished round.
	if len(m.HalfRounds) > 0 {
		return warning.UnfinishedLoop(m.HalfRounds[0], m.StoredRounds, ""), nil
	}
	var facts []string
	if m.Cells > 0 { // the namespaces in which the task of a step is unfinished
		facts = append(facts, fmt.Sprintf("a step is unfinished in %d of %d namespaces", m.Cells, len(v.Names())))
	}
	if m.Due > 0 {
		facts = append(facts, fmt.Sprintf("messages are due in %d of %d namespaces", m.Due, len(v.Names())))
	}
	if len(m.Failed) > 0 {
		first, _, _ := strings.Cut(m.Failed[0].Error(), "\n")
		facts = append(facts, fmt.Sprintf("a message has failed (%.200s)", first))
	}
	if len(facts) == 0 {
		return "", nil
	}
	if m.Due+len(m.Failed) == 0 {
		return "warning: " + facts[0] + ", whose values can be from before that step", nil
	}
	warning := "warning: " + strings.Join(facts, ", and ")
	if len(v.Names()) > 1 { // in several namespaces, a step waits for its messages without --messages
		return warning, nil
	}
	return fmt.Sprintf(`%s; with "%s --messages", a step in one namespace waits for its messages and reports their errors`, warning, command), nil
}

// ReceiptText explains a task of which only the receipt is left: the record in its namespace that
// the ID has succeeded. It returns "" for other tasks.
func ReceiptText(i *tasks.Info) string {
	if i.RanAt.IsZero() {
		return ""
	}
	text := "the task has succeeded on " + warning.Date(i.RanAt) + ", and has expired since; its namespace remembers the ID"
	if i.ResultGone {
		text += "; its value and output are gone"
	}
	if i.FilesGone {
		text += "; its files are gone"
	}
	return text
}
