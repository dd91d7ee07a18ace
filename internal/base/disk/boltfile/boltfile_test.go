package boltfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"farm/internal/testutil/diskreplay"
)

// add creates a bucket in a transaction.
func add(path, bucket string) error {
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte(bucket))
		return err
	})
	return errors.Join(err, db.Close())
}

func has(path, bucket string) (found bool, err error) {
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		return false, err
	}
	err = db.View(func(tx *bbolt.Tx) error {
		found = tx.Bucket([]byte(bucket)) != nil
		return nil
	})
	return found, errors.Join(err, db.Close())
}

// checkCuts opens the file that each crash leaves.
func checkCuts(t *testing.T, r *diskreplay.Recording) {
	t.Helper()
	for c := range r.Cuts(t) {
		path := filepath.Join(c.Store(t), "file")
		if err := Prepare(path); err != nil {
			t.Errorf("%v: %v", c, err)
			continue
		}
		found, err := has(path, "a")
		if err != nil || !found && len(c.Marks) > 0 {
			t.Errorf("%v: the acknowledged bucket is there: %v, %v", c, found, err)
		}
		if err := add(path, "b"); err != nil {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func TestCreate(t *testing.T) {
	checkCuts(t, diskreplay.Record(t, nil, func(dir string, mark func(string)) error {
		path := filepath.Join(dir, "file")
		if err := errors.Join(Prepare(path), add(path, "a")); err != nil {
			return err
		}
		mark("added")
		return nil
	}))
}

// Older versions of farm let bbolt create the file in place. A crash could interrupt that.
func TestCreatedInPlace(t *testing.T) {
	checkCuts(t, diskreplay.Record(t, nil, func(dir string, mark func(string)) error {
		if err := add(filepath.Join(dir, "file"), "a"); err != nil {
			return err
		}
		d, err := os.Open(dir)
		if err != nil {
			return err
		}
		defer d.Close()
		if err := d.Sync(); err != nil {
			return err
		}
		mark("added")
		return nil
	}))
}

func TestFileWithoutItsEnd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	for _, bucket := range []string{"a", "b", "c"} {
		if err := add(path, bucket); err != nil {
			t.Fatal(err)
		}
	}
	if err := Prepare(path); err != nil {
		t.Fatal(err)
	}
	for _, size := range []int64{5 * 4096, 4 * 4096, 5000, 4096, 10} {
		if err := os.Truncate(path, size); err != nil {
			t.Fatal(err)
		}
		if err := Prepare(path); !errors.Is(err, ErrShort) {
			t.Errorf("cut to %d bytes: %v", size, err)
		}
	}
}
