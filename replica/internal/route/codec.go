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

	// The estimates for a call with its reply, for another message, and for an element of another
	// list.
	callMemory, messageMemory, elementMemory = 1 << 10, 256, 32
	// uncheckedBytes is the size up to which a message cannot reach the limit, because each call in
	// it needs at least two bytes.
	uncheckedBytes = MaxDecodedBytes / callMemory * 2
	// maxNesting is more than the depth of the messages in any call.
	maxNesting = 32
)

// callCodec refuses messages of calls that are too large to decode.
type callCodec struct{ encoding.CodecV2 }

// LimitCalls returns a codec for the server of a node.
func LimitCalls(c encoding.CodecV2) encoding.CodecV2 { return callCodec{c} }

// Unmarshal implements encoding.CodecV2.
func (c callCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if data.Len() <= uncheckedBytes {
		return c.CodecV2.Unmarshal(data, v)
	}
	var kind protoreflect.MessageDescriptor
	switch m := v.(type) {
	case *api.Calls:
		kind = m.ProtoReflect().Descriptor()
	case *api.Call:
		kind = m.ProtoReflect().Descriptor()
	default:
		return c.CodecV2.Unmarshal(data, v)
	}
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer whole.Free()
	if n := decodedBytes(whole.ReadOnlyData(), kind, 0); n > MaxDecodedBytes {
		return fmt.Errorf("the elements of the message would need %d bytes of memory, the limit is %d", n, MaxDecodedBytes)
	}
	return c.CodecV2.Unmarshal(mem.BufferSlice{whole}, v)
}

// decodedBytes estimates the memory of the elements in an encoded message, without their contents.
// It leaves mistakes to the decoder.
func decodedBytes(b []byte, kind protoreflect.MessageDescriptor, depth int) (n int) {
	if depth > maxNesting {
		return len(b) * messageMemory
	}
	var field protoreflect.FieldDescriptor
	for last := protowire.Number(0); len(b) > 0; {
		number, typ, tagSize := protowire.ConsumeTag(b)
		if tagSize < 0 {
			break
		}
		size := protowire.ConsumeFieldValue(number, typ, b[tagSize:])
		if size < 0 {
			break
		}
		if number != last {
			field, last = kind.Fields().ByNumber(number), number
		}
		if field != nil && typ == protowire.BytesType {
			content, _ := protowire.ConsumeBytes(b[tagSize:])
			n += fieldBytes(content, field, depth)
		}
		b = b[tagSize+size:]
	}
	return n
}

// fieldBytes is decodedBytes for one occurrence of a field.
func fieldBytes(content []byte, field protoreflect.FieldDescriptor, depth int) int {
	inner := field.Message()
	switch {
	case inner == nil && field.IsList():
		return elementMemory
	case inner == nil:
		return 0
	case field.IsMap():
		return 2*elementMemory + decodedBytes(content, inner, depth+1)
	case inner.Name() == "Call":
		return callMemory + decodedBytes(content, inner, depth+1)
	}
	return messageMemory + decodedBytes(content, inner, depth+1)
}
