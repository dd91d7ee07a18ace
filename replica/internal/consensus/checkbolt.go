package consensus

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"farm/internal/base/disk/boltfile"
)

// The buckets of raft-boltdb.
const (
	boltLogBucket    = "logs"
	boltStableBucket = "conf"
)

const indexBytes = 8 // size of a key in boltLogBucket

// bucketChecks has the name of each bucket that a file may contain, and a check for its records.
type bucketChecks map[string]func(key, value []byte) error

// checkBolt checks a bbolt file before a log store opens it and writes to it. It checks the
// structure, the names of the buckets and their records. If damage to a name or key went unnoticed,
// the store would report that an entry, the term or the vote was never written.
func checkBolt(path string, buckets bucketChecks) error {
	if err := boltfile.Check(context.Background(), path); err != nil {
		return boltError(err)
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: lockTimeout, ReadOnly: true})
	if err != nil {
		return err
	}
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			check, known := buckets[string(name)]
			if !known {
				return fmt.Errorf("%w: %s has the unknown bucket %q", ErrCorrupt, path, name)
			}
			return b.ForEach(check)
		})
	})
	return errors.Join(err, db.Close())
}

// checkEntryKey checks the key of a log entry. The entry itself is checked when it is read.
func checkEntryKey(key, _ []byte) error {
	if len(key) != indexBytes {
		return fmt.Errorf("%w: the key of an entry has %d bytes", ErrCorrupt, len(key))
	}
	return nil
}

// checkStableValue checks the term or the vote against its checksum, which also covers the key.
func checkStableValue(key, stored []byte) error {
	if !isValueIntact(key, stored) {
		return fmt.Errorf("%w: %q does not match its checksum", ErrCorrupt, key)
	}
	return nil
}

// boltError wraps an error of package boltfile in ErrCorrupt if it reports damage.
func boltError(err error) error {
	if boltfile.IsDamage(err) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}
