package view

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"farm/internal/work/remark"
	"farm/internal/work/wording"
	"farm/tasks"
)

// Selection returns a selection of exactly these names in their order, with ranges for consecutive numbers.
func Selection(names []string) string {
	var parts []string
	for len(names) > 0 {
		part, count := firstRange(names)
		parts = append(parts, part)
		names = names[count:]
	}
	return strings.Join(parts, ",")
}

// firstRange returns a range or a name for the beginning of a list, and the number of names for which it stands.
func firstRange(names []string) (part string, count int) {
	stem := strings.TrimRight(names[0], "0123456789")
	digits := names[0][len(stem):]
	first, err := strconv.ParseUint(digits, 10, 30)
	count = 1
	for err == nil && count < len(names) && names[count] == fmt.Sprintf("%s%0*d", stem, len(digits), int(first)+count) {
		if digits[0] == '0' && len(digits) > 1 && len(names[count]) > len(names[0]) { // the range would pad all numbers to this width
			break
		}
		count++
	}
	if count == 1 {
		return names[0], 1
	}
	return fmt.Sprintf("%s{%s..%s}", stem, digits, names[count-1][len(stem):]), count
}

// StepOutcome returns one line that says where an incomplete step has taken effect.
func StepOutcome(r *tasks.StepReport) string {
	var parts []string
	add := func(what string, names []string) {
		if len(names) > 0 {
			parts = append(parts, what+Selection(names))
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

// NoNamespaces is the value of --resume for a step of which only messages are left. No namespace has this name.
const NoNamespaces = "{}"

// StepResumeValue returns the value of --resume that completes a step, or "" for a loop that has not failed.
func StepResumeValue(r *tasks.StepReport) string {
	if r.Loop != nil && r.Loop.State != tasks.Failed {
		return ""
	}
	if len(r.Unchanged)+len(r.Unknown) == 0 {
		return NoNamespaces
	}
	return Selection(slices.Concat(r.Unchanged, r.Unknown))
}

// IsIDConflict reports whether the farm has refused a task, because its ID belongs to other work. No
// interface may then advise --resume, which would complete the earlier step with other code.
func IsIDConflict(err error) bool {
	_, hasRun := errors.AsType[*tasks.TaskError](err)
	isOfOtherToken := errors.Is(err, tasks.ErrDenied) && wording.IsUsedID(err)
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

// MessageWarning returns one line for the reader of namespaces with an unfinished step or loop, or with due or failed messages, or "".
// For one namespace, the line suggests the given command for running steps. The warning is only advice, so the
// function fails only if the farm does not answer.
func MessageWarning(ctx context.Context, v *tasks.View, command string) (string, error) {
	m, err := v.Messages(ctx)
	if errors.Is(err, tasks.ErrUnavailable) {
		return "", err
	}
	if len(m.HalfRounds) > 0 {
		return remark.UnfinishedLoop(m.HalfRounds[0], m.StoredRounds, ""), nil
	}
	var facts []string
	if m.Cells > 0 {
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
	if len(v.Names()) > 1 { // the steps of a group wait without the flag
		return warning, nil
	}
	return fmt.Sprintf(`%s; with "%s --messages", a step in one namespace waits for its messages and reports their errors`, warning, command), nil
}
