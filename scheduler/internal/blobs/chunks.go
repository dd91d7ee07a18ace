package blobs

import (
	"errors"
	"fmt"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// ChunkStore holds the chunks of large values, and counts the references to each. Items, undo
// records, waiting patches, finished tasks and files can share chunks. A chunk exists as long as it
// has a reference or a lease. A lease keeps a new chunk for some minutes after its upload (see
// uploads.go), and ends with the first reference.
//
// The bytes of a chunk are either in a record, or in a file on each node. Some messages call a
// chunk a "part". The records are:
//
//	p/<hash>    the bytes of the chunk
//	pf/<hash>   instead, the size of a chunk whose bytes are in a file
//	c/<hash>    the number of references, and the size
//	l/<hash>    the lease: its end and the uploader
//	pf          the low-water mark, below which the upload of a chunk in a file is too old
type ChunkStore struct {
	rec              record.Records
	leases           map[chunk.Hash]*Lease
	leasesByEnd      heap.Heap[*Lease]
	leasedBytes      uint64            // bytes of all chunks with a lease
	leasedByUploader map[string]uint64 // the same by uploader
	orphans          []chunk.Hash      // chunks that may have lost their last reference
}

// ChunkKey returns the key of the record with the bytes of a chunk.
func ChunkKey(h chunk.Hash) string { return "p/" + string(h[:]) }

func chunkFileKey(h chunk.Hash) string { return record.ChunkFilePrefix + string(h[:]) }

func countKey(h chunk.Hash) string { return "c/" + string(h[:]) }

// ChunkCount is the number of references to a chunk, and its size in bytes, which is never 0.
type ChunkCount struct{ Refs, Size uint64 }

// Count returns the number of references to a chunk. ok is false if the chunk does not exist. A
// damaged record is a bug or a disk error, so Count panics.
func (c *ChunkStore) Count(h chunk.Hash) (count ChunkCount, ok bool) {
	b := c.rec.Get(countKey(h))
	if b == nil {
		return count, false
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "part count", Got: v, Want: record.RecordVersion})
	}
	count = ChunkCount{Refs: r.Uint(), Size: r.Uint()}
	if err := r.Done(); err != nil {
		panic("scheduler: part count: " + err.Error())
	}
	return count, true
}

func (c *ChunkStore) putCount(h chunk.Hash, count ChunkCount) {
	c.rec.Put(countKey(h), wire.AppendUint(wire.AppendUint([]byte{record.RecordVersion}, count.Refs), count.Size))
}

// DeltaExists checks that all chunks of a change exist and have the sizes in its manifests.
func (c *ChunkStore) DeltaExists(delta *record.Delta) record.Result {
	for i := range delta.Put {
		m := delta.Put[i].Manifest
		if m == nil {
			continue
		}
		if r := c.chunksExist(m, "item "+delta.Put[i].Key); r.Code != record.OK {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// chunksExist checks that the state has the chunks of a value, and that their sizes add up to that
// of the value. The parameter what names the value in a refusal.
func (c *ChunkStore) chunksExist(m *chunk.Manifest, what string) record.Result {
	size := uint64(0)
	for _, h := range m.Chunks {
		count, exists := c.Count(h)
		if !exists {
			return record.Refuse(record.Missing, "part %x of %s is not there", h[:6], what)
		}
		size += count.Size
	}
	if size != m.Size {
		return record.Refuse(record.Invalid, "the parts of %s have %d bytes, not %d", what, size, m.Size)
	}
	return record.Result{Code: record.OK}
}

// NewBytes returns the bytes that a delta adds to the state: its own size, and that of its chunks
// which have no reference yet.
func (c *ChunkStore) NewBytes(delta *record.Delta) uint64 {
	size := uint64(delta.Size())
	for i := range delta.Put {
		if m := delta.Put[i].Manifest; m != nil {
			for _, h := range m.Chunks {
				if count, _ := c.Count(h); count.Refs == 0 {
					size += count.Size
				}
			}
		}
	}
	return size
}

// Pin adds a reference to each chunk of a value. The chunks must exist. m can be nil.
func (c *ChunkStore) Pin(m *chunk.Manifest) {
	if m == nil {
		return
	}
	for _, h := range m.Chunks {
		count, ok := c.Count(h)
		if !ok {
			panic(fmt.Sprintf("scheduler: chunk %x does not exist", h))
		}
		count.Refs++
		c.putCount(h, count)
		if l := c.leases[h]; l != nil {
			c.removeLease(l)
		}
	}
}

// Unpin removes a reference from each chunk of a value. m can be nil. A chunk without references
// remains until RemoveOrphans, because the same command can pin it again.
func (c *ChunkStore) Unpin(m *chunk.Manifest) {
	if m == nil {
		return
	}
	for _, h := range m.Chunks {
		count, ok := c.Count(h)
		if !ok || count.Refs == 0 {
			panic(fmt.Sprintf("scheduler: chunk %x has no reference to remove", h))
		}
		count.Refs--
		c.putCount(h, count)
		if count.Refs == 0 {
			c.orphans = append(c.orphans, h)
		}
	}
}

// PinBody adds references to the chunks in the body of a PatchChunks task, which is an encoded
// delta with large items.
func (c *ChunkStore) PinBody(body []byte) { EachManifest(body, c.Pin) }

// UnpinBody is the opposite of PinBody.
func (c *ChunkStore) UnpinBody(body []byte) { EachManifest(body, c.Unpin) }

// EachManifest calls do with the manifest of each item in the body of an accepted PatchChunks task.
// The manifest of a small item is nil.
func EachManifest(body []byte, do func(*chunk.Manifest)) {
	delta, err := record.DecodeDelta(body)
	if err != nil {
		panic("scheduler: a patch that was accepted: " + err.Error())
	}
	for i := range delta.Put {
		do(delta.Put[i].Manifest)
	}
}

// RemoveOrphans removes the chunks that have lost their last reference or their lease, and have not
// got a new one since.
func (c *ChunkStore) RemoveOrphans() {
	for _, h := range c.orphans {
		if count, exists := c.Count(h); exists && count.Refs == 0 && c.leases[h] == nil {
			c.removeBytes(h)
			c.rec.Delete(countKey(h))
		}
	}
	c.orphans = c.orphans[:0]
}

// removeBytes removes the record with the bytes of a chunk, or the one that stands for its file.
func (c *ChunkStore) removeBytes(h chunk.Hash) {
	if key := chunkFileKey(h); c.rec.Get(key) != nil {
		c.rec.Delete(key)
		return
	}
	c.rec.Delete(ChunkKey(h))
}

// joiningRecords are Records that take the format byte of a record and its rest separately. That
// saves the copy of a large chunk.
type joiningRecords interface {
	PutJoined(key string, first byte, rest []byte)
}

// putBytes stores the bytes of a chunk, or the size of one that is in a file. It always copies a
// small chunk, whose bytes would otherwise keep their whole log entry in memory.
func (c *ChunkStore) putBytes(upload *record.Upload) {
	if upload.InFile() {
		c.putNumber(chunkFileKey(upload.Hash), upload.FileBytes)
		return
	}
	if rec, ok := c.rec.(joiningRecords); ok && len(upload.Bytes) >= chunk.MinBytes {
		rec.PutJoined(ChunkKey(upload.Hash), record.RecordVersion, upload.Bytes)
		return
	}
	c.rec.Put(ChunkKey(upload.Hash), append([]byte{record.RecordVersion}, upload.Bytes...))
}

// Read returns the bytes of a chunk, or nil if it does not exist or is in a file.
func (c *ChunkStore) Read(h chunk.Hash) []byte {
	b := c.rec.Get(ChunkKey(h))
	if b == nil {
		return nil
	}
	if b[0] != record.RecordVersion {
		panic(&record.VersionError{What: "part record", Got: b[0], Want: record.RecordVersion})
	}
	return b[1:] // without the format
}

// recordsWithFiles are Records that can read the file of a chunk. The result is nil if this node
// lacks it.
type recordsWithFiles interface {
	ReadChunkFile(h chunk.Hash) []byte
}

// ReadAnywhere is like Read, but also reads files. Its result depends on the node, so only queries
// can use it.
func (c *ChunkStore) ReadAnywhere(h chunk.Hash) []byte {
	if rec, ok := c.rec.(recordsWithFiles); ok && c.FileSize(h) > 0 {
		return rec.ReadChunkFile(h)
	}
	return c.Read(h)
}

// FileSize returns the size of a chunk that is stored in a file, and 0 for any other hash.
func (c *ChunkStore) FileSize(h chunk.Hash) uint64 { return c.readNumber(chunkFileKey(h)) }

// CheckComplete returns an error unless the stored chunks of a value add up to its size. m can be
// nil.
func (c *ChunkStore) CheckComplete(m *chunk.Manifest) error {
	if m == nil {
		return nil
	}
	var size uint64
	for _, h := range m.Chunks {
		size += uint64(len(c.Read(h))) + c.FileSize(h)
	}
	if size != m.Size {
		return fmt.Errorf("the value has %d bytes, but its chunks have %d", m.Size, size)
	}
	return nil
}

// readNumber returns the number in a record, or 0 without the record. It panics if the record is
// damaged.
func (c *ChunkStore) readNumber(key string) uint64 {
	n, err := record.ReadNumber(c.rec.Get(key))
	if err != nil {
		panic("scheduler: chunks in files: " + err.Error())
	}
	return n
}

func (c *ChunkStore) putNumber(key string, n uint64) {
	c.rec.Put(key, wire.AppendUint([]byte{record.RecordVersion}, n))
}

// CheckFileRecord checks that the record of a chunk in a file agrees with its ChunkCount.
func (c *ChunkStore) CheckFileRecord(key string, b []byte) error {
	size, err := record.ReadNumber(b)
	if err != nil {
		return err
	}
	if len(key) != len(record.ChunkFilePrefix)+chunk.HashBytes {
		return errors.New("the key has no hash")
	}
	hash := chunk.Hash([]byte(key[len(record.ChunkFilePrefix):]))
	if count, exists := c.Count(hash); !exists || count.Size != size {
		return errors.New("the chunk does not match its count")
	}
	return nil
}
