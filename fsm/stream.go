package fsm

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"sync"

	"go.etcd.io/bbolt"

	"farm/internal/base/wire"
)

// The format of a snapshot, which is equal on all replicas at the same index:
//
//	8 bytes    snapshotMagic
//	byte       snapshotVersion
//	uvarint    length of the header
//	           the header: index, term, feature level, hashes of the log and
//	           the decisions, configuration, number, bytes and hash of the records
//	           the records in the order of their keys: length, key, length, value
//	32 bytes   SHA-256 of all preceding bytes
const (
	snapshotMagic   = "farmsnap"
	snapshotVersion = 1
	maxHeaderBytes  = 1 << 20   // enough for a configuration with thousands of replicas
	streamChunk     = 256 << 10 // bytes
)

// ErrClosed is returned after the machine, or the store that a stream reads, has been closed.
var ErrClosed = errors.New("fsm: closed")

func (m *meta) header() []byte {
	h := m.appendShared(nil)
	b := append([]byte(snapshotMagic), snapshotVersion)
	return append(wire.AppendUint(b, uint64(len(h))), h...)
}

// streamBytes returns the size of the state's snapshot in bytes.
func (m *meta) streamBytes() int64 {
	return int64(len(m.header())) + int64(m.Bytes) + sha256.Size
}

// snapshotStream produces a snapshot from a read transaction. One goroutine can read it while
// another closes or aborts it.
type snapshotStream struct {
	store *store
	meta  *meta

	mu       sync.Mutex
	tx       *bbolt.Tx // nil after Close or abort
	hash     hash.Hash
	cursor   *bbolt.Cursor
	started  bool
	finished bool
	check    *totals // of the records read so far; if set, the last Read compares it with meta
	unread   []byte  // produced bytes that the caller has not read yet
	spare    []byte  // memory for the next chunk
}

func (s *store) openStream() (*snapshotStream, error) {
	tx, err := s.db.Begin(false)
	if err != nil {
		return nil, fmt.Errorf("fsm: read state: %w", err)
	}
	m, err := s.readMeta(tx)
	if err != nil {
		tx.Rollback()
		s.report(err)
		return nil, err
	}
	t := &snapshotStream{store: s, meta: m, tx: tx, hash: sha256.New(), cursor: tx.Bucket(recordsBucket).Cursor()}
	t.unread = m.header()
	t.hash.Write(t.unread)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams[t] = struct{}{}
	return t, nil
}

// Read implements io.Reader.
func (t *snapshotStream) Read(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tx == nil {
		return 0, ErrClosed
	}
	if len(t.unread) == 0 {
		if t.finished {
			return 0, io.EOF
		}
		if err := catchFaults(t.store.path, t.fill); err != nil {
			t.store.report(err)
			return 0, err
		}
	}
	n := copy(p, t.unread)
	t.unread = t.unread[n:]
	return n, nil
}

// fill produces the next chunk of records. After the last record it produces the end of the
// stream.
func (t *snapshotStream) fill() error {
	b := t.spare[:0]
	for len(b) < streamChunk && !t.finished {
		k, sealed := t.next()
		if k == nil {
			return t.finish(b)
		}
		v, err := unseal(string(k), sealedValue(t.cursor, k, sealed))
		if err != nil {
			return err
		}
		if t.check != nil {
			t.check.add(string(k), v)
		}
		b = wire.AppendBytes(wire.AppendBytes(b, k), v)
	}
	t.hash.Write(b)
	t.unread, t.spare = b, b
	return nil
}

// finish appends the checksum to the last chunk.
func (t *snapshotStream) finish(b []byte) error {
	if t.check != nil && *t.check != t.meta.totals {
		return fmt.Errorf("%w: the file has %d records with %d bytes, but %d records with %d bytes were written, or their hashes differ",
			ErrCorrupt, t.check.Count, t.check.Bytes, t.meta.Count, t.meta.Bytes)
	}
	t.hash.Write(b)
	t.unread = t.hash.Sum(b)
	t.finished = true
	return nil
}

func (t *snapshotStream) next() (k, v []byte) {
	if t.started {
		return t.cursor.Next()
	}
	t.started = true
	return t.cursor.First()
}

// abort ends the transaction. Later reads return ErrClosed.
func (t *snapshotStream) abort() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tx != nil {
		t.tx.Rollback()
		t.tx, t.cursor = nil, nil
	}
}

// Close implements io.Closer.
func (t *snapshotStream) Close() error {
	t.abort()
	t.store.mu.Lock()
	defer t.store.mu.Unlock()
	delete(t.store.streams, t)
	return nil
}

// snapshotReader reads a snapshot of unknown origin. Its content must not be used before end has
// verified the checksum.
type snapshotReader struct {
	r    *bufio.Reader
	hash hash.Hash
}

func newSnapshotReader(r io.Reader) *snapshotReader {
	return &snapshotReader{bufio.NewReaderSize(r, streamChunk), sha256.New()}
}

func badSnapshot(format string, args ...any) error {
	return fmt.Errorf("%w: snapshot: %w", ErrCorrupt, fmt.Errorf(format, args...))
}

// bytes reads n bytes.
func (s *snapshotReader) bytes(n int) ([]byte, error) {
	b := make([]byte, n)
	if _, err := io.ReadFull(s.r, b); err != nil {
		return nil, badSnapshot("it is incomplete: %w", err)
	}
	s.hash.Write(b)
	return b, nil
}

// ReadByte implements io.ByteReader, which binary.ReadUvarint needs.
func (s *snapshotReader) ReadByte() (byte, error) {
	c, err := s.r.ReadByte()
	if err == nil {
		s.hash.Write([]byte{c})
	}
	return c, err
}

// readPrefixed reads a length, which may be at most limit, and then that many bytes.
func (s *snapshotReader) readPrefixed(what string, limit uint64) ([]byte, error) {
	n, err := binary.ReadUvarint(s)
	if err != nil {
		return nil, badSnapshot("invalid length of a %s: %w", what, err)
	}
	if n > limit {
		return nil, badSnapshot("a %s has %d bytes, but the limit is %d", what, n, limit)
	}
	return s.bytes(int(n))
}

// header reads everything before the first record.
func (s *snapshotReader) header() (*meta, error) {
	magic, err := s.bytes(len(snapshotMagic) + 1)
	if err != nil {
		return nil, err
	}
	if string(magic[:len(snapshotMagic)]) != snapshotMagic {
		return nil, badSnapshot("the data does not begin with %q", snapshotMagic)
	}
	if v := magic[len(snapshotMagic)]; v > snapshotVersion {
		return nil, newerFormat("the snapshot", uint64(v), snapshotVersion)
	} else if v == 0 {
		return nil, badSnapshot("invalid format 0")
	}
	h, err := s.readPrefixed("header", maxHeaderBytes)
	if err != nil {
		return nil, err
	}
	m := &meta{}
	r := wire.NewReader(h)
	m.readShared(r)
	if r.Done() != nil {
		return nil, badSnapshot("invalid header")
	}
	return m, nil
}

// record reads the next record.
func (s *snapshotReader) record() (key string, value []byte, err error) {
	k, err := s.readPrefixed("key", maxKeyBytes)
	if err != nil {
		return "", nil, err
	}
	value, err = s.readPrefixed("value", maxValueBytes)
	return string(k), value, err
}

// end verifies the checksum and that nothing follows it.
func (s *snapshotReader) end() error {
	want := s.hash.Sum(nil)
	got := make([]byte, sha256.Size)
	if _, err := io.ReadFull(s.r, got); err != nil {
		return badSnapshot("it is incomplete: %w", err)
	}
	if string(got) != string(want) {
		return badSnapshot("it does not match its checksum")
	}
	return s.nothingFollows()
}

func (s *snapshotReader) nothingFollows() error {
	if _, err := s.r.ReadByte(); !errors.Is(err, io.EOF) {
		return badSnapshot("it has additional data after its end")
	}
	return nil
}
