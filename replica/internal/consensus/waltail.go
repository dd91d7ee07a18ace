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
// First, a segment is sealed by the write that fills it, or by a deletion at the end of the log. A
// later write records that in the metadata and begins the next segment. After a crash between the
// two writes, raft-wal tries to write to the sealed segment, and every write fails. repairTail
// completes the missing second write.
//
// Second, raft-wal does not remove the remains of an incomplete write. If shorter entries replace
// the beginning of these remains, raft-wal may read the rest as entries, or as the seal of a
// segment. repairTail replaces the remains by zeros.
func repairTail(dir string, meta *metadb.BoltMetaDB, segmentSize int) error {
	log, err := meta.Load(dir)
	if err != nil || len(log.Segments) == 0 {
		return err
	}
	last := &log.Segments[len(log.Segments)-1]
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
	if tail.index == 0 { // the segment is not sealed: the second case
		return clearAfter(f, tail.end)
	}
	// The first case: record the seal, and add the next segment.
	last.MaxIndex = last.BaseIndex + tail.entries - 1
	last.IndexStart = uint64(tail.index)
	last.SealTime = time.Now()
	log.Segments = append(log.Segments, types.SegmentInfo{
		ID: log.NextSegmentID, BaseIndex: last.MaxIndex + 1, MinIndex: last.MaxIndex + 1,
		Codec: last.Codec, CreateTime: last.SealTime, SizeLimit: uint32(segmentSize),
	})
	log.NextSegmentID++
	return meta.CommitState(log)
}

// segmentTail describes the end of a segment's content.
type segmentTail struct {
	end     int64 // offset after the last complete write
	entries uint64
	index   int64 // offset of the list of entries; 0 if the segment is not sealed
}

// A segment consists of a header of 32 bytes and frames. Each frame has a header of 8 bytes: its
// kind, three zero bytes, and the length of its content. The content is padded to a multiple of 8
// bytes. A commit frame ends each write. It has no content, and the field for the length contains
// a checksum of the write.
const (
	segmentHeader = 32
	frameHeader   = 8
)

// readTail reads a segment from its beginning and returns the end of its content.
func readTail(f io.ReaderAt) (segmentTail, error) {
	in := bufio.NewReaderSize(io.NewSectionReader(f, 0, 1<<32), 256<<10)
	sum := crc32.New(castagnoli)
	at, err := io.CopyN(sum, in, segmentHeader)
	var complete, reading segmentTail
	for err == nil {
		var head [frameHeader]byte
		if _, err = io.ReadFull(in, head[:]); err != nil {
			break
		}
		size := int64(binary.LittleEndian.Uint32(head[4:]))
		at += frameHeader
		switch head[0] {
		case segment.FrameCommit:
			if sum.Sum32() == uint32(size) { // in this frame, size is the checksum
				reading.end = at
				complete = reading
			}
			reading.index = 0
			sum.Reset()
			continue
		case segment.FrameEntry:
			reading.entries++
		case segment.FrameIndex:
			reading.index = at
		default: // zeros, or the remains of an incomplete write
			return complete, nil
		}
		_, _ = sum.Write(head[:])
		padded := (size + frameHeader - 1) &^ (frameHeader - 1)
		_, err = io.CopyN(sum, in, padded)
		at += padded
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil
	}
	return complete, err
}

// clearAfter replaces all bytes after an offset by zeros.
func clearAfter(f *os.File, from int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	content, err := contentEnd(f, info.Size())
	if err != nil || content <= from {
		return err
	}
	// Cutting the file and extending it again fills it with zeros.
	return errors.Join(f.Truncate(from), f.Truncate(info.Size()), f.Sync())
}

// contentEnd returns the offset after the last byte that is not zero.
func contentEnd(f io.ReaderAt, size int64) (int64, error) {
	b, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for end := size; end > 0; {
		from := max(end-int64(len(b)), 0)
		chunk := b[:end-from]
		if _, err := f.ReadAt(chunk, from); err != nil {
			return 0, err
		}
		if !bytes.Equal(chunk, zeros[:len(chunk)]) { // much faster than TrimRight
			return from + int64(len(bytes.TrimRight(chunk, "\x00"))), nil
		}
		end = from
	}
	return 0, nil
}
