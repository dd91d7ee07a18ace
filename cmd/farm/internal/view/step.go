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

// This file has the texts about a step, which runs the same code in each namespace of a group. A
// step can take effect in only some of them, and the flag --resume then completes it in the others.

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
	_, isTaskFailure := errors.AsType[*tasks.TaskError](err)
	isOfOtherToken := errors.Is(err, tasks.ErrDenied) && warning.IsUsedID(err)
	return !isTaskFailure && (errors.Is(err, tasks.ErrConflict) || isOfOtherToken)
}

// Resumed returns the group of namespaces that a value of --resume selects, or nil if the value is
// empty.
func Resumed(ctx context.Context, c *tasks.Client, selection string) (*tasks.View, error) {
	switch selection {
	case "":
		return nil, nil
	case NoNamespaces:
		return c.View(), nil
	}
	return c.Select(ctx, selection)
}

// MessageProgress describes the messages for which a step waits. It returns "" if there are none.
func MessageProgress(due, failed int) string {
	if due == 0 {
		return ""
	}
	return fmt.Sprintf("messages: %d unfinished, %d failed", due, failed)
}

// MessageWarning returns a warning for a user who reads namespaces in which a step or a loop is
// unfinished, or whose messages are due (unfinished) or have failed. Otherwise it returns "". For
// one namespace, the warning suggests the given command with --messages. The warning is only
// advice, so the function fails only if the farm does not answer.
func MessageWarning(ctx context.Context, v *tasks.View, command string) (string, error) {
	messages, err := v.Messages(ctx)
	if errors.Is(err, tasks.ErrUnavailable) {
		return "", err
	}
	// HalfRounds has the loops of which a reader can see a part of an unfinished round.
	if len(messages.HalfRounds) > 0 {
		return warning.UnfinishedLoop(messages.HalfRounds[0], messages.StoredRounds, ""), nil
	}
	var facts []string
	if messages.Cells > 0 { // the namespaces in which the task of a step is unfinished
		facts = append(facts, fmt.Sprintf("a step is unfinished in %d of %d namespaces", messages.Cells, len(v.Names())))
	}
	if messages.Due > 0 {
		facts = append(facts, fmt.Sprintf("messages are due in %d of %d namespaces", messages.Due, len(v.Names())))
	}
	if len(messages.Failed) > 0 {
		first, _, _ := strings.Cut(messages.Failed[0].Error(), "\n")
		facts = append(facts, fmt.Sprintf("a message has failed (%.200s)", first))
	}
	if len(facts) == 0 {
		return "", nil
	}
	if messages.Due+len(messages.Failed) == 0 { // the only fact is the unfinished step
		return "warning: " + facts[0] + ", whose values can be from before that step", nil
	}
	text := "warning: " + strings.Join(facts, ", and ")
	if len(v.Names()) > 1 { // in several namespaces, a step waits for its messages without --messages
		return text, nil
	}
	return fmt.Sprintf(`%s; with "%s --messages", a step in one namespace waits for its messages and reports their errors`, text, command), nil
}

// ReceiptText explains a task of which only the receipt is left: the record in its namespace that
// the ID has succeeded. It returns "" for other tasks.
func ReceiptText(info *tasks.Info) string {
	if info.RanAt.IsZero() {
		return ""
	}
	text := "the task has succeeded on " + warning.Date(info.RanAt) + ", and has expired since; its namespace remembers the ID"
	if info.ResultGone {
		text += "; its value and output are gone"
	}
	if info.FilesGone {
		text += "; its files are gone"
	}
	return text
}
