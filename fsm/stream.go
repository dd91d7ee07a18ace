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
	snapshotMagic     = "farmsnap"
	snapshotVersion   = 1
	maxHeaderBytes    = 1 << 20   // enough for a configuration with thousands of replicas
	streamBufferBytes = 256 << 10 // bytes
)

// ErrClosed is returned after the machine, or the store that a stream reads, has been closed.
var ErrClosed = errors.New("fsm: closed")

// header returns the bytes of a snapshot that come before its records.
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
	started  bool    // the cursor has been placed
	finished bool    // the checksum has been produced
	counted  *totals // of the records read so far; if set, the last Read compares it with meta
	unread   []byte  // produced bytes that the caller has not read yet
	spare    []byte  // memory for the next portion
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
	stream := &snapshotStream{store: s, meta: m, tx: tx, hash: sha256.New(), cursor: tx.Bucket(recordsBucket).Cursor()}
	stream.unread = m.header()
	stream.hash.Write(stream.unread)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.streams[stream] = struct{}{}
	return stream, nil
}

// Read implements io.Reader.
func (s *snapshotStream) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tx == nil {
		return 0, ErrClosed
	}
	if len(s.unread) == 0 {
		if s.finished {
			return 0, io.EOF
		}
		if err := catchFaults(s.store.path, s.fill); err != nil {
			s.store.report(err)
			return 0, err
		}
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// fill produces the next portion of records. After the last record it produces the end of the
// stream.
func (s *snapshotStream) fill() error {
	b := s.spare[:0]
	for len(b) < streamBufferBytes && !s.finished {
		k, sealed := s.next()
		if k == nil {
			return s.finish(b)
		}
		v, err := unseal(string(k), sealedValue(s.cursor, k, sealed))
		if err != nil {
			return err
		}
		if s.counted != nil {
			s.counted.add(string(k), v)
		}
		b = wire.AppendBytes(wire.AppendBytes(b, k), v)
	}
	s.hash.Write(b)
	s.unread, s.spare = b, b
	return nil
}

// finish appends the checksum to the last portion.
func (s *snapshotStream) finish(b []byte) error {
	if s.counted != nil && *s.counted != s.meta.totals {
		return fmt.Errorf("%w: the file has %d records with %d bytes, but %d records with %d bytes were written, or their hashes differ",
			ErrCorrupt, s.counted.Count, s.counted.Bytes, s.meta.Count, s.meta.Bytes)
	}
	s.hash.Write(b)
	s.unread = s.hash.Sum(b)
	s.finished = true
	return nil
}

func (s *snapshotStream) next() (k, v []byte) {
	if s.started {
		return s.cursor.Next()
	}
	s.started = true
	return s.cursor.First()
}

// abort ends the transaction. Later reads return ErrClosed.
func (s *snapshotStream) abort() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tx != nil {
		s.tx.Rollback()
		s.tx, s.cursor = nil, nil
	}
}

// Close implements io.Closer.
func (s *snapshotStream) Close() error {
	s.abort()
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	delete(s.store.streams, s)
	return nil
}

// snapshotReader reads a snapshot of unknown origin. Its content must not be used before verifyEnd
// has verified the checksum.
type snapshotReader struct {
	r    *bufio.Reader
	hash hash.Hash
}

func newSnapshotReader(r io.Reader) *snapshotReader {
	return &snapshotReader{bufio.NewReaderSize(r, streamBufferBytes), sha256.New()}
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
	magic, err := s.bytes(len(snapshotMagic) + 1) // with the version
	if err != nil {
		return nil, err
	}
	if string(magic[:len(snapshotMagic)]) != snapshotMagic {
		return nil, badSnapshot("the data does not begin with %q", snapshotMagic)
	}
	switch version := magic[len(snapshotMagic)]; {
	case version > snapshotVersion:
		return nil, newerFormat("the snapshot", uint64(version), snapshotVersion)
	case version == 0:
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

// verifyEnd verifies the checksum and that nothing follows it.
func (s *snapshotReader) verifyEnd() error {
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
