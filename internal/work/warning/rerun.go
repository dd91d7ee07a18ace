package warning

import (
	"fmt"
	"strings"
	"time"
)

// This file has the notices for the tasks and steps that a script skips when it starts again. The
// library, the command and the notebook share them. rerun_refusal.go has the refusal of such a
// script.

// Date returns a time as the lines about a repeated script show it.
func Date(t time.Time) string { return t.Local().Format("2006-01-02 15:04 MST") }

// maxNamed is the number of elements that a line names.
const maxNamed = 3

// SomeNames names the first elements of a list, and counts the others.
func SomeNames(names []string) string {
	if more := len(names) - maxNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), more)
	}
	return strings.Join(names, ", ")
}

// SkippedTask returns the notice for a task that had already succeeded.
func SkippedTask(id string, at time.Time) string {
	return fmt.Sprintf("task %s has already run on %s, and is skipped", id, Date(at))
}

// SkippedStep returns the notice for a step that had already succeeded in some namespaces.
func SkippedStep(id string, namespaces []string, at time.Time) string {
	return fmt.Sprintf("step %s has already run in %s on %s, and is skipped there", id, SomeNames(namespaces), Date(at))
}
