package datafile

import (
	"encoding/binary"
	"encoding/json"
)

const (
	// maxKeptBytes is the size up to which checked records stay in memory, so that their files are
	// parsed only once. The client of a job holds as many bytes of unfinished inputs anyway.
	maxKeptBytes = 64 << 20
	// keptBlockBytes is the usual size of a block of records.
	keptBlockBytes = 64 << 10
)

// keptRecords holds records in blocks, each record after its length.
type keptRecords struct {
	blocks  [][]byte
	bytes   int  // the capacity of all blocks
	tooMany bool // the records have exceeded maxKeptBytes, and all were dropped
}

func (k *keptRecords) add(record []byte) {
	if k.tooMany {
		return
	}
	last := len(k.blocks) - 1
	need := binary.MaxVarintLen64 + len(record)
	if last < 0 || cap(k.blocks[last])-len(k.blocks[last]) < need {
		size := max(need, keptBlockBytes)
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

// all yields the records in their order. It never yields an error.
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
