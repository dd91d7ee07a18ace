package consensus

import (
	"reflect"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// maxPassedBuffer is the size of the largest write buffer that is passed on to the next segment.
const maxPassedBuffer = 8 << 20

// leanFiler creates the segments of raft-wal, and moves the write buffer of a full one to the next.
// raft-wal keeps that buffer as long as the segment, and after large entries the buffer has a good
// part of the segment's size. The memory of a node would then grow with its log, which grows with
// its state.
type leanFiler struct {
	types.SegmentFiler
	newest types.SegmentWriter
}

func newLeanFiler(dir string) *leanFiler {
	return &leanFiler{SegmentFiler: segment.NewFiler(dir, walfs.New())}
}

// Create implements types.SegmentFiler. raft-wal calls it with the lock that also guards the
// writes.
func (f *leanFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	var spare []byte
	if f.newest != nil {
		if sealed, _, _ := f.newest.Sealed(); sealed { // it returns no errors
			spare = takeBuffer(f.newest)
		}
	}
	w, err := f.SegmentFiler.Create(info)
	if err != nil {
		return nil, err
	}
	f.newest = w
	if cap(spare) <= maxPassedBuffer {
		buffer := bufferOf(w)
		*buffer = append(spare, *buffer...) // the new buffer already has the header of the segment
	}
	return w, nil
}

// takeBuffer removes the buffer from a segment, and returns it. The buffer is empty between writes.
func takeBuffer(w types.SegmentWriter) (taken []byte) {
	if buffer := bufferOf(w); len(*buffer) == 0 {
		taken, *buffer = *buffer, nil
	}
	return taken
}

// bufferOf returns the write buffer of a segment, for which raft-wal has no method.
// TestFullSegmentsKeepNoBuffer fails if another version of raft-wal renames it.
func bufferOf(w types.SegmentWriter) *[]byte {
	field := reflect.ValueOf(w).Elem().FieldByName("writer").FieldByName("commitBuf")
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(*[]byte)
}
