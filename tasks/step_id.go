package tasks

import (
	"crypto/rand"

	"farm/internal/work/group"
)

// stepTimeLength is the number of characters of NewID that hold the time.
const stepTimeLength = 10

// newStepID returns the ID for a step whose tasks have IDs in the form of NewID.
func newStepID() string {
	random := make([]byte, group.StepStemLength-stepTimeLength)
	rand.Read(random) // it never fails
	for i, b := range random {
		random[i] = idAlphabet[int(b)%len(idAlphabet)]
	}
	return NewID()[:stepTimeLength] + string(random) + group.StepBlanks
}

// stepOfTask returns the result of newStepID from which the ID of a task can come, or "".
func stepOfTask(id string) string {
	if len(id) != group.StepStemLength+len(group.StepBlanks) {
		return ""
	}
	return id[:group.StepStemLength] + group.StepBlanks
}
