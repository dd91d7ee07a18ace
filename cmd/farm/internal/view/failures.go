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
	failed, lackingParts := r.Messages.Failed, slices.Concat(r.Unchanged, r.Unknown)
	var waiting []string
	others := slices.DeleteFunc(slices.Clone(failed), func(e *tasks.NamespaceError) bool {
		reason, ok := errors.AsType[*tasks.TaskError](e)
		missesPart := ok && reason.Kind == "dependency" && slices.Contains(lackingParts, e.Namespace)
		if missesPart && !slices.Contains(waiting, e.Namespace) {
			waiting = append(waiting, e.Namespace)
		}
		return missesPart
	})
	lines := failureLines(others, "messages", "to")
	if len(waiting) > 0 {
		const text = "the messages to %s have not run, because the step has not succeeded there; the command that completes the step delivers them"
		lines = append(lines, fmt.Sprintf(text, group.Selection(waiting)))
	}
	return lines
}

// LoopFailures returns a line for each different error of a loop's parts and messages.
func LoopFailures(l *tasks.Loop) []string { return failureLines(l.Failed, "tasks", "in") }

// failureLines returns the first failure with each different error, and names the other namespaces
// that have the same error.
func failureLines(failed []*tasks.NamespaceError, noun, preposition string) (lines []string) {
	receivers := map[string][]string{}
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
		delete(receivers, reason(e))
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
