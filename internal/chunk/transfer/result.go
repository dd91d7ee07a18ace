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
func CutOutcome(o *api.Outcome) (*api.Manifest, []chunk.Chunk, error) {
	var c sharingCutter
	var head []byte
	write := func(f protoreflect.FieldDescriptor, b []byte) {
		head = protowire.AppendTag(head[:0], f.Number(), protowire.BytesType)
		head = protowire.AppendVarint(head, uint64(len(b)))
		c.write(head)
		c.write(b)
	}
	all, others := o.ProtoReflect(), &api.Outcome{}
	fields := all.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case !all.Has(f): // the field is not set
		// The other fields are marshaled together at the end. Protobuf allows fields in any order.
		case f.Kind() != protoreflect.BytesKind:
			others.ProtoReflect().Set(f, all.Get(f))
		case f.IsList():
			list := all.Get(f).List()
			for j := range list.Len() {
				write(f, list.Get(j).Bytes())
			}
		default:
			write(f, all.Get(f).Bytes())
		}
	}
	b, err := proto.Marshal(others)
	if err != nil {
		return nil, nil, err
	}
	c.write(b)
	m, parts := describe(slices.Values(c.finish()))
	return EncodeManifest(&m), parts, nil
}

// FoldInputs puts the results in an outcome into the assignment of a fold, the task that combines
// the results of a map job. It leaves out the inputs that failed, and those outside the range part,
// which is Work.FoldPart.
func FoldInputs(a *api.Assign, o *api.Outcome, part *api.InputRange) {
	missing := map[int]bool{} // results without JSON
	for _, m := range o.Missing {
		missing[int(m.Index)] = true
	}
	a.ResultType = o.ResultType
	if o.ResultType == argv.OutputType {
		a.Results = [][]byte{o.Value} // a command has one input
		return
	}
	a.Results = slices.Grow(a.Results, len(o.Results))
	for i, r := range o.Results {
		if len(r) == 0 || !mapjob.InPart(part, i) { // a failed input has an empty result
			continue
		}
		if missing[i] {
			r = nil
		}
		a.Results = append(a.Results, r)
		if i < len(o.Encoded) && len(o.Encoded[i]) > 0 {
			// Encoded runs parallel to Results, so earlier results without an encoding get nil.
			a.Encoded = append(a.Encoded, make([][]byte, len(a.Results)-len(a.Encoded))...)
			a.Encoded[len(a.Results)-1] = o.Encoded[i]
		}
	}
}
