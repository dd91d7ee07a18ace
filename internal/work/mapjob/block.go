package mapjob

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/encoding/protowire"

	"farm/internal/api"
	"farm/internal/api/bulk"
)

// A batch can travel as a block: its client encodes and compresses the inputs once, and the nodes
// store and pass on these bytes unread. The worker does the same with the results. Only a worker of
// level 13 knows blocks, so such a task needs that level.

// maxBlockBytes limits the inputs of a block before their compression. It equals the limit of a task,
// so that the farm can store any of them in a task without a block.
const maxBlockBytes = 1 << 20

// The numbers of the fields Work.inputs and Work.originals.
const inputsField, originalsField = 3, 1641

// InputCount returns the number of a task's inputs, also if they are in a block.
func InputCount(work *api.Work) int {
	if len(work.GetBlock()) > 0 {
		return int(work.BlockInputs)
	}
	return len(work.GetInputs())
}

// Pack moves the inputs of a batch into a block.
func Pack(work *api.Work) {
	work.Block = Compress(nil, func(b []byte) []byte {
		return AppendList(AppendList(b, inputsField, work.Inputs), originalsField, work.Originals)
	})
	work.BlockInputs = uint32(len(work.Inputs))
	work.Inputs, work.Originals = nil, nil
}

// buffers has the memory that Compress needs for a moment. Fresh memory would cost as much as the
// compression.
var buffers = sync.Pool{New: func() any { return new(buffer) }}

type buffer struct{ plain, compressed []byte }

// Compress returns a head, followed by the compressed form of the bytes that a function appends.
func Compress(head []byte, appendPlain func([]byte) []byte) []byte {
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)
	b.plain = appendPlain(b.plain[:0])
	b.compressed = s2.EncodeSnappy(b.compressed[:cap(b.compressed)], b.plain)
	return slices.Concat(head, b.compressed)
}

// AppendList appends the protobuf encoding of a repeated field of bytes.
func AppendList(b []byte, field protowire.Number, list [][]byte) []byte {
	tag := protowire.EncodeTag(field, protowire.BytesType)
	size := 0
	for _, element := range list {
		size += protowire.SizeBytes(len(element))
	}
	b = slices.Grow(b, size+len(list)*protowire.SizeVarint(tag))
	for _, element := range list {
		b = append(binary.AppendUvarint(binary.AppendUvarint(b, tag), uint64(len(element))), element...)
	}
	return b
}

// CheckBlock returns an error if a task has a block that its farm must not store. It does not open
// the block.
func CheckBlock(work *api.Work) error {
	if len(work.Block) == 0 && work.BlockInputs == 0 {
		return nil
	}
	size, err := s2.DecodedLen(work.Block)
	switch {
	case err != nil, len(work.Inputs)+len(work.Originals) > 0:
		return errors.New("the block of inputs is damaged")
	case size > maxBlockBytes || work.BlockInputs == 0 || work.BlockInputs > BlockBatch:
		return fmt.Errorf("a block has %d inputs with %d bytes; the limits are %d and %d", work.BlockInputs, size, BlockBatch, maxBlockBytes)
	}
	return nil
}

// DecodeWork decodes the work of a task, and opens its block. BlockInputs then only tells that it had
// one.
func DecodeWork(body []byte, work *api.Work) error {
	if err := bulk.Unmarshal(body, work); err != nil || len(work.Block) == 0 {
		return err
	}
	if err := CheckBlock(work); err != nil {
		return err
	}
	plain, err := s2.Decode(nil, work.Block)
	if err != nil {
		return err
	}
	var lists api.Work
	if err := bulk.UnmarshalOwned(plain, &lists); err != nil {
		return err
	}
	if len(lists.Inputs) != int(work.BlockInputs) {
		return fmt.Errorf("a block has %d inputs instead of %d", len(lists.Inputs), work.BlockInputs)
	}
	work.Inputs, work.Originals, work.Block = lists.Inputs, lists.Originals, nil
	return nil
}
