// Package backup saves a running farm to a file, and creates new farms from such files.
// [OpenStopped] saves a farm that no longer starts, from the data folders of its nodes.
//
// A backup contains the whole state at one log index. The file is a Zstandard stream, inside an age
// file if it is encrypted, so the commands zstd and age can read it. All functions stream the data.
// Those that read a backup need about as much memory and disk space as a node with that state.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"farm/fsm"
	"farm/internal/base/disk/atomicfile"
	"farm/replica"
	"farm/scheduler/record"
	"farm/tasks"
)

// Errors of the functions that read a backup.
var (
	// ErrNotBackup is returned for a file of another kind.
	ErrNotBackup = fsm.ErrNotBackup
	// ErrDamaged is returned for a backup that is incomplete or does not match its checksums.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrNewer is returned for a backup that only a newer version of farm can read.
	ErrNewer = fsm.ErrNewerFormat
	// ErrKey is returned if the keys do not fit the backup.
	ErrKey = errors.New("cannot decrypt the backup")
	// ErrNotEmpty is returned if the folder of a restore contains data.
	ErrNotEmpty = replica.ErrNotEmpty
)

// Description describes a backup.
type Description struct {
	Cluster    string    // ID of the farm
	Taken      time.Time // by the farm's calendar
	Index      uint64    // last log entry in the backup
	Level      int       // feature level
	Version    string    // version of the node that sent it
	Secured    bool      // it contains the key of the farm's certificate authority
	Encrypted  bool
	StateBytes int64 // size before compression
}

func describe(h *fsm.BackupHeader, encrypted bool) Description {
	return Description{
		Cluster: h.Cluster, Taken: time.Unix(0, h.Taken), Index: h.Index, Level: int(h.Level),
		Version: h.Version, Secured: h.Secured, Encrypted: encrypted, StateBytes: h.Bytes,
	}
}

// Save writes a backup of a running farm to w. It contains all changes that were acknowledged
// before the call. With keys, only the bearers of their secret parts can read it. It returns the
// errors of [tasks.Client.OpenBackup], and those of writing to w.
func Save(ctx context.Context, c *tasks.Client, w io.Writer, keys ...AgeKey) (*Description, error) {
	return saveTo(ctx, runningFarm{c}, w, keys)
}

// source is a farm that can be saved.
type source interface {
	// open returns the bytes of a backup before compression.
	open(ctx context.Context) (io.ReadCloser, error)
	// confirm tells the farm that its backup is complete.
	confirm(ctx context.Context, d *Description)
}

func saveTo(ctx context.Context, from source, w io.Writer, keys []AgeKey) (*Description, error) {
	if w == os.Stdout { // a shell may have redirected it into a file that others can read
		if err := atomicfile.MakePrivate(w); err != nil {
			return nil, err
		}
	}
	d, err := receive(ctx, from, w, keys)
	if err == nil {
		from.confirm(ctx, d)
	}
	return d, err
}

// runningFarm is the source of a running farm.
type runningFarm struct{ client *tasks.Client }

func (r runningFarm) open(ctx context.Context) (io.ReadCloser, error) {
	return r.client.OpenBackup(ctx)
}

// confirmTimeout limits the wait for a farm that has lost its leader since the backup began.
const confirmTimeout = 10 * time.Second

// confirm gives the farm the date of a complete backup.
func (r runningFarm) confirm(ctx context.Context, d *Description) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	_ = r.client.ConfirmBackup(ctx, d.Taken) // the backup is sound all the same, and the farm only reports an older one
}

// receive writes the backup of a source to w, without confirming it.
func receive(ctx context.Context, from source, w io.Writer, keys []AgeKey) (*Description, error) {
	stream, err := from.open(ctx)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	in := &watchedReader{ctx: ctx, r: stream}
	d, err := pack(w, in, keys)
	if err != nil && in.err != nil { // the error of the stream, which pack can have reported as damage
		return nil, in.err
	}
	return d, err
}

// pack checks, compresses and encrypts the bytes that a node sends. After an error the output has
// no valid end.
func pack(w io.Writer, from io.Reader, keys []AgeKey) (*Description, error) {
	header, err := fsm.ReadBackupHeader(from)
	if err != nil {
		return nil, err
	}
	if !record.ValidName(header.Cluster) { // it becomes part of file names
		return nil, fmt.Errorf("%w: %.100q is not the ID of a farm", ErrDamaged, header.Cluster)
	}
	endEncryption := func() error { return nil }
	if len(keys) > 0 {
		encrypted, err := age.Encrypt(w, recipients(keys)...)
		if err != nil {
			return nil, fmt.Errorf("encrypt the backup: %w", err)
		}
		w, endEncryption = encrypted, encrypted.Close
	}
	// The machine may be a node, so compression gets one processor and the fastest level.
	compressor, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	if _, err := compressor.Write(header.Encode()); err != nil {
		return nil, err
	}
	if err := header.CopySnapshot(compressor, from); err != nil {
		return nil, err
	}
	if err := compressor.Close(); err != nil {
		return nil, err
	}
	if err := endEncryption(); err != nil {
		return nil, err
	}
	return new(describe(header, len(keys) > 0)), nil
}
