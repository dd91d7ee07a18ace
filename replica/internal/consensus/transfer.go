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

// transfer is a snapshot on its way to a follower. It is safe for concurrent use.
//
// The state file cannot reuse space while a snapshot is open, and then grows by several times the
// written bytes. A transfer can therefore move the rest of the snapshot to a file, at the speed of
// the disk, and close the snapshot.
type transfer struct {
	source   io.Reader
	unread   atomic.Int64 // bytes that are still in source
	spooling atomic.Bool  // somebody has decided to call spool

	mu            sync.Mutex
	file          *os.File // nil until spool is called
	read, written int64    // offsets in file
	err           error    // io.EOF after the end of source, or the reason why the transfer fails
}

func newTransfer(source io.Reader, size int64) *transfer {
	t := &transfer{source: source}
	t.unread.Store(size)
	return t
}

// Read implements io.Reader.
func (t *transfer) Read(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.read == t.written { // the file has no unread bytes
		return t.readSource(p)
	}
	n, err := t.file.ReadAt(p[:min(int64(len(p)), t.written-t.read)], t.read)
	t.read += int64(n)
	return n, err
}

// readSource reads from the snapshot, and closes it at its end. The caller must hold mu.
func (t *transfer) readSource(p []byte) (n int, err error) {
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
func (t *transfer) end(reason error) {
	if c, ok := t.source.(io.Closer); ok && t.err == nil {
		_ = c.Close() // nothing was written to it
	}
	t.err = reason
	if t.file != nil && !errors.Is(reason, io.EOF) {
		_ = t.file.Close()
		_ = os.Remove(t.file.Name()) // otherwise removeSpools deletes it
		t.file, t.read, t.written = nil, 0, 0
	}
}

// close ends the transfer and frees its space.
func (t *transfer) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end(errAbandoned)
}

// spool moves the rest of the snapshot to a file in dir. Reads continue meanwhile, and return its
// errors.
func (t *transfer) spool(dir string) {
	piece := make([]byte, spoolBytes)
	for more := true; more; {
		more = t.spoolPiece(dir, piece)
	}
}

// spoolPiece appends one piece to the file, and reports whether more follow.
func (t *transfer) spoolPiece(dir string, piece []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n, _ := t.readSource(piece); n > 0 { // t.err has the error
		if err := t.append(dir, piece[:n]); err != nil {
			t.end(err)
		}
	}
	return t.err == nil
}

func (t *transfer) append(dir string, b []byte) (err error) {
	if t.file == nil {
		if t.file, err = os.CreateTemp(dir, spoolPrefix); err != nil {
			return err
		}
	}
	n, err := t.file.Write(b)
	t.written += int64(n)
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
