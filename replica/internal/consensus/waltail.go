package consensus

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// repairTail repairs the last segment of a WAL after two kinds of crash. raft-wal could not write
// to the segment otherwise.
//
// First, raft-wal "seals" a segment that is full, or whose end was deleted: it appends an index of
// the entries, and takes no further entries there. A second write records the seal in the metadata
// and begins the next segment. After a crash between the two writes, raft-wal tries to write to the
// sealed segment, and every write fails. repairTail makes up for the second write.
//
// Second, raft-wal does not remove the remains of an incomplete write. If shorter entries replace
// the beginning of these remains, raft-wal may read the rest as entries, or as the seal of a
// segment. repairTail replaces the remains by zeros.
func repairTail(dir string, meta *metadb.BoltMetaDB, segmentSize int) error {
	state, err := meta.Load(dir)
	if err != nil || len(state.Segments) == 0 {
		return err
	}
	last := &state.Segments[len(state.Segments)-1]
	if !last.SealTime.IsZero() { // the segment is already recorded as sealed
		return nil
	}
	f, err := os.OpenFile(filepath.Join(dir, segment.FileName(*last)), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // raft-wal creates it
	}
	if err != nil {
		return err
	}
	defer f.Close()
	tail, err := readTail(f)
	if err != nil {
		return err
	}
	if tail.indexOffset == 0 { // the segment is not sealed: the second case
		return clearAfter(f, tail.end)
	}
	// The first case: record the seal, and add the next segment.
	last.MaxIndex = last.BaseIndex + tail.entries - 1
	last.IndexStart = uint64(tail.indexOffset)
	last.SealTime = time.Now()
	state.Segments = append(state.Segments, types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: last.MaxIndex + 1, MinIndex: last.MaxIndex + 1,
		Codec: last.Codec, CreateTime: last.SealTime, SizeLimit: uint32(segmentSize),
	})
	state.NextSegmentID++
	return meta.CommitState(state)
}

// segmentTail describes the end of a segment's content.
type segmentTail struct {
	end         int64  // offset after the last complete write
	entries     uint64 // number of entries before end
	indexOffset int64  // offset of the index of entries; 0 if the segment is not sealed
}

// A segment consists of a header of 32 bytes and frames. Each frame has a header of 8 bytes: its
// kind, three zero bytes, and the length of its content. The content is padded to a multiple of 8
// bytes. A commit frame ends each write. It has no content, and the field for the length contains
// a checksum of the write.
const (
	segmentHeaderSize = 32
	frameHeaderSize   = 8
	frameLengthOffset = 4 // in the header of a frame
	frameAlignment    = 8
	maxSegmentSize    = 1 << 32
)

// readTail reads a segment from its beginning and returns the end of its content.
func readTail(f io.ReaderAt) (segmentTail, error) {
	const bufferSize = 256 << 10
	in := bufio.NewReaderSize(io.NewSectionReader(f, 0, maxSegmentSize), bufferSize)
	sum := crc32.New(castagnoli) // of the bytes since the last commit frame
	offset, err := io.CopyN(sum, in, segmentHeaderSize)
	var complete segmentTail // as of the last write with a correct checksum
	var reading segmentTail  // including the write that is being read
	for err == nil {
		var head [frameHeaderSize]byte
		if _, err = io.ReadFull(in, head[:]); err != nil {
			break
		}
		kind := head[0]
		length := binary.LittleEndian.Uint32(head[frameLengthOffset:])
		offset += frameHeaderSize
		switch kind {
		case segment.FrameCommit:
			if sum.Sum32() == length { // in this frame, the field for the length has the checksum
				reading.end = offset
				complete = reading
			}
			reading.indexOffset = 0 // an index seals the segment only if its write is the last one
			sum.Reset()
			continue
		case segment.FrameEntry:
			reading.entries++
		case segment.FrameIndex:
			reading.indexOffset = offset
		default: // zeros, or the remains of an incomplete write
			return complete, nil
		}
		_, _ = sum.Write(head[:])
		padded := (int64(length) + frameAlignment - 1) &^ (frameAlignment - 1)
		_, err = io.CopyN(sum, in, padded)
		offset += padded
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) { // the file can end anywhere
		err = nil
	}
	return complete, err
}

// clearAfter replaces all bytes after an offset by zeros.
func clearAfter(f *os.File, offset int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	end, err := contentEnd(f, info.Size())
	if err != nil || end <= offset {
		return err
	}
	// Cutting the file and extending it again fills it with zeros.
	return errors.Join(f.Truncate(offset), f.Truncate(info.Size()), f.Sync())
}

// contentEnd returns the offset after the last byte that is not zero. It reads the file backwards.
func contentEnd(f io.ReaderAt, size int64) (int64, error) {
	const blockSize = 64 << 10
	buffer, zeros := make([]byte, blockSize), make([]byte, blockSize)
	for end := size; end > 0; {
		from := max(end-blockSize, 0)
		block := buffer[:end-from]
		if _, err := f.ReadAt(block, from); err != nil {
			return 0, err
		}
		if !bytes.Equal(block, zeros[:len(block)]) { // much faster than TrimRight
			return from + int64(len(bytes.TrimRight(block, "\x00"))), nil
		}
		end = from
	}
	return 0, nil
}
