package warning

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/work/group"
)

// RerunError is the refusal of a script that starts again. Commands with IDs that have already run
// are usually skipped. The farm refuses if the script would then end differently than in an empty
// farm, for example because other work has changed its variables. The user can begin anew, or go on
// with the present values. Package tasks exports the type as ReplayError.
type RerunError struct {
	Err error // the conflict, with its cause

	// To begin anew, stop the loops of Stop, and remove the namespaces of Remove.
	Stop, Remove []string
	CancelTimers bool // the removal must cancel timers that others have set
	// KeepsID means that the ID stays taken after the removal of the namespaces, because the work
	// has had other effects. If Loop is set, removing that loop frees the ID. Other work needs a
	// new ID.
	KeepsID bool
	Loop    string
	// NeedsNewIDs means that any ID of the script can stay taken after the removal, for example by
	// the namespace from which a fork was made. It takes precedence over KeepsID.
	NeedsNewIDs bool

	// Edited means that the ID has run with other code, or has set another value. Without Edited,
	// the user can go on with the present values, by repeating the call with the namespaces of
	// Resume in StepOptions.Resume.
	Edited bool
	Resume []string

	// GoOn is that call in the words of an interface, such as a command line. It can be empty.
	GoOn string
}

// Error returns the conflict, and each way to proceed in a line of its own.
func (e *RerunError) Error() string { return e.Err.Error() + "\n" + strings.Join(e.Advice(), "\n") }

// Unwrap returns the conflict.
func (e *RerunError) Unwrap() error { return e.Err }

// Advice returns a line for each way to proceed.
func (e *RerunError) Advice() []string {
	lines := []string{"to begin anew: " + e.restartAdvice()}
	if e.Edited {
		return lines
	}
	view := "an empty view"
	if len(e.Resume) > 0 {
		view = "the view " + group.Selection(e.Resume)
	}
	return append(lines, "to go on with the present values: "+cmp.Or(e.GoOn, "repeat the call with "+view+" in StepOptions.Resume"))
}

// restartAdvice returns the advice on how to begin anew: the commands to run, and how to start the
// script.
func (e *RerunError) restartAdvice() string {
	var commands []string
	for _, id := range e.Stop {
		commands = append(commands, "farm task cancel "+id)
	}
	start := "start the script again"
	switch {
	case e.NeedsNewIDs:
		start += " with new IDs for all its commands"
	case e.KeepsID && e.Loop != "":
		commands = append(commands, "farm task remove --force "+e.Loop)
	case e.KeepsID || len(e.Remove) == 0:
		start += " with a new ID for this command"
	}
	if len(e.Remove) > 0 {
		commands = append(commands, e.removalCommand())
	}
	if len(commands) == 0 {
		return start
	}
	return strings.Join(commands, " && ") + ", and " + start
}

func (e *RerunError) removalCommand() string {
	selection := group.Selection(e.Remove)
	if strings.Contains(selection, "{") { // names have no other character that needs quotes
		selection = "'" + selection + "'"
	}
	if e.CancelTimers {
		return "farm ns remove --cancel " + selection
	}
	return "farm ns remove " + selection
}

// merge adds the advice for another namespace of the same command.
func (e *RerunError) merge(other *RerunError) {
	e.Stop = union(e.Stop, other.Stop)
	e.Remove = union(e.Remove, other.Remove)
	e.CancelTimers = e.CancelTimers || other.CancelTimers
	e.KeepsID = e.KeepsID || other.KeepsID
	e.NeedsNewIDs = e.NeedsNewIDs || other.NeedsNewIDs
}

// union appends the names that the list does not have yet.
func union(list, names []string) []string {
	for _, name := range names {
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}
