package tasks

import (
	"crypto/rand"

	"farm/internal/work/group"
)

// The ID of a step's task follows from the ID of the step and the position of its namespace, see
// group.TaskID. So a client that repeats a step finds its tasks, and runs no part twice.
//
// The step "sum" has the tasks sum-0, sum-1 and so on. If the user names no step, the IDs of its
// tasks should look like other generated IDs, and a suffix would make them longer. The generated ID
// of a step therefore ends in three blanks, which each task replaces with its position:
//
//	step  <time: 10 characters><random: 13 characters>___
//	task  <the same 23 characters><position: 3 characters>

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

// stepOfTask returns the ID of the generated step to which a task would belong, or "" if the ID of
// the task has another length. The step need not exist.
func stepOfTask(id string) string {
	if len(id) != group.StepStemLength+len(group.StepBlanks) {
		return ""
	}
	return id[:group.StepStemLength] + group.StepBlanks
}
