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
	backupMagic     = "farmback"
	backupVersion   = 1
	maxVersionBytes = 256 // bytes of BackupHeader.Version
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
	fields := wire.AppendString(nil, h.Cluster)
	fields = wire.AppendString(fields, h.Version[:min(len(h.Version), maxVersionBytes)])
	fields = wire.AppendInt(fields, h.Taken)
	fields = wire.AppendBool(fields, h.Secured)
	fields = wire.AppendUint(fields, h.Index)
	fields = wire.AppendUint(fields, h.Level)
	fields = wire.AppendInt(fields, h.Bytes)

	b := append([]byte(backupMagic), backupVersion)
	b = binary.BigEndian.AppendUint16(b, uint16(len(fields)))
	b = append(b, fields...)
	sum := sha256.Sum256(b)
	return append(b, sum[:]...)
}

// ReadBackupHeader reads a backup up to its snapshot. The error can be ErrNotBackup,
// ErrNewerFormat, ErrCorrupt or an error of r.
func ReadBackupHeader(r io.Reader) (*BackupHeader, error) {
	const (
		versionOffset = len(backupMagic)
		lengthOffset  = versionOffset + 1
		prefixBytes   = lengthOffset + 2
	)
	b := make([]byte, prefixBytes+math.MaxUint16+sha256.Size)
	n, err := io.ReadFull(r, b[:prefixBytes])
	version := b[versionOffset]
	switch {
	// Short data that begins like the magic is a truncated backup, and gets the error of r.
	case !bytes.HasPrefix([]byte(backupMagic), b[:min(n, len(backupMagic))]):
		return nil, ErrNotBackup
	case err != nil:
		return nil, err
	case version > backupVersion:
		return nil, newerFormat("the backup", uint64(version), backupVersion)
	}
	end := prefixBytes + int(binary.BigEndian.Uint16(b[lengthOffset:]))
	if _, err := io.ReadFull(r, b[prefixBytes:end+sha256.Size]); err != nil {
		return nil, err
	}
	fields := wire.NewReader(b[prefixBytes:end])
	h := &BackupHeader{
		Cluster: fields.String(), Version: fields.String(), Taken: fields.Int(), Secured: fields.Bool(),
		Index: fields.Uint(), Level: fields.Uint(), Bytes: fields.Int(),
	}
	if sha256.Sum256(b[:end]) != [sha256.Size]byte(b[end:]) || fields.Done() != nil {
		return nil, fmt.Errorf("%w: the header does not match its checksum", ErrCorrupt)
	}
	return h, nil
}

// CopySnapshot copies the snapshot that follows the header, and verifies its checksum.
func (h *BackupHeader) CopySnapshot(w io.Writer, r io.Reader) error {
	reader := newSnapshotReader(r)
	// Copy all but the checksum, which is written only after it is verified.
	_, err := io.CopyN(io.MultiWriter(w, reader.hash), reader.r, h.Bytes-sha256.Size)
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	if err != nil {
		return err
	}
	if err := reader.verifyEnd(); err != nil {
		return err
	}
	_, err = w.Write(reader.hash.Sum(nil))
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
	stored, stream, err := m.openStream()
	if err != nil {
		return nil, nil, err
	}
	backup := &backupStream{snapshot: stream, release: sync.OnceFunc(func() { m.backups.Add(-1) })}
	if m.backups.Add(1) > MaxBackups {
		return nil, nil, errors.Join(ErrManyBackups, backup.Close())
	}
	var size int64
	if backup.Reader, size, err = withChunkFiles(ctx, stream, m.files.keeper); err != nil {
		return nil, nil, errors.Join(err, backup.Close())
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	secured := m.state.Trust().Generation > 0 // a farm has an authority from generation 1 on
	return &BackupHeader{Cluster: m.state.Cluster(), Secured: secured, Index: stored.Applied, Level: stored.Level, Bytes: size}, backup, nil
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
	stats := m.store.db.Stats()
	// FreeAlloc covers the free and the pending pages, so the quotient is the size of a page. A
	// page is pending while a reader may still need it.
	pageSize := stats.FreeAlloc / max(stats.FreePageN+stats.PendingPageN, 1)
	return uint64(pageSize * stats.PendingPageN)
}
