// Package rerun has the messages for a script that starts again. The library, the command and the
// notebook share them. A command with a used ID may be meant to continue the old work, or to begin
// anew, and farm cannot know which. So each command tells the user once which work farm has skipped,
// and what differs from the earlier run.
package rerun

import (
	"fmt"
	"strings"
	"time"
)

// StartOver is the remedy for a script whose earlier run is in the way. A new ID for only some of its
// commands would mix both runs.
const StartOver = "to start over, use new IDs for all commands of the script"

// Date returns a time as the lines of this package show it.
func Date(t time.Time) string { return t.Local().Format("2006-01-02 15:04 MST") }

// named is the number of elements that a line names.
const named = 3

// Some names the first elements of a list, and counts the others.
func Some(names []string) string {
	if more := len(names) - named; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:named], ", "), more)
	}
	return strings.Join(names, ", ")
}

// SkippedTask returns the notice for a task that had already succeeded.
func SkippedTask(id string, at time.Time) string {
	return fmt.Sprintf("task %s has already run on %s, and is skipped", id, Date(at))
}

// SkippedStep returns the notice for a step that had already succeeded in some namespaces.
func SkippedStep(id string, namespaces []string, at time.Time) string {
	return fmt.Sprintf("step %s has already run in %s on %s, and is skipped there", id, Some(namespaces), Date(at))
}

// AfterLoops returns the advice for the conflict of an ID in namespaces in which loops have run. The
// oldest loop comes first. The advice names only the newest, because the others belong to earlier starts.
func AfterLoops(loops []string) string {
	loops = loops[max(len(loops)-named, 0):]
	which, those := "loop "+Some(loops), "that loop"
	if len(loops) > 1 {
		which, those = "the loops "+Some(loops), "these loops"
	}
	return fmt.Sprintf("a new ID for this command alone repeats no round of %s: "+
		"to start over, use new IDs for %s too, and for all other commands of the script", which, those)
}

// ConflictError is the conflict of an ID in a namespace in which loops have run.
type ConflictError struct {
	Err   error
	Loops []string
}

// Error returns the conflict, and the advice on a second line.
func (e *ConflictError) Error() string { return e.Err.Error() + "\n" + AfterLoops(e.Loops) }

// Unwrap returns the conflict.
func (e *ConflictError) Unwrap() error { return e.Err }
