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
// bucket of its own, which has the key of the record. Releases below the feature level apartLevel
// cannot read this.
const (
	apartLevel = since.StatedKinds // feature level from which chunks are stored apart
	apartBytes = 16 << 10          // least size of such a chunk
)

// Two further kinds of large records are stored apart: the bodies of tasks, and the outcomes of
// their earlier attempts. These are the prefixes of their keys.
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

// sealedValue returns the value, with its checksum, of the record at a cursor. key and v are the
// results of the cursor. bbolt gives nil for v if the key names a bucket: then the record is stored
// apart.
func sealedValue(c *bbolt.Cursor, key, v []byte) []byte {
	if v == nil && key != nil {
		if own := c.Bucket().Bucket(key); own != nil {
			v = own.Get(apartKey)
			prefetch(v)
		}
	}
	return v
}
