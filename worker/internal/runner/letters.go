package runner

import (
	"farm/internal/work/wave"
	"farm/worker/internal/outcome"
)

// Limits of the letters that follow the first one in an exchange. The next exchange sends again those that have not begun.
const (
	maxFurther      = 1024
	maxFurtherBytes = 1 << 20
)

// maxLettersOutput is the output in each stream of an exchange that can reach the journal of a loop, in bytes.
const maxLettersOutput = 192 << 10

// storedLimits returns the limits for the outcome of the attempt. Each of its letters has its own room for
// output. A failure becomes the outcome of a task, so it gets no further room.
func (r *Attempt) storedLimits(f *outcome.Failure) outcome.Limits {
	l := r.base.Stored
	if f == nil {
		l.OutputBytes = max(l.OutputBytes, min((1+r.FurtherBegun)*l.OutputBytes, maxLettersOutput))
	}
	return l
}

// NextLetters returns the first ones of Further that can share the exchange of the attempt. suits reports whether the
// process can run a call. The caller must hold the lock, and must not use the result without it.
func (r *Attempt) NextLetters(suits func(call string) bool) []wave.Letter {
	size := 0
	for i := range r.Further {
		l := &r.Further[i]
		size += l.BodyBytes()
		if i == maxFurther || size > maxFurtherBytes || !suits(l.Call) {
			return r.Further[:i]
		}
	}
	return r.Further
}
