package route

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
)

// A node learns what a message of calls asks for only by decoding it, and every token can send one.
// Two bytes can stand for a whole call, so the node first estimates the memory of the decoded form.

const (
	// MaxDecodedBytes is the estimated memory that the elements of one message of calls can need.
	MaxDecodedBytes = 64 << 20

	// The estimates of the decoded sizes, in bytes.
	callMemory    = 1 << 10 // a call with its reply
	messageMemory = 256     // any other protobuf message
	elementMemory = 32      // a string or byte slice in a list

	// uncheckedBytes is the size up to which a message cannot reach the limit, because each call in
	// it needs at least two bytes.
	uncheckedBytes = MaxDecodedBytes / callMemory * 2
	// maxNesting is more than the depth of the messages in any call.
	maxNesting = 32
)

// callCodec refuses messages of calls that are too large to decode. Its Marshal is in budget.go.
type callCodec struct{ encoding.CodecV2 }

// LimitCalls returns a codec for the server of a node.
func LimitCalls(c encoding.CodecV2) encoding.CodecV2 { return callCodec{c} }

// Unmarshal implements encoding.CodecV2.
func (c callCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if data.Len() <= uncheckedBytes {
		return c.CodecV2.Unmarshal(data, v)
	}
	var descriptor protoreflect.MessageDescriptor
	switch m := v.(type) {
	case *api.Calls:
		descriptor = m.ProtoReflect().Descriptor()
	case *api.Call:
		descriptor = m.ProtoReflect().Descriptor()
	default:
		return c.CodecV2.Unmarshal(data, v)
	}
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer whole.Free()
	if needed := decodedBytes(whole.ReadOnlyData(), descriptor, 0); needed > MaxDecodedBytes {
		return fmt.Errorf("the elements of the message would need %d bytes of memory, the limit is %d", needed, MaxDecodedBytes)
	}
	return c.CodecV2.Unmarshal(mem.BufferSlice{whole}, v)
}

// decodedBytes estimates the memory that the structs and list elements of an encoded message need
// after decoding, without the contents of their strings. It stops at invalid bytes, which the
// decoder will report.
func decodedBytes(b []byte, descriptor protoreflect.MessageDescriptor, depth int) (total int) {
	if depth > maxNesting {
		return len(b) * messageMemory // assume the worst instead of recursing further
	}
	var field protoreflect.FieldDescriptor
	var lastNumber protowire.Number
	for len(b) > 0 {
		number, typ, tagSize := protowire.ConsumeTag(b)
		if tagSize < 0 {
			break
		}
		size := protowire.ConsumeFieldValue(number, typ, b[tagSize:])
		if size < 0 {
			break
		}
		if number != lastNumber { // the elements of a list need only one lookup
			field = descriptor.Fields().ByNumber(number)
			lastNumber = number
		}
		if field != nil && typ == protowire.BytesType { // a message, a string or a packed list
			content, _ := protowire.ConsumeBytes(b[tagSize:])
			total += fieldBytes(content, field, depth)
		}
		b = b[tagSize+size:]
	}
	return total
}

// fieldBytes is decodedBytes for one occurrence of a field.
func fieldBytes(content []byte, field protoreflect.FieldDescriptor, depth int) int {
	inner := field.Message() // nil unless the field has messages
	switch {
	case inner == nil && field.IsList():
		return elementMemory
	case inner == nil:
		return 0
	case field.IsMap(): // an entry has a key and a value
		return 2*elementMemory + decodedBytes(content, inner, depth+1)
	case inner.Name() == "Call":
		return callMemory + decodedBytes(content, inner, depth+1)
	}
	return messageMemory + decodedBytes(content, inner, depth+1)
}
