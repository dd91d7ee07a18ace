package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
)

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
	m, t := chunk.ReadManifest(r), r.Byte()
	if t == cmdLargeResult || t == cmdCounted || t == cmdParts || t == cmdConditioned {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeCommand(r, t)
	if err != nil {
		return nil, err
	}
	x, ok := c.(*Complete)
	if !ok {
		return nil, wire.ErrCorrupt
	}
	x.LargeResult = &m
	return x, nil
}

// largeResultAllowed checks the large result of a report.
func (b *blobStore) largeResultAllowed(m *chunk.Manifest, level uint64) Result {
	switch {
	case m == nil:
		return Result{Code: OK}
	case level < LargeResults:
		return refuse(Invalid, "the worker reported a large result, which this farm cannot store yet")
	case m.Size > MaxResultBytes:
		return refuse(Limit, "the result has %d bytes, the limit is %d", m.Size, MaxResultBytes)
	case len(m.Chunks) == 0:
		return refuse(Invalid, "the large result has no chunks")
	}
	return b.chunks.manifestExists(m, "the result")
}

// retainedBytes returns the size that a finished task has for the limits of retention.
// record is the size of its record.
func (t *TaskRecord) retainedBytes(record int) uint64 {
	n := uint64(record) + t.separate.bytes() + t.history.bytes()
	if t.LargeResult != nil {
		n += t.LargeResult.Size
	}
	return n
}
