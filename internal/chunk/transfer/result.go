package transfer

import (
	"cmp"
	"errors"
	"slices"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/base/memory/headroom"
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

// packedMark begins the results of a block, which are an Outcome that is compressed with Snappy. No
// protobuf message begins with this byte.
const packedMark = 0

// MaxPackedBytes is the greatest size of results that PackOutcome compresses.
const MaxPackedBytes = 64 << 20

// resultsField is the number of the field Outcome.results.
const resultsField = 8

// PackOutcome is CutOutcome for the results of a block, which it compresses.
func PackOutcome(outcome *api.Outcome) (*api.Manifest, []chunk.Chunk, error) {
	rest, err := proto.Marshal(&api.Outcome{Value: outcome.Value, Encoded: outcome.Encoded, Exact: outcome.Exact, ResultType: outcome.ResultType, Missing: outcome.Missing})
	if err != nil {
		return nil, nil, err
	}
	packed := mapjob.Compress([]byte{packedMark}, func(b []byte) []byte { return append(mapjob.AppendList(b, resultsField, outcome.Results), rest...) })
	// No later value shares a part of these bytes, so they need no search for boundaries.
	manifest, chunks := describe(slices.Chunk(packed, chunk.MaxBytes))
	return EncodeManifest(&manifest), chunks, nil
}

// Unmarshal decodes a message from the content of its chunks, which the caller gives up. It returns a *headroom.Error if the
// process lacks the memory for that.
func Unmarshal(content []byte, into proto.Message) (err error) {
	size, isPacked := len(content), len(content) > 0 && content[0] == packedMark
	if isPacked {
		if size, err = s2.DecodedLen(content[1:]); err != nil || size > 2*MaxPackedBytes {
			return errors.New("the results of a block are damaged")
		}
	}
	shortage := headroom.Use(int64(size), func() {
		if isPacked {
			content, err = s2.Decode(nil, content[1:])
		}
		if err == nil {
			err = bulk.UnmarshalOwned(content, into)
		}
	})
	return cmp.Or(shortage, err)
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
		if lacksJSON[i] && mapjob.LacksJSON(result) { // the outcome has the placeholder null, which is not the value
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
