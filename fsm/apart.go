package fsm

import (
	"bytes"
	"os"
	"slices"
	"unsafe"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"farm/scheduler"
)

// bbolt writes a whole page again when one of its records changes, and a page has at least two records
// however large they are. Chunks have random keys, so each new or removed one would cost several of its
// neighbours, in memory and on disk. A large chunk is therefore stored apart: in a bucket of its own, which
// has the key of the record. Earlier releases cannot read this.
const (
	apartLevel = scheduler.StatedKinds // feature level from which chunks are stored apart
	apartBytes = 16 << 10              // least size of such a chunk
)

const chunkPrefix = "p/"

var apartKey = []byte("v") // of the only value in the bucket

// putRecord stores the sealed value of a record in a state of the given feature level.
func putRecord(records *bbolt.Bucket, key, sealed []byte, level uint64) error {
	if len(sealed) < apartBytes || level < apartLevel || !bytes.HasPrefix(key, []byte(chunkPrefix)) {
		return records.Put(key, sealed)
	}
	own, err := records.CreateBucket(key)
	if err != nil {
		return err
	}
	return own.Put(apartKey, sealed)
}

// sealedValue returns the stored form of a record that a cursor has found with the value v, which is nil for
// a record that is stored apart.
func sealedValue(c *bbolt.Cursor, key, v []byte) []byte {
	if v == nil && key != nil {
		if own := c.Bucket().Bucket(key); own != nil {
			v = own.Get(apartKey)
			prefetch(v)
		}
	}
	return v
}

// prefetchBytes is the size that Linux reads ahead for one request, even with its smallest usual setting.
const prefetchBytes = 128 << 10

// prefetch lets the kernel read a value of the state file in large pieces. bbolt turns reading ahead off,
// so a chunk that is not in memory would cost one access to the disk for each page.
func prefetch(value []byte) {
	if len(value) == 0 {
		return
	}
	start := unsafe.Pointer(&value[0])
	inPage := int(uintptr(start) % uintptr(os.Getpagesize()))
	for piece := range slices.Chunk(unsafe.Slice((*byte)(unsafe.Add(start, -inPage)), inPage+len(value)), prefetchBytes) {
		_ = unix.Madvise(piece, unix.MADV_WILLNEED) // only a hint
	}
}
