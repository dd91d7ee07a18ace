package transfer

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/command/argv"
	"farm/internal/work/mapjob"
)

// CutOutcome encodes the outcome of a task, or some fields of it, as protobuf, and returns the
// manifest and the chunks of the encoding. It writes the byte fields itself, so that the chunks
// share memory with large values instead of copying them.
func CutOutcome(outcome *api.Outcome) (*api.Manifest, []chunk.Chunk, error) {
	var cutter sharingCutter
	var head []byte
	writeBytesField := func(field protoreflect.FieldDescriptor, b []byte) {
		head = protowire.AppendTag(head[:0], field.Number(), protowire.BytesType)
		head = protowire.AppendVarint(head, uint64(len(b)))
		cutter.write(head)
		cutter.write(b)
	}
	message, others := outcome.ProtoReflect(), &api.Outcome{}
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if !message.Has(field) {
			continue
		}
		switch {
		// The other fields are marshaled together at the end. Protobuf allows fields in any order.
		case field.Kind() != protoreflect.BytesKind:
			others.ProtoReflect().Set(field, message.Get(field))
		case field.IsList():
			list := message.Get(field).List()
			for j := range list.Len() {
				writeBytesField(field, list.Get(j).Bytes())
			}
		default:
			writeBytesField(field, message.Get(field).Bytes())
		}
	}
	b, err := proto.Marshal(others)
	if err != nil {
		return nil, nil, err
	}
	cutter.write(b)
	manifest, chunks := describe(slices.Values(cutter.finish()))
	return EncodeManifest(&manifest), chunks, nil
}

// FoldInputs copies the results from an outcome into the assignment of a fold, the task that
// combines the results of a map job. It leaves out the inputs that failed, and the inputs outside
// the given range, which is the fold's Work.FoldPart.
func FoldInputs(assign *api.Assign, outcome *api.Outcome, part *api.InputRange) {
	lacksJSON := map[int]bool{} // by the index of the result
	for _, m := range outcome.Missing {
		lacksJSON[int(m.Index)] = true
	}
	assign.ResultType = outcome.ResultType
	if outcome.ResultType == argv.OutputType {
		assign.Results = [][]byte{outcome.Value} // a command has one input
		return
	}
	assign.Results = slices.Grow(assign.Results, len(outcome.Results))
	for i, result := range outcome.Results {
		if len(result) == 0 || !mapjob.InPart(part, i) { // a failed input has an empty result
			continue
		}
		if lacksJSON[i] { // the outcome has the placeholder null, which is not the value
			result = nil
		}
		assign.Results = append(assign.Results, result)
		if i < len(outcome.Encoded) && len(outcome.Encoded[i]) > 0 {
			// Encoded runs parallel to Results, so earlier results without an encoding get nil.
			assign.Encoded = append(assign.Encoded, make([][]byte, len(assign.Results)-len(assign.Encoded))...)
			assign.Encoded[len(assign.Results)-1] = outcome.Encoded[i]
		}
	}
}
