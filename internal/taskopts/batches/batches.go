// Package batches has the sizes of the batches of a map, and the rule that makes large ones harmless.
//
// Very short inputs need large batches, or the cost of their tasks dominates. But later inputs can be slow, and then
// one slot would work for hours while others are idle. So a large batch is only a trial. If it does not succeed
// quickly with all its inputs, the farm discards the attempt and divides the task into batches of the usual size.
package batches

import (
	"time"

	"farm/api"
)

const (
	// Usual is the greatest number of inputs in a batch that is no trial.
	Usual = 256
	// Large is the greatest number of inputs in a trial.
	Large = 4096
	// TrialTime is the time that all inputs of a trial have together.
	TrialTime = 2 * time.Second
	// MaxFoldFailures is the number of failed fold tasks of a job from which a farm at feature level 4 divides no more.
	MaxFoldFailures = 100
	// maxTrials is the number of attempts after which a large batch runs like any other. It ends the
	// trials of a task that the farm cannot divide.
	maxTrials = 3
)

// IsTrial reports whether the attempt with this number is a trial.
func IsTrial(w *api.Work, attempt uint32) bool {
	return w.GetDivisible() && len(w.GetInputs()) > Usual && attempt <= maxTrials
}

// InPart reports whether the input of a batch with this index belongs to a part of its fold. nil is the whole batch.
func InPart(part *api.InputRange, index int) bool {
	return part == nil || part.First <= uint64(index) && uint64(index) < part.First+part.Count
}

// Given returns the inputs of a batch as the user gave them.
func Given(w *api.Work) [][]byte {
	if len(w.GetOriginals()) == len(w.GetInputs()) {
		return w.GetOriginals()
	}
	return w.GetInputs()
}

// Cut removes the inputs from a batch. The returned function gives the batch a range of these inputs.
func Cut(w *api.Work) (keep func(from, to int)) {
	first, inputs, originals := w.First, w.Inputs, w.Originals
	w.Inputs, w.Originals = nil, nil
	return func(from, to int) {
		w.First, w.Inputs = first+uint64(from), inputs[from:to]
		if len(originals) == len(inputs) {
			w.Originals = originals[from:to]
		}
	}
}
