package problem

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// This file describes a panic of the scheduler, for nodes and for the tools that read their
// data. Such a panic is a bug in farm, and never damage: the stored bytes match their checksums,
// and every replica has the same ones.
//
// This code knows nothing about the scheduler, and never ends a process.

// BugExitCode is the exit code of a node or tool that ends with a BugError.
const BugExitCode = 73

// ErrBugExit means that the process of a node has ended with BugExitCode.
var ErrBugExit = fmt.Errorf("exit status %d", BugExitCode)

// maxPanicText limits the text of a panic in a message, in characters.
const maxPanicText = 300

// BugError is a panic of the scheduler, or a log entry that is intact and cannot be decoded.
type BugError struct {
	What  string // such as "the scheduler panicked while it loaded the state"
	Entry uint64 // index of the log entry that cannot be applied; 0 if no entry is the cause
	Cause any    // the value of the panic
	Stack []byte
	// Late marks a panic while the scheduler stored its changes. A node stores changes some time
	// after it has answered the commands that made them, so a backup that ends before the cause can
	// lack acknowledged changes.
	Late bool
}

// Error returns one line without the stack.
func (e *BugError) Error() string {
	words := strings.Fields(fmt.Sprint(e.Cause))
	return fmt.Sprintf("%s: %.*s", e.What, maxPanicText, strings.Join(words, " "))
}

// Unwrap returns the cause if it is an error.
func (e *BugError) Unwrap() error {
	err, _ := e.Cause.(error)
	return err
}

// Remedy tells the operator how the farm can continue.
func (e *BugError) Remedy() string {
	const wayBack = "Stop all nodes, save their folders with " +
		"'farm backup --data FOLDER,FOLDER,FOLDER FILE', and continue with 'farm restore --paused'"
	switch {
	case e.Late:
		return "This is a bug in farm, and only a corrected version can keep the changes of the last seconds. " +
			"The earlier ones are safe. " + wayBack
	case e.Entry == 0: // no log entry is the cause
		return "This is a bug in farm. Use another version of farm, or restore a backup with 'farm restore --paused'"
	}
	return "This is a bug in farm, and no data is lost. " + wayBack
}

// Report returns the text for a bug report, with the whole cause and the stack.
func (e *BugError) Report() string { return fmt.Sprintf("%s: %v\n\n%s", e.What, e.Cause, e.Stack) }

// The name of a report in a data folder has the entry between these parts.
const reportPrefix, reportSuffix = "panic-", ".txt"

// Save writes the report into a data folder, and returns its path. A node that fails at each
// start replaces the same file.
func (e *BugError) Save(dir string) (path string, err error) {
	path = filepath.Join(dir, reportPrefix+strconv.FormatUint(e.Entry, 10)+reportSuffix)
	return path, os.WriteFile(path, []byte(e.Report()), 0o600)
}

// LastBugEntry returns the highest entry for which a data folder has a report, or 0. The node has
// applied all entries before that one.
func LastBugEntry(dir string) (last uint64, err error) {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		rest, isReport := strings.CutPrefix(f.Name(), reportPrefix)
		entry, parseErr := strconv.ParseUint(strings.TrimSuffix(rest, reportSuffix), 10, 64)
		if isReport && parseErr == nil {
			last = max(last, entry)
		}
	}
	return last, err
}

// ProvokeBug lets a test panic in the middle of a log entry. The state machine calls it with its
// *scheduler.State after each command, and with a nil command after it has advanced the clock or
// stored its changes. Only test files may set it, before they open a state machine, so no released
// program can.
var ProvokeBug func(state, command any)
