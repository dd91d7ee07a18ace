// Package outcome reads the results in the stored outcome of a task, which is an encoded
// api.Outcome.
//
// Only pipelines need these results: whether a task of a later job waits, is skipped or reuses a
// result depends on single inputs of an earlier job. The generated decoder of package api cannot
// serve, because what it decodes changes with each version, and replicas must agree. The fields
// that this package reads never change.
package outcome

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// Protobuf field numbers of api.Outcome, api.InputError and api.TaskError.
const (
	outcomeValue     = 1
	outcomeError     = 7
	outcomeResults   = 8
	outcomeFailed    = 50
	outcomeEncoded   = 150
	outcomeDiscarded = 525
	outcomeExact     = 2537
	outcomeTreatment = 2540
	outcomeChanged   = 2541
	outcomeLostLink  = 2542

	inputIndex = 1
	inputError = 2

	errorKind    = 1
	errorMessage = 2
)

// Outcome has the results of one task, which can have a batch of inputs. Its slices refer to the
// bytes from which it was read.
type Outcome struct {
	Value     []byte        // the result of the task itself
	Error     Error         // the error of the task itself
	Failed    map[int]Error // the errors of single inputs, by their index in the batch
	Discarded bool          // the task has not kept its created files
	LostLink  bool          // the task has created a link that is not among its files

	// These lists have the results of a batch by the index of the input. Each list is one form of
	// the results, from the field of api.Outcome with the same name. results has JSON.
	results, encoded, exact [][]byte
}

// Error is the error of a task or of one input.
type Error struct{ Kind, Message string }

// Read decodes an outcome. It stops at the first damaged field, and returns what precedes it.
func Read(b []byte) *Outcome {
	o := &Outcome{}
	for number, value := range fields(b) {
		switch number {
		case outcomeValue:
			o.Value = value.bytes
		case outcomeError:
			o.Error = readError(value.bytes)
		case outcomeResults:
			o.results = append(o.results, value.bytes)
		case outcomeFailed:
			o.addFailed(value.bytes)
		case outcomeEncoded:
			o.encoded = append(o.encoded, value.bytes)
		case outcomeDiscarded:
			o.Discarded = len(value.bytes) > 0
		case outcomeLostLink:
			o.LostLink = len(value.bytes) > 0
		case outcomeExact:
			o.exact = append(o.exact, value.bytes)
		}
	}
	return o
}

// ReadTreatment returns the fields Treatment and ChangedFile of an outcome.
func ReadTreatment(b []byte) (words []string, changedFile string) {
	for number, value := range fields(b) {
		switch number {
		case outcomeTreatment:
			words = append(words, string(value.bytes))
		case outcomeChanged:
			changedFile = string(value.bytes)
		}
	}
	return words, changedFile
}

// Result returns the JSON of an input's result in a batch, or nil.
func (o *Outcome) Result(index int) []byte { return elementOrNil(o.results, index) }

// Forms returns all stored forms of an input's result, of which some are nil.
func (o *Outcome) Forms(index int) [4][]byte {
	return [...][]byte{o.Value, elementOrNil(o.results, index), elementOrNil(o.encoded, index), elementOrNil(o.exact, index)}
}

func elementOrNil(list [][]byte, index int) []byte {
	if index >= len(list) {
		return nil
	}
	return list[index]
}

// addFailed decodes an api.InputError, and adds it to Failed.
func (o *Outcome) addFailed(b []byte) {
	var index int
	var failure Error
	for number, value := range fields(b) {
		switch number {
		case inputIndex:
			index = int(uint32(value.varint))
		case inputError:
			failure = readError(value.bytes)
		}
	}
	if o.Failed == nil {
		o.Failed = map[int]Error{}
	}
	o.Failed[index] = failure
}

// readError decodes an api.TaskError.
func readError(b []byte) (failure Error) {
	for number, value := range fields(b) {
		switch number {
		case errorKind:
			failure.Kind = string(value.bytes)
		case errorMessage:
			failure.Message = string(value.bytes)
		}
	}
	return failure
}

// field is the value of a protobuf field. It is zero unless the wire type is bytes or varint.
type field struct {
	bytes  []byte
	varint uint64
}

// fields iterates over the fields of an encoded message, up to the first damaged field.
func fields(b []byte) iter.Seq2[protowire.Number, field] {
	return func(yield func(protowire.Number, field) bool) {
		for len(b) > 0 {
			number, kind, size := protowire.ConsumeField(b)
			if size < 0 {
				return
			}
			_, _, tagSize := protowire.ConsumeTag(b)
			var value field
			switch kind {
			case protowire.BytesType:
				value.bytes, _ = protowire.ConsumeBytes(b[tagSize:])
			case protowire.VarintType:
				value.varint, _ = protowire.ConsumeVarint(b[tagSize:])
			default: // no field of interest has another wire type
			}
			if !yield(number, value) {
				return
			}
			b = b[size:]
		}
	}
}
