package mapjob

import (
	"time"

	"farm/internal/api"
)

// This file has the sizes of the batches of a map, and the rules that make large ones harmless.
//
// Very short inputs need large batches, or the cost of their tasks dominates. But later inputs can
// be slow, and then one slot would work for hours while others are idle. So a slow batch yields: it
// stops between two inputs, and reports the results that it has. New tasks get the unstarted
// inputs.
//
// The attempt of a large batch is also only a trial. If it fails, and not only for a few inputs that it
// names, the farm discards the attempt and divides the task into batches of the usual size. A trial
// that cannot yield, for example in a program of an earlier release, fails after TrialTime.

const (
	// UsualBatch is the greatest number of inputs in a batch that is no trial.
	UsualBatch = 256
	// LargeBatch is the greatest number of inputs in a trial without a block.
	LargeBatch = 4096
	// BlockBatch is the greatest number of inputs in a block.
	BlockBatch = 65_536
	// YieldTime is the time after which an automatic batch starts no further input.
	YieldTime = 500 * time.Millisecond
	// YieldBytes is the size of the results at which it does the same.
	YieldBytes = 8 << 20
	// TrialTime is the time that all inputs of a trial have together, unless it can yield.
	TrialTime = 2 * time.Second
	// maxTrials is the number of attempts after which a large batch runs like any other. It ends
	// the trials of a task that the farm cannot divide.
	maxTrials = 3
)

// IsTrial reports whether the attempt with this number is a trial.
func IsTrial(work *api.Work, attempt uint32) bool {
	return work.GetDivisible() && len(work.GetInputs()) > UsualBatch && attempt <= maxTrials
}

// IsAutomatic reports whether farm has chosen the size of a batch. The stored batches of early
// releases lack the field Automatic, but no user can choose more than UsualBatch inputs.
func IsAutomatic(work *api.Work) bool {
	return work.GetDivisible() && (work.GetAutomatic() || len(work.GetInputs()) > UsualBatch)
}

// YieldAfter returns the time after which an attempt yields, or 0 if it must run all its inputs.
func YieldAfter(assign *api.Assign, work *api.Work) time.Duration {
	if assign.GetMayYield() && IsAutomatic(work) && len(work.GetInputs()) > 1 {
		return YieldTime
	}
	return 0
}

// InPart reports whether the input with this index in a batch lies in a range. A nil range stands
// for the whole batch.
func InPart(part *api.InputRange, index int) bool {
	return part == nil || (part.First <= uint64(index) && uint64(index) < part.First+part.Count)
}

// GivenInputs returns the inputs of a batch as the user gave them.
func GivenInputs(work *api.Work) [][]byte {
	// A client that converts the inputs also sends the originals.
	if len(work.GetOriginals()) == len(work.GetInputs()) {
		return work.GetOriginals()
	}
	return work.GetInputs()
}

// CutInputs removes the inputs from a batch, so that it can be divided. The returned function puts
// a range of these inputs back, and adjusts the position of the first one.
func CutInputs(work *api.Work) (keep func(from, to int)) {
	first, inputs, originals := work.First, work.Inputs, work.Originals
	work.Inputs, work.Originals = nil, nil
	return func(from, to int) {
		work.First, work.Inputs = first+uint64(from), inputs[from:to]
		if len(originals) == len(inputs) {
			work.Originals = originals[from:to]
		}
	}
}
