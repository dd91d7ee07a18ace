package bulk

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
)

// This file encodes and decodes the messages that carry chunks, the pieces of large values, without
// copying the chunks.

// chunksNumber is the number of the field with the chunks, in all messages that carry them.
const chunksNumber = 2

// chunksOf returns a pointer to the field with the chunks of a message, or nil if the message is
// nil or carries no chunks. Protobuf names say "parts" for chunks.
func chunksOf(m proto.Message) *[][]byte {
	switch msg := m.(type) {
	case *api.PutParts:
		if msg != nil {
			return &msg.Parts
		}
	case *api.StoreCopies:
		if msg != nil {
			return &msg.Parts
		}
	case *api.PartsFound:
		if msg != nil {
			return &msg.Parts
		}
	}
	return nil
}

// HasChunks reports whether the type of a message carries chunks of large values.
func HasChunks(m proto.Message) bool { return chunksOf(m) != nil }

// MarshalChunks returns the encoding of a message with chunks, as byte slices to be sent in order.
// They share memory with its chunks.
func MarshalChunks(m proto.Message) ([][]byte, error) {
	others := m.ProtoReflect().New()
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Number() != chunksNumber {
			others.Set(f, v)
		}
		return true
	})
	others.SetUnknown(m.ProtoReflect().GetUnknown())
	head, err := proto.Marshal(others.Interface())
	pieces := [][]byte{head}
	for _, chunk := range *chunksOf(m) {
		tag := protowire.AppendTag(nil, chunksNumber, protowire.BytesType)
		pieces = append(pieces, protowire.AppendVarint(tag, uint64(len(chunk))), chunk)
	}
	return slices.DeleteFunc(pieces, func(b []byte) bool { return len(b) == 0 }), err
}

// UnmarshalChunks is like proto.Unmarshal for a message that HasChunks. Its chunks share memory
// with b.
func UnmarshalChunks(b []byte, m proto.Message) error {
	var chunks [][]byte
	var others []byte
	for len(b) > 0 {
		number, typ, size := protowire.ConsumeField(b)
		if size < 0 {
			return protowire.ParseError(size)
		}
		if number == chunksNumber && typ == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(b)
			chunk, _ := protowire.ConsumeBytes(b[tagSize:])
			chunks = append(chunks, slices.Clip(chunk))
		} else {
			others = append(others, b[:size]...)
		}
		b = b[size:]
	}
	err := proto.Unmarshal(others, m)
	*chunksOf(m) = chunks
	return err
}
