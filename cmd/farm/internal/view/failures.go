package view

import (
	"errors"
	"fmt"
	"slices"

	"farm/internal/work/group"
	"farm/tasks"
)

// noReceiver stands for the namespace of a failed task that has none, or whose namespace the farm
// does not tell.
const noReceiver = "?"

// FailedMessages returns a line for each different error of a step's failed messages. Messages that
// have failed only because the step has not succeeded in their receiver share one last line.
func FailedMessages(r *tasks.StepReport) []string {
	// In these namespaces, the step's task has not succeeded, or its outcome is unknown.
	incomplete := slices.Concat(r.Unchanged, r.Unknown)
	var blockedReceivers []string
	var others []*tasks.NamespaceError
	for _, failure := range r.Messages.Failed {
		reason, ok := errors.AsType[*tasks.TaskError](failure)
		isBlocked := ok && reason.Kind == "dependency" && slices.Contains(incomplete, failure.Namespace)
		if !isBlocked {
			others = append(others, failure)
		} else if !slices.Contains(blockedReceivers, failure.Namespace) {
			blockedReceivers = append(blockedReceivers, failure.Namespace)
		}
	}
	lines := failureLines(others, "messages", "to")
	if len(blockedReceivers) > 0 {
		const text = "the messages to %s have not run, because the step has not succeeded there; the command that completes the step delivers them"
		lines = append(lines, fmt.Sprintf(text, group.Selection(blockedReceivers)))
	}
	return lines
}

// LoopFailures returns a line for each different error of a loop's parts and messages.
func LoopFailures(l *tasks.Loop) []string { return failureLines(l.Failed, "tasks", "in") }

// failureLines returns the first failure with each different error, and names the other namespaces
// that have the same error, as in "(and further messages to a{1..3})".
func failureLines(failed []*tasks.NamespaceError, noun, preposition string) (lines []string) {
	receivers := map[string][]string{} // the namespaces, by reason
	reason := func(e *tasks.NamespaceError) string { return fmt.Sprint(errors.Unwrap(e.Err)) }
	for _, e := range failed {
		receivers[reason(e)] = append(receivers[reason(e)], e.Namespace)
	}
	for _, e := range failed {
		switch names := receivers[reason(e)]; {
		case len(names) == 1:
			lines = append(lines, failureText(e))
		case len(names) > 1:
			lines = append(lines, fmt.Sprintf("%s (and further %s%s)", failureText(e), noun, receiverPhrase(preposition, names[1:])))
		}
		delete(receivers, reason(e)) // later failures with this reason get no line
	}
	return lines
}

// failureText returns the text of a failure, with its namespace if it has one.
func failureText(e *tasks.NamespaceError) string {
	if e.Namespace == noReceiver {
		return e.Err.Error()
	}
	return e.Error()
}

// receiverPhrase returns a text like " to a{1..3}", or "" if the list has no namespace. It changes
// the list.
func receiverPhrase(preposition string, names []string) string {
	names = slices.DeleteFunc(names, func(name string) bool { return name == noReceiver })
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return " " + preposition + " " + group.Selection(slices.Compact(names))
}
