package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"

	"farm/internal/base/disk"
	_ "farm/replica/internal/consensus/internal/stdlog" // undoes a side effect of importing raft-wal
)

// walStore keeps the log in raft-wal's segments and the stable values in raft-wal's bbolt file. It
// opens that file itself because raft-wal does not close it.
type walStore struct {
	*raftwal.WAL
	meta    *metadb.BoltMetaDB
	codec   *leanCodec
	dir     string
	trimmed map[string]bool // segments whose unused space has been freed
}

func openWAL(dir string, segmentSize int, log hclog.Logger) (store, error) {
	if err := disk.MkdirAllSynced(dir); err != nil {
		return nil, err
	}
	err := checkBolt(filepath.Join(dir, metadb.FileName), bucketChecks{
		metadb.MetaBucket:   func(_, _ []byte) error { return nil }, // the list of segments has no checksum
		metadb.StableBucket: checkStableValue,
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	meta := &metadb.BoltMetaDB{}
	if err := repairTail(dir, meta, segmentSize); err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	// raft-wal syncs the name of a new segment together with its first entries, but not if the WAL
	// was closed and opened again before.
	if err := disk.SyncFolder(dir); err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	w, err := raftwal.Open(dir,
		raftwal.WithMetaStore(meta),
		raftwal.WithSegmentSize(segmentSize),
		raftwal.WithSegmentFiler(newLeanFiler(dir)),
		raftwal.WithLogger(log))
	if errors.Is(err, raftwal.ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	s := walStore{w, meta, &leanCodec{}, dir, map[string]bool{}}
	// Set the codec only now, because Open refuses one with the ID of a built-in format.
	raftwal.WithCodec(s.codec)(w)
	if err := s.trim(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// GetLog implements raft.LogStore. raft-wal panics if a damaged entry contains a number that
// overflows.
func (s walStore) GetLog(index uint64, l *raft.Log) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("decoding failed: %v", p)
		}
	}()
	err = s.WAL.GetLog(index, l)
	if errors.Is(err, os.ErrClosed) {
		// A reader holds only its own version of raft-wal's list of segments. A cut of a later
		// version can therefore close the segment during the read. The log is sound, and the
		// present list shows whether the entry is gone or replaced.
		return s.WAL.GetLog(index, l)
	}
	return err
}

// DeleteRange implements raft.LogStore. When raft deletes the end of the log, which can happen at
// each change of leader, raft-wal ends the current segment before it is full. DeleteRange
// therefore frees the unused space of that segment. Otherwise it would occupy a whole segment on
// disk until its entries are deleted.
func (s walStore) DeleteRange(from, to uint64) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	// Only a deletion at the end of the log needs a trim.
	if err := s.WAL.DeleteRange(from, to); err != nil || to < last {
		return err
	}
	return s.trim()
}

// trim frees the unused space of all segments except the last one, which is still written. The
// names of the segments are in the order of the log.
func (s walStore) trim() error {
	segments, err := fs.Glob(os.DirFS(s.dir), "*.wal") // the folder's own name is no pattern
	if err != nil || len(segments) == 0 {
		return err
	}
	there := map[string]bool{}
	for _, name := range segments[:len(segments)-1] {
		path := filepath.Join(s.dir, name)
		there[path] = true
		if s.trimmed[path] {
			continue
		}
		if err := freeUnused(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		s.trimmed[path] = true
	}
	maps.DeleteFunc(s.trimmed, func(path string, _ bool) bool { return !there[path] })
	return nil
}

func (s walStore) Close() error {
	return errors.Join(s.WAL.Close(), s.meta.Close())
}
