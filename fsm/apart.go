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
// bucket of its own, which has the key of the record. Releases below the feature level
// ownBucketLevel cannot read this.
const (
	ownBucketLevel = since.StatedKinds // feature level from which chunks are stored apart
	ownBucketBytes = 16 << 10          // least size of such a chunk
)

// Two further kinds of large records are stored apart: the bodies of tasks, and the outcomes of
// their earlier attempts. These are the prefixes of their keys.
const bodyPrefix, earlierPrefix = "z/", "y/"

var ownBucketKey = []byte("v") // of the only value in the bucket

// putRecord stores a record in a state of the given feature level. A sealed value is followed by
// its checksum.
func putRecord(records *bbolt.Bucket, key, sealed []byte, level uint64) error {
	mayBeApart := bytes.HasPrefix(key, []byte(overlay.ChunkPrefix)) ||
		bytes.HasPrefix(key, []byte(bodyPrefix)) ||
		bytes.HasPrefix(key, []byte(earlierPrefix))
	if len(sealed) < ownBucketBytes || level < ownBucketLevel || !mayBeApart {
		return records.Put(key, sealed)
	}
	bucket, err := records.CreateBucket(key)
	if err != nil {
		return err
	}
	return bucket.Put(ownBucketKey, sealed)
}

// sealedValue returns the value, with its checksum, of the record at a cursor. key and v are the
// results of the cursor. bbolt gives nil for v if the key names a bucket: then the record is stored
// apart.
func sealedValue(c *bbolt.Cursor, key, v []byte) []byte {
	if v == nil && key != nil {
		if bucket := c.Bucket().Bucket(key); bucket != nil {
			v = bucket.Get(ownBucketKey)
			prefetch(v)
		}
	}
	return v
}
