package consensus

import (
	"reflect"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// maxPassedBuffer is the size of the largest write buffer that is passed on to the next segment.
const maxPassedBuffer = 8 << 20

// reusingFiler creates the segments of raft-wal, and moves the write buffer of a full segment to
// the next segment. raft-wal would keep that buffer as long as the segment exists, and after large
// entries the buffer has a good part of the segment's size. The memory of a node would then grow
// with its log, which grows with its state.
type reusingFiler struct {
	types.SegmentFiler
	newest types.SegmentWriter // the segment that Create returned last, or nil
}

func newReusingFiler(dir string) *reusingFiler {
	return &reusingFiler{SegmentFiler: segment.NewFiler(dir, walfs.New())}
}

// Create implements types.SegmentFiler. raft-wal calls it with the lock that also guards the
// writes.
func (f *reusingFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	var spare []byte
	if f.newest != nil {
		if sealed, _, _ := f.newest.Sealed(); sealed { // a sealed segment is full; Sealed never fails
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

// takeBuffer removes the buffer from a segment, and returns it. It takes only an empty buffer,
// which is the normal state between writes.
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
