package group

import (
	"strconv"
	"strings"
)

// A step runs one task in each namespace of a group. If the user gives the step no ID, its
// generated ID is a stem followed by StepBlanks. Each task replaces the blanks with its position in
// base 32, so that its ID looks like any other generated ID.
const (
	StepBlanks     = "___"
	StepStemLength = 23
	IDAlphabet     = "0123456789abcdefghjkmnpqrstvwxyz"
)

// IsGeneratedStep reports whether the ID of a step has a stem and blanks.
func IsGeneratedStep(step string) bool {
	return len(step) == StepStemLength+len(StepBlanks) && strings.HasSuffix(step, StepBlanks)
}

// IsGenerated reports whether the ID of a task has the form that farm generates if the user chooses
// no ID. A number can follow after "-" or ".", for a position or a try. The scheduler uses this
// function, so a change needs a feature level.
func IsGenerated(task string) bool {
	const length = StepStemLength + len(StepBlanks)
	// An ID begins with its time, whose first digit is 0 for a thousand years.
	if len(task) < length || task[0] != '0' {
		return false
	}
	suffix := task[length:]
	isNumber := len(suffix) > 1 && strings.Contains("-.", suffix[:1]) && strings.Trim(suffix[1:], "0123456789") == ""
	hasOnlyIDDigits := strings.Trim(task[:length], IDAlphabet) == ""
	return hasOnlyIDDigits && (suffix == "" || isNumber)
}

// HasGeneratedRoot reports whether a task, or the client's task from which it descends, has a generated
// ID. A script that starts again cannot recognize such work, and repeats it. The scheduler uses
// this function, so a change needs a feature level.
func HasGeneratedRoot(task string) bool {
	// The ID of a subtask begins with its first ancestor's ID and a slash.
	root, _, _ := strings.Cut(task, "/")
	return IsGenerated(root)
}

// TaskID returns the ID of a step's task for a position in its group. The scheduler uses it, so a
// change needs a feature level.
func TaskID(step string, position int) string {
	const base = len(IDAlphabet)
	if !IsGeneratedStep(step) || position >= base*base*base { // the blanks hold three digits
		return step + "-" + strconv.Itoa(position)
	}
	digits := []byte{IDAlphabet[position/base/base], IDAlphabet[position/base%base], IDAlphabet[position%base]}
	return step[:StepStemLength] + string(digits)
}
