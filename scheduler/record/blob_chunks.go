package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/since"
)

// A value that is too large for a record is stored in chunks, which a manifest lists. That applies
// to large variables and results, programs and files. Package blobs counts the references to them.

// Limits of large values. A change with more than MaxChangeBytes must have values in chunks,
// which are uploaded before it.
const (
	MaxValueBytes  = 514 << 20 // bytes of one value: the largest variable with the header of its item
	MaxDeltaBytes  = 1 << 30   // bytes that one task puts, including values in chunks
	MaxImportBytes = 1 << 30   // the same for a patch, which can import a whole namespace
	MaxPastBytes   = 256 << 20 // bytes of previous values in chunks that the undo records of a namespace keep
	// UploadLease is the time for which a chunk without references is kept after its last
	// upload, in nanoseconds of log time.
	UploadLease = 600 * Second
)

// Limits of transactions, and of farms with earlier feature levels.
const (
	// MaxTransactionBytes is MaxDeltaBytes for all changes of a transaction.
	MaxTransactionBytes = 256 << 20
	// EarlyValueBytes replaces MaxValueBytes and MaxDeltaBytes below the level LargeVariables.
	EarlyValueBytes = 256 << 20
	// EarlyVariableBytes is the size of the largest variable that a worker without that level
	// decodes.
	EarlyVariableBytes = 64 << 20
)

// maxValueAt returns the greatest size of one value at a feature level.
func maxValueAt(level uint64) uint64 {
	if level < since.LargeVariables {
		return EarlyValueBytes
	}
	return MaxValueBytes
}

// Limits of programs, attached files and output files. The limits of finished tasks do not count
// them, and the farm never removes them early to make space.
const (
	MaxFileBytes     = 64 << 30       // bytes of all values, each counted once
	MaxAttachedBytes = 1<<30 + 32<<20 // bytes of one value: an executable, or a bundle with its index
	// MaxLargeBundle replaces MaxAttachedBytes from the level LargeFiles on, for the bundles of
	// tasks and jobs.
	MaxLargeBundle = 16<<30 + 32<<20

	// A program or shared bundle that nothing needs any longer becomes a spare, so that a client
	// need not send it again. Beyond these limits the oldest spares are removed.
	MaxSpares     = 256
	MaxSpareBytes = 2 << 30
	SpareTime     = 24 * 3600 * Second
)

// MaxDefaultFileBytes limits the files that tasks have created, and that the farm keeps by default,
// although no client has asked for them. Small disks get a lower limit.
const MaxDefaultFileBytes = MaxFileBytes / 2

// HasDefaultFiles reports whether the files of a report are kept only by default.
func (c *Complete) HasDefaultFiles(level uint64) bool {
	return c.DefaultSpace != 0 && level >= since.DefaultFiles
}

// The result of a task that is too large for its outcome is stored in chunks, like a large
// variable. The task refers to them from its end until it expires, is removed or is retried.
// The limits of retention count the size of the result.

// MaxResultBytes is the greatest size of a task's result.
const MaxResultBytes = 256 << 20

// appendLargeResult appends the manifest of a large result before the Complete to which it
// belongs.
func appendLargeResult(b []byte, m *chunk.Manifest) []byte {
	if m == nil {
		return b
	}
	return m.AppendTo(append(b, cmdLargeResult))
}

// decodeLargeResult decodes a manifest and the Complete to which it belongs.
func decodeLargeResult(r *wire.Reader) (Command, error) {
	manifest, cmdType := chunk.ReadManifest(r), r.Byte()
	// These prefixes come before cmdLargeResult in an encoded Complete, and never after it.
	if cmdType == cmdLargeResult || cmdType == CmdCounted || cmdType == cmdParts || cmdType == cmdConditioned {
		return nil, wire.ErrCorrupt
	}
	report, err := decodeCompleteOfType(r, cmdType)
	if err != nil {
		return nil, err
	}
	report.LargeResult = &manifest
	return report, nil
}

// RetainedBytes returns the size that a finished task has for the limits of retention.
// recordBytes is the size of its record.
func (t *Task) RetainedBytes(recordBytes int) uint64 {
	// A large body and the outcomes of earlier attempts have records of their own.
	n := uint64(recordBytes) + t.Separate.Bytes() + t.History.Bytes()
	if t.LargeResult != nil {
		n += t.LargeResult.Size
	}
	return n
}

// Upload stores a chunk of a large value before the command that refers to it. The leader has
// checked that Hash is the hash of Bytes. Repeating an upload extends the lease of the chunk. A
// chunk without references is removed after UploadLease. From the level StatedKinds, an Upload
// without Bytes only extends the lease.
type Upload struct {
	// Owner is the worker that sends the chunk. For a client it is empty or, from the level
	// StatedKinds on, any name that no worker has.
	Owner string
	Hash  chunk.Hash
	Bytes []byte
	// FileBytes is the size of a chunk that the nodes have stored as a file. It replaces Bytes, and
	// needs an UploadIndex and the level ChunkFiles.
	FileBytes   uint64
	UploadIndex uint64 // the state refuses the file if this number is below the mark of FenceUploads
}

// AppendTo implements Command.
func (c *Upload) AppendTo(b []byte) []byte {
	if c.InFile() {
		return c.appendFile(b)
	}
	b = wire.AppendString(append(b, cmdUpload), c.Owner)
	b = append(b, c.Hash[:]...)
	return wire.AppendBytes(b, c.Bytes)
}

// The keys of the records about chunk files.
//
// From the level ChunkFiles on, the bytes of a large chunk are in a file on each node, and the
// state has only its size. References and leases are the same as for other chunks. Step never reads
// such a file, because a node can lack it.
//
//	pf/<hash>   the size of a chunk in a file; it replaces the record p/<hash>
//	pf          the low-water mark
//
// The nodes store the file before the leader proposes its Upload. The command has a number,
// Upload.UploadIndex, and the state refuses numbers below the low-water mark. So a node knows when
// a file that it has stored can no longer become part of the state.
const (
	ChunkFilePrefix = "pf/"
	LowWaterMarkKey = "pf"
)

// FenceUploads raises the low-water mark: from now on, the state refuses chunks in files whose
// Upload.UploadIndex is less than Below. It needs the level ChunkFiles.
type FenceUploads struct{ Below uint64 }

// AppendTo implements Command.
func (c *FenceUploads) AppendTo(b []byte) []byte {
	return wire.AppendUint(append(b, cmdFenceUploads), c.Below)
}

// InFile reports whether the bytes of the chunk are in a file on each node, and not in the command.
func (c *Upload) InFile() bool { return c.FileBytes > 0 }

// Size returns the bytes of the chunk.
func (c *Upload) Size() uint64 {
	if c.InFile() {
		return c.FileBytes
	}
	return uint64(len(c.Bytes))
}

// appendFile encodes the Upload of a chunk that is in a file.
func (c *Upload) appendFile(b []byte) []byte {
	b = wire.AppendString(append(b, cmdUploadFile), c.Owner)
	b = append(b, c.Hash[:]...)
	return wire.AppendUint(wire.AppendUint(b, c.FileBytes), c.UploadIndex)
}

func readUploadFile(r *wire.Reader) *Upload {
	return &Upload{Owner: r.String(), Hash: chunk.Hash(r.Fixed(chunk.HashBytes)), FileBytes: r.Uint(), UploadIndex: r.Uint()}
}

// EndUploads removes all chunks without references. It needs the level EndedUploads.
type EndUploads struct{}

// AppendTo implements Command.
func (*EndUploads) AppendTo(b []byte) []byte { return append(b, cmdEndUploads) }
