package fsm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"

	"farm/internal/base/wire"
)

// The format of a backup, before compression and encryption:
//
//	8 bytes    backupMagic
//	byte       backupVersion
//	2 bytes    length of the header, big endian
//	           the fields of BackupHeader
//	32 bytes   SHA-256 of all preceding bytes
//	           a snapshot, followed by the chunks that its state has in files
const (
	backupMagic      = "farmback"
	backupVersion    = 1
	maxBackupVersion = 256 // bytes of BackupHeader.Version
)

// ErrNotBackup is returned for data that does not begin like a backup.
var ErrNotBackup = errors.New("this is not a backup of farm")

// MaxBackups is the number of backups that can be open at the same time.
const MaxBackups = 2

// ErrManyBackups is returned by OpenBackup if MaxBackups are open.
var ErrManyBackups = errors.New("fsm: too many open backups")

// BackupHeader describes a backup.
type BackupHeader struct {
	Cluster string
	Version string // version of the node's build
	Taken   int64  // calendar time, unix nanoseconds
	Secured bool   // the state has an authority and tokens
	Index   uint64 // last log entry in the state
	Level   uint64
	Bytes   int64 // size of the snapshot, with its chunks in files
}

// Encode returns the bytes of a backup that come before the snapshot.
func (h *BackupHeader) Encode() []byte {
	f := wire.AppendString(wire.AppendString(nil, h.Cluster), h.Version[:min(len(h.Version), maxBackupVersion)])
	f = wire.AppendBool(wire.AppendInt(f, h.Taken), h.Secured)
	f = wire.AppendInt(wire.AppendUint(wire.AppendUint(f, h.Index), h.Level), h.Bytes)
	b := binary.BigEndian.AppendUint16(append([]byte(backupMagic), backupVersion), uint16(len(f)))
	b = append(b, f...)
	sum := sha256.Sum256(b)
	return append(b, sum[:]...)
}

// ReadBackupHeader reads a backup up to its snapshot. The error can be ErrNotBackup,
// ErrNewerFormat, ErrCorrupt or an error of r.
func ReadBackupHeader(r io.Reader) (*BackupHeader, error) {
	// The magic is followed by one byte for the version, and two for the length of the header.
	const fixed = len(backupMagic) + 3
	b := make([]byte, fixed+math.MaxUint16+sha256.Size)
	n, err := io.ReadFull(r, b[:fixed])
	switch version := b[len(backupMagic)]; {
	// Short data that begins like the magic is a truncated backup, and gets the error of r.
	case !bytes.HasPrefix([]byte(backupMagic), b[:min(n, len(backupMagic))]):
		return nil, ErrNotBackup
	case err != nil:
		return nil, err
	case version > backupVersion:
		return nil, newerFormat("the backup", uint64(version), backupVersion)
	}
	end := fixed + int(binary.BigEndian.Uint16(b[fixed-2:]))
	if _, err := io.ReadFull(r, b[fixed:end+sha256.Size]); err != nil {
		return nil, err
	}
	f := wire.NewReader(b[fixed:end])
	h := &BackupHeader{f.String(), f.String(), f.Int(), f.Bool(), f.Uint(), f.Uint(), f.Int()}
	if sha256.Sum256(b[:end]) != [sha256.Size]byte(b[end:]) || f.Done() != nil {
		return nil, fmt.Errorf("%w: the header does not match its checksum", ErrCorrupt)
	}
	return h, nil
}

// CopySnapshot copies the snapshot that follows the header, and verifies its checksum.
func (h *BackupHeader) CopySnapshot(w io.Writer, r io.Reader) error {
	s := newSnapshotReader(r)
	if _, err := io.CopyN(io.MultiWriter(w, s.hash), s.r, h.Bytes-sha256.Size); errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	} else if err != nil {
		return err
	}
	if err := s.end(); err != nil {
		return err
	}
	_, err := w.Write(s.hash.Sum(nil))
	return err
}

// OpenBackup returns a snapshot with all entries that were applied before the call, and its header
// without Version and Taken. One goroutine can read the snapshot while another closes it. It blocks
// nothing, but the state file cannot reuse space until it is closed (see PinnedBytes), and the
// files of its chunks remain.
func (m *Machine) OpenBackup(ctx context.Context) (*BackupHeader, io.ReadCloser, error) {
	if err := m.flush(ctx); err != nil {
		return nil, nil, err
	}
	d, t, err := m.openStream()
	if err != nil {
		return nil, nil, err
	}
	b := &backupStream{snapshot: t, release: sync.OnceFunc(func() { m.backups.Add(-1) })}
	if m.backups.Add(1) > MaxBackups {
		return nil, nil, errors.Join(ErrManyBackups, b.Close())
	}
	var size int64
	if b.Reader, size, err = withChunkFiles(ctx, t, m.files.keeper); err != nil {
		return nil, nil, errors.Join(err, b.Close())
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return &BackupHeader{Cluster: m.state.Cluster(), Secured: m.state.Trust().Generation > 0, Index: d.Applied, Level: d.Level, Bytes: size}, b, nil
}

// backupStream is a snapshot that counts for MaxBackups until it is closed.
type backupStream struct {
	io.Reader
	snapshot *snapshotStream
	release  func()
}

// Close implements io.Closer.
func (b *backupStream) Close() error {
	b.release()
	return b.snapshot.Close()
}

// PinnedBytes returns the space in the state file that is only in use because of open snapshots and
// the last flush.
func (m *Machine) PinnedBytes() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return 0
	}
	s := m.store.db.Stats()
	// FreeAlloc covers the free and the pending pages, so the quotient is the size of a page. A
	// page is pending while a reader may still need it.
	return uint64(s.FreeAlloc / max(s.FreePageN+s.PendingPageN, 1) * s.PendingPageN)
}
