package tasks

import (
	"crypto/rand"
	"strconv"
	"strings"
)

// The tasks of a step without an ID of its user have IDs like those of NewID. The ID of such a step ends with blanks, in
// which each task has its position.
const (
	stepBlanks     = "___"
	stepTimeLength = 10 // characters of NewID that hold the time
	stepStemLength = 23
)

func newStepID() string {
	random := make([]byte, stepStemLength-stepTimeLength)
	rand.Read(random) // it never fails
	for i, b := range random {
		random[i] = idAlphabet[int(b)%len(idAlphabet)]
	}
	return NewID()[:stepTimeLength] + string(random) + stepBlanks
}

// stepTaskID returns the ID of a step's task for a position in the view.
func stepTaskID(step string, position int) string {
	const base = len(idAlphabet)
	stem, hasBlanks := strings.CutSuffix(step, stepBlanks)
	if !hasBlanks || len(stem) != stepStemLength || position >= base*base*base {
		return step + "-" + strconv.Itoa(position)
	}
	return stem + string([]byte{idAlphabet[position/base/base], idAlphabet[position/base%base], idAlphabet[position%base]})
}

// stepOfTask returns the result of newStepID from which the ID of a task can come, or "".
func stepOfTask(id string) string {
	if len(id) != stepStemLength+len(stepBlanks) {
		return ""
	}
	return id[:stepStemLength] + stepBlanks
}
