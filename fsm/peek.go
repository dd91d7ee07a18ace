package fsm

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// Peek returns the feature level and the members of the state in dir, without a write and without
// loading the state. Both are zero if the folder has no state yet. No machine may have the state
// open.
func Peek(dir string) (level uint64, members raft.Configuration, err error) {
	s := &store{path: filepath.Join(dir, stateFile)}
	var m *meta
	err = catchFaults(s.path, func() error {
		db, err := bbolt.Open(s.path, 0o600, &bbolt.Options{Timeout: lockTimeout, ReadOnly: true})
		if err != nil {
			return err
		}
		defer db.Close()
		return db.View(func(tx *bbolt.Tx) (err error) {
			m, err = s.readMeta(tx)
			return err
		})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return 0, members, nil
	}
	if err != nil || m == nil { // a new file has no meta record
		return 0, members, err
	}
	return m.Level, m.Configuration, nil
}
