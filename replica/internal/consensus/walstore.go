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
	codec   *scratchCodec
	dir     string
	trimmed map[string]bool // segments whose unused space has been freed
}

// openWAL checks and repairs the WAL in dir, and opens it. It creates a missing WAL.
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
	// raft-wal syncs the name of a new segment together with its first entries. It omits that if
	// the WAL is closed and opened again in between, so sync the names now.
	if err := disk.SyncFolder(dir); err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	w, err := raftwal.Open(dir,
		raftwal.WithMetaStore(meta),
		raftwal.WithSegmentSize(segmentSize),
		raftwal.WithSegmentFiler(newReusingFiler(dir)),
		raftwal.WithLogger(log))
	if errors.Is(err, raftwal.ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, errors.Join(err, meta.Close())
	}
	s := walStore{WAL: w, meta: meta, codec: &scratchCodec{}, dir: dir, trimmed: map[string]bool{}}
	// Set the codec only now, because Open refuses a codec with the ID of a built-in format.
	raftwal.WithCodec(s.codec)(w)
	if err := s.trim(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// GetLog implements raft.LogStore. raft-wal panics if a damaged entry contains a number that
// overflows, and GetLog turns that panic into an error.
func (s walStore) GetLog(index uint64, l *raft.Log) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("decoding failed: %v", p)
		}
	}()
	err = s.WAL.GetLog(index, l)
	if errors.Is(err, os.ErrClosed) {
		// A reader holds only its own version of raft-wal's list of segments. A deletion
		// can therefore close the segment during the read. The log is sound, and a second read,
		// with the present list, shows whether the entry is gone or replaced.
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
	if err := s.WAL.DeleteRange(from, to); err != nil {
		return err
	}
	if to < last { // only a deletion at the end of the log ends a segment early
		return nil
	}
	return s.trim()
}

// trim frees the unused space of all segments except the last one, which is still written. The
// names of the segments are in the order of the log.
func (s walStore) trim() error {
	segments, err := fs.Glob(os.DirFS(s.dir), "*.wal") // filepath.Glob would treat s.dir as a pattern too
	if err != nil || len(segments) == 0 {
		return err
	}
	exists := map[string]bool{}
	for _, name := range segments[:len(segments)-1] {
		path := filepath.Join(s.dir, name)
		exists[path] = true
		if s.trimmed[path] {
			continue
		}
		if err := freeUnused(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		s.trimmed[path] = true
	}
	// Forget the segments that raft-wal has deleted.
	maps.DeleteFunc(s.trimmed, func(path string, _ bool) bool { return !exists[path] })
	return nil
}

func (s walStore) Close() error {
	return errors.Join(s.WAL.Close(), s.meta.Close())
}
