package consensus

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	spoolPrefix = "outgoing-" // begins the name of a file with the rest of a snapshot
	spoolBytes  = 256 << 10   // size of one write to that file
)

var errAbandoned = errors.New("consensus: the leader has given up this snapshot")

// snapshotTransfer is a snapshot on its way to a follower. It is safe for concurrent use.
//
// The state file cannot reuse space while a snapshot is open, and then grows by several times the
// written bytes. A transfer can therefore "spool" the rest of the snapshot: it copies that rest to
// a file, at the speed of the disk, and closes the snapshot. Raft.spoolTransfers decides when.
type snapshotTransfer struct {
	source   io.Reader    // the open snapshot
	unread   atomic.Int64 // bytes that are still in source
	spooling atomic.Bool  // somebody has decided to call spool

	mu                      sync.Mutex
	file                    *os.File // nil until spool is called
	readOffset, writeOffset int64    // offsets in file
	err                     error    // io.EOF after the end of source, or the reason why the transfer fails
}

func newSnapshotTransfer(source io.Reader, size int64) *snapshotTransfer {
	t := &snapshotTransfer{source: source}
	t.unread.Store(size)
	return t
}

// Read implements io.Reader. It returns the spooled bytes first, and then continues with the
// source.
func (t *snapshotTransfer) Read(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.readOffset == t.writeOffset { // the file has no unread bytes
		return t.readSource(p)
	}
	n, err := t.file.ReadAt(p[:min(int64(len(p)), t.writeOffset-t.readOffset)], t.readOffset)
	t.readOffset += int64(n)
	return n, err
}

// readSource reads from the snapshot, and closes it at its end. The caller must hold mu.
func (t *snapshotTransfer) readSource(p []byte) (n int, err error) {
	if t.err != nil {
		return 0, t.err
	}
	n, err = t.source.Read(p)
	t.unread.Add(-int64(n))
	if err != nil {
		t.end(err)
	}
	return n, err
}

// end closes the snapshot. After any reason except io.EOF it also deletes the file, and all reads
// fail. The caller must hold mu.
func (t *snapshotTransfer) end(reason error) {
	if c, ok := t.source.(io.Closer); ok && t.err == nil { // only the first call closes the source
		_ = c.Close() // nothing was written to it
	}
	t.err = reason
	if t.file != nil && !errors.Is(reason, io.EOF) {
		_ = t.file.Close()
		_ = os.Remove(t.file.Name()) // after an error, removeSpools deletes the file at the next start
		t.file = nil
		t.readOffset, t.writeOffset = 0, 0
	}
}

// close ends the transfer and frees its space.
func (t *snapshotTransfer) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end(errAbandoned)
}

// spool moves the rest of the snapshot to a file in dir. Reads continue meanwhile, and return the
// errors of spool.
func (t *snapshotTransfer) spool(dir string) {
	piece := make([]byte, spoolBytes)
	for {
		if more := t.spoolPiece(dir, piece); !more {
			return
		}
	}
}

// spoolPiece appends one piece to the file, and reports whether more follow.
func (t *snapshotTransfer) spoolPiece(dir string, piece []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n, _ := t.readSource(piece); n > 0 { // readSource keeps its error in t.err
		if err := t.append(dir, piece[:n]); err != nil {
			t.end(err)
		}
	}
	return t.err == nil
}

// append writes to the end of the file, which it creates in dir if necessary. The caller must hold
// mu.
func (t *snapshotTransfer) append(dir string, b []byte) (err error) {
	if t.file == nil {
		if t.file, err = os.CreateTemp(dir, spoolPrefix); err != nil {
			return err
		}
	}
	n, err := t.file.Write(b)
	t.writeOffset += int64(n)
	return err
}

// removeSpools deletes the files of transfers that a crash has left in dir.
func removeSpools(dir string) error {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if strings.HasPrefix(f.Name(), spoolPrefix) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, f.Name())))
		}
	}
	return err
}
