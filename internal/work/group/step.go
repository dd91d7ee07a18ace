package group

import (
	"strconv"
	"strings"
)

// The tasks of a step without an ID of its user have IDs like other generated ones. The ID of such a
// step is a stem and blanks, in which each task has its position.
const (
	StepBlanks     = "___"
	StepStemLength = 23
	IDAlphabet     = "0123456789abcdefghjkmnpqrstvwxyz"
)

// IsGeneratedStep reports whether the ID of a step has a stem and blanks.
func IsGeneratedStep(step string) bool {
	return len(step) == StepStemLength+len(StepBlanks) && strings.HasSuffix(step, StepBlanks)
}

// TaskID returns the ID of a step's task for a position in its group. The scheduler uses it, so a
// change needs a feature level.
func TaskID(step string, position int) string {
	const base = len(IDAlphabet)
	if !IsGeneratedStep(step) || position >= base*base*base {
		return step + "-" + strconv.Itoa(position)
	}
	digits := []byte{IDAlphabet[position/base/base], IDAlphabet[position/base%base], IDAlphabet[position%base]}
	return step[:StepStemLength] + string(digits)
}
