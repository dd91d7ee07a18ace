package text

import (
	"bytes"

	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // registers the codec that codec uses
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"farm/internal/api/bulk"
)

// This file has the gRPC codec of farm's streams. It repairs messages with invalid text, and avoids
// copies of large data with the help of package bulk.

// buffers is a pool with more sizes than gRPC's own pool, which takes and clears a buffer of 1 MiB
// for each message of more than 32 KiB.
var buffers = mem.NewTieredBufferPool(4<<10, 16<<10, 32<<10, 64<<10, 128<<10, 256<<10, 512<<10, 1<<20, 2<<20)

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
	m, ok := v.(proto.Message)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	data, err := encode(m)
	if err != nil {
		return encode(c.repair(m))
	}
	return data, nil
}

func encode(m proto.Message) (mem.BufferSlice, error) {
	if bulk.HasChunks(m) {
		return encodeChunks(m)
	}
	// A message that consists of one large piece of data is sent without a copy of that data.
	if head, data := bulk.MarshalPiece(m); head != nil {
		return mem.BufferSlice{mem.SliceBuffer(head), mem.SliceBuffer(data)}, nil
	}
	size := proto.Size(m)
	measured := proto.MarshalOptions{UseCachedSize: true}
	if mem.IsBelowBufferPoolingThreshold(size) {
		b, err := measured.Marshal(m)
		return mem.BufferSlice{mem.SliceBuffer(b)}, err
	}
	b := buffers.Get(size)
	_, err := measured.MarshalAppend((*b)[:0], m)
	return mem.BufferSlice{mem.NewBuffer(b, buffers)}, err
}

// encodeChunks encodes a message with chunks, which are the pieces of large values and files. It
// does not copy the chunks, so they must not change while gRPC sends them.
func encodeChunks(m proto.Message) (data mem.BufferSlice, err error) {
	pieces, err := bulk.MarshalChunks(m)
	for _, b := range pieces {
		data = append(data, mem.SliceBuffer(b))
	}
	return data, err
}

// join returns a copy of some data. Unlike Materialize, it does not clear the memory first.
func join(data mem.BufferSlice) []byte {
	pieces := make([][]byte, len(data))
	for i, b := range data {
		pieces[i] = b.ReadOnlyData()
	}
	return bytes.Join(pieces, nil)
}

// Unmarshal implements encoding.CodecV2.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(proto.Message)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	if bulk.HasChunks(m) {
		return bulk.UnmarshalChunks(join(data), m)
	}
	whole := func() []byte { return join(data) }
	if len(data) > 0 && bulk.UnmarshalPiece(data[0].ReadOnlyData(), data.Len(), whole, m) {
		return nil
	}
	buf := data.MaterializeToBuffer(buffers)
	defer buf.Free()
	return bulk.Unmarshal(buf.ReadOnlyData(), m)
}
