package datafile

import (
	"encoding/binary"
	"encoding/json"
)

const (
	// maxKeptBytes is the size up to which checked records stay in memory, so that their files are
	// parsed only once. A map holds as many bytes of inputs ahead of its results anyway.
	maxKeptBytes = 64 << 20
	// keptBlock is the usual size of a block of them.
	keptBlock = 64 << 10
)

// keptRecords holds records in blocks, each record after its length.
type keptRecords struct {
	blocks  [][]byte
	bytes   int
	tooMany bool // the records are dropped
}

func (k *keptRecords) add(record []byte) {
	if k.tooMany {
		return
	}
	last, need := len(k.blocks)-1, binary.MaxVarintLen64+len(record)
	if last < 0 || cap(k.blocks[last])-len(k.blocks[last]) < need {
		size := max(need, keptBlock)
		k.bytes += size
		if k.bytes > maxKeptBytes {
			k.blocks, k.tooMany = nil, true
			return
		}
		k.blocks = append(k.blocks, make([]byte, 0, size))
		last++
	}
	k.blocks[last] = append(binary.AppendUvarint(k.blocks[last], uint64(len(record))), record...)
}

func (k *keptRecords) all(yield func(json.RawMessage, error) bool) {
	for _, b := range k.blocks {
		for len(b) > 0 {
			size, start := binary.Uvarint(b)
			end := start + int(size)
			if !yield(b[start:end:end], nil) {
				return
			}
			b = b[end:]
		}
	}
}
