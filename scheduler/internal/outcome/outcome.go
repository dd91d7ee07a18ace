// Package outcome reads the results in the stored outcome of a task, which is an encoded
// api.Outcome.
//
// Only pipelines need that: a later stage waits, is skipped or is reused because of single inputs
// of an earlier one. Package api cannot serve, because what it decodes changes with each version,
// and replicas must agree. The fields here never change.
package outcome

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// Fields of api.Outcome, api.InputError and api.TaskError.
const (
	outcomeValue     = 1
	outcomeError     = 7
	outcomeResults   = 8
	outcomeFailed    = 50
	outcomeEncoded   = 150
	outcomeDiscarded = 525
	outcomeExact     = 2537

	inputIndex = 1
	inputError = 2

	errorKind    = 1
	errorMessage = 2
)

// Outcome refers to the bytes from which it was read.
type Outcome struct {
	Value     []byte
	Error     Error
	Failed    map[int]Error // by the index of the input
	Discarded bool          // the task has not kept its created files

	results, encoded, exact [][]byte
}

// Error is the error of a task or of one input.
type Error struct{ Kind, Message string }

// Read returns the fields up to the first one that is damaged.
func Read(b []byte) *Outcome {
	o := &Outcome{}
	for number, f := range fields(b) {
		switch number {
		case outcomeValue:
			o.Value = f.bytes
		case outcomeError:
			o.Error = readError(f.bytes)
		case outcomeResults:
			o.results = append(o.results, f.bytes)
		case outcomeFailed:
			o.addFailed(f.bytes)
		case outcomeEncoded:
			o.encoded = append(o.encoded, f.bytes)
		case outcomeDiscarded:
			o.Discarded = len(f.bytes) > 0
		case outcomeExact:
			o.exact = append(o.exact, f.bytes)
		}
	}
	return o
}

// Result returns the JSON of an input's result in a batch, or nil.
func (o *Outcome) Result(index int) []byte { return at(o.results, index) }

// Forms returns all stored forms of an input's result, of which some are nil.
func (o *Outcome) Forms(index int) [4][]byte {
	return [...][]byte{o.Value, at(o.results, index), at(o.encoded, index), at(o.exact, index)}
}

func at(list [][]byte, index int) []byte {
	if index >= len(list) {
		return nil
	}
	return list[index]
}

func (o *Outcome) addFailed(b []byte) {
	var index int
	var e Error
	for number, f := range fields(b) {
		switch number {
		case inputIndex:
			index = int(uint32(f.number))
		case inputError:
			e = readError(f.bytes)
		}
	}
	if o.Failed == nil {
		o.Failed = map[int]Error{}
	}
	o.Failed[index] = e
}

func readError(b []byte) (e Error) {
	for number, f := range fields(b) {
		switch number {
		case errorKind:
			e.Kind = string(f.bytes)
		case errorMessage:
			e.Message = string(f.bytes)
		}
	}
	return e
}

// field is the value of a field, which is zero unless it has bytes or a varint.
type field struct {
	bytes  []byte
	number uint64
}

func fields(b []byte) iter.Seq2[protowire.Number, field] {
	return func(yield func(protowire.Number, field) bool) {
		for len(b) > 0 {
			number, kind, size := protowire.ConsumeField(b)
			if size < 0 {
				return
			}
			_, _, tagSize := protowire.ConsumeTag(b)
			var f field
			switch kind {
			case protowire.BytesType:
				f.bytes, _ = protowire.ConsumeBytes(b[tagSize:])
			case protowire.VarintType:
				f.number, _ = protowire.ConsumeVarint(b[tagSize:])
			default:
			}
			if !yield(number, f) {
				return
			}
			b = b[size:]
		}
	}
}
