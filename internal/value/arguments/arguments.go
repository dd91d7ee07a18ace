// Package arguments turns the results of earlier jobs in a pipeline into the arguments of a
// function, in the same way for cells, programs and handlers.
//
// The agent collects the results as their jobs have stored them, because it does not know the
// function. It packs the results that belong to one input into one value, and the lists that all
// inputs get into a [Stage]. Whoever knows the parameters then makes JSON of them with a
// [Converter].
package arguments

import (
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
)

// Stage has the parts of the arguments that are the same for all inputs of a task.
type Stage struct {
	Jobs  []string // the earlier job of each argument
	Lists [][]byte // the last len(Lists) arguments, each with all results of its job; see AppendResult
}

// Size returns the bytes of the lists. The stage can be nil.
func (s *Stage) Size() (n int) {
	if s != nil {
		for _, list := range s.Lists {
			n += len(list)
		}
	}
	return n
}

// Append appends the encoding of a stage, which can be nil.
func (s *Stage) Append(b []byte) []byte {
	b = wire.AppendBool(b, s != nil)
	if s == nil {
		return b
	}
	return frame.AppendBlobs(frame.AppendStrings(b, s.Jobs), s.Lists)
}

// ReadStage is the opposite of Append.
func ReadStage(r *wire.Reader) *Stage {
	if !r.Bool() {
		return nil
	}
	return &Stage{Jobs: frame.ReadStrings(r), Lists: frame.ReadBlobs(r)}
}

// The forms of a packed result.
const (
	valueForm   = iota // its JSON and its exact encoding follow
	outputForm         // likewise, but it is the output of a command
	refusalForm        // the text of an error follows, and takes the place of all results
)

// AppendResult appends a result to the packed results of an input, or to one of Stage.Lists. exact
// is the result in the encoding of package codec, or nil if its JSON suffices.
func AppendResult(b, json, exact []byte, isOutput bool) []byte {
	form := byte(valueForm)
	if isOutput {
		form = outputForm
	}
	return wire.AppendBytes(wire.AppendBytes(append(b, form), json), exact)
}

// Refusal returns a packed input for which Converter.Convert fails with the message.
func Refusal(message string) []byte { return wire.AppendString([]byte{refusalForm}, message) }
