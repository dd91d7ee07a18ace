package fsm

import (
	"bytes"

	"go.etcd.io/bbolt"

	"farm/fsm/overlay"
	"farm/scheduler/since"
)

// bbolt writes a whole page again when one of its records changes, and a page has at least two
// records however large they are. Chunks have random keys, so each new or removed one would cost
// several of its neighbours, in memory and on disk. A large chunk is therefore stored apart: in a
// bucket of its own, which has the key of the record. Earlier releases cannot read this.
const (
	apartLevel = since.StatedKinds // feature level from which chunks are stored apart
	apartBytes = 16 << 10          // least size of such a chunk
)

// The beginnings of the keys of the bodies and earlier outcomes of tasks, which are stored like
// chunks.
const bodyPrefix, earlierPrefix = "z/", "y/"

var apartKey = []byte("v") // of the only value in the bucket

// putRecord stores the sealed value of a record in a state of the given feature level.
func putRecord(records *bbolt.Bucket, key, sealed []byte, level uint64) error {
	mayBeApart := bytes.HasPrefix(key, []byte(overlay.ChunkPrefix)) || bytes.HasPrefix(key, []byte(bodyPrefix)) || bytes.HasPrefix(key, []byte(earlierPrefix))
	if len(sealed) < apartBytes || level < apartLevel || !mayBeApart {
		return records.Put(key, sealed)
	}
	own, err := records.CreateBucket(key)
	if err != nil {
		return err
	}
	return own.Put(apartKey, sealed)
}

// sealedValue returns the stored form of a record that a cursor has found with the value v, which
// is nil for a record that is stored apart.
func sealedValue(c *bbolt.Cursor, key, v []byte) []byte {
	if v == nil && key != nil {
		if own := c.Bucket().Bucket(key); own != nil {
			v = own.Get(apartKey)
			prefetch(v)
		}
	}
	return v
}
