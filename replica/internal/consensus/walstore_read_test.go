package consensus

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
)

// slowFiler creates segments that call meanwhile once, at the beginning of the next read.
type slowFiler struct {
	types.SegmentFiler
	meanwhile func()
}

type slowSegment struct {
	types.SegmentWriter
	filer *slowFiler
}

func (f *slowFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.Create(info)
	return slowSegment{w, f}, err
}

func (s slowSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	if meanwhile := s.filer.meanwhile; meanwhile != nil {
		s.filer.meanwhile = nil
		meanwhile()
	}
	return s.SegmentWriter.GetLog(index)
}

func TestSlowReadDuringACutFindsNoDamage(t *testing.T) {
	dir := t.TempDir()
	filer, meta := &slowFiler{SegmentFiler: newReusingFiler(dir)}, &metadb.BoltMetaDB{}
	w, err := raftwal.Open(dir, raftwal.WithMetaStore(meta), raftwal.WithSegmentSize(1<<20), raftwal.WithSegmentFiler(filer))
	if err != nil {
		t.Fatal(err)
	}
	defer meta.Close()
	defer w.Close()
	if err := w.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}, {Index: 3}}); err != nil {
		t.Fatal(err)
	}
	// The first cut replaces the state that the reader holds, and the second one closes the
	// segment.
	filer.meanwhile = func() {
		if err := errors.Join(w.DeleteRange(1, 1), w.DeleteRange(2, 3)); err != nil {
			t.Error(err)
		}
	}
	if err := (walStore{WAL: w}).GetLog(2, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("got %v, want %v", err, raft.ErrLogNotFound)
	}
}
