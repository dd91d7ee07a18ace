package text

import (
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // registers the codec that codec uses
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"farm/internal/wire/bulk"
)

// codec encodes messages as gRPC does by default. It repairs a message that cannot be
// encoded, because gRPC would close the stream.
type codec struct {
	encoding.CodecV2
	repair func(proto.Message) proto.Message
}

// NewCodec returns a codec for the streams of farm. It sends the result of repair in place
// of a message that cannot be encoded.
func NewCodec(repair func(proto.Message) proto.Message) encoding.CodecV2 {
	return codec{encoding.GetCodecV2("proto"), repair}
}

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	data, err := c.CodecV2.Marshal(v)
	if m, ok := v.(proto.Message); ok && err != nil {
		return c.CodecV2.Marshal(c.repair(m))
	}
	return data, err
}

// Unmarshal implements encoding.CodecV2.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(proto.Message)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	return bulk.Unmarshal(buf.ReadOnlyData(), m)
}
