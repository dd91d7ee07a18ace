package consensus

import (
	"reflect"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// leanFiler creates the segments of raft-wal, and frees the write buffer of each full one. raft-wal keeps that
// buffer as long as the segment, and after large entries it has a good part of the segment's size. The memory of a
// node would then grow with its log, which grows with its state.
type leanFiler struct {
	types.SegmentFiler
	newest types.SegmentWriter
}

func newLeanFiler(dir string) *leanFiler {
	return &leanFiler{SegmentFiler: segment.NewFiler(dir, walfs.New())}
}

// Create implements types.SegmentFiler. raft-wal calls it with the lock that also guards the writes.
func (f *leanFiler) Create(info types.SegmentInfo) (w types.SegmentWriter, err error) {
	if full, ok := f.newest.(*segment.Writer); ok {
		if sealed, _, _ := full.Sealed(); sealed { // it returns no errors
			dropBuffer(full)
		}
	}
	if w, err = f.SegmentFiler.Create(info); err == nil {
		f.newest = w
	}
	return w, err
}

// dropBuffer frees the buffer of a segment, for which raft-wal has no method. The buffer is empty between
// writes. TestFullSegmentsKeepNoBuffer fails if another version of raft-wal renames it.
func dropBuffer(w *segment.Writer) {
	buffer := reflect.ValueOf(w).Elem().FieldByName("writer").FieldByName("commitBuf")
	if buffer.Len() == 0 {
		reflect.NewAt(buffer.Type(), buffer.Addr().UnsafePointer()).Elem().SetZero()
	}
}
