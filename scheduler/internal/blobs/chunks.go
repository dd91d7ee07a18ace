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
// has a reference or a lease. The first reference ends the lease.
//
//	p/<hash>    the bytes of the chunk
//	pf/<hash>   instead, the size of a chunk whose bytes are in a file on each node
//	c/<hash>    the number of references, and the size
//	l/<hash>    the lease: its end and the uploader
//	pf          the low-water mark, below which the upload of a chunk in a file is too old
type ChunkStore struct {
	rec         record.Records
	leases      map[chunk.Hash]*Lease
	leasesByEnd heap.Heap[*Lease]
	leasedBytes uint64            // bytes of all chunks with a lease
	uploaders   map[string]uint64 // the same by uploader
	orphans     []chunk.Hash      // chunks that may have lost their last reference
}

// ChunkKey returns the key of the record with the bytes of a chunk.
func ChunkKey(h chunk.Hash) string { return "p/" + string(h[:]) }

func chunkFileKey(h chunk.Hash) string { return record.ChunkFilePrefix + string(h[:]) }

func countKey(h chunk.Hash) string { return "c/" + string(h[:]) }

// ChunkCount is the number of references to a chunk, and its size in bytes, which is never 0.
type ChunkCount struct{ Refs, Size uint64 }

// Count returns the number of references to a chunk. ok is false if the chunk does not exist. A
// damaged record is a bug or a disk error, so Count panics.
func (c *ChunkStore) Count(h chunk.Hash) (n ChunkCount, ok bool) {
	rec := c.rec.Get(countKey(h))
	if rec == nil {
		return n, false
	}
	r := wire.NewReader(rec)
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "part count", Got: v, Want: record.RecordVersion})
	}
	n = ChunkCount{r.Uint(), r.Uint()}
	if err := r.Done(); err != nil {
		panic("scheduler: part count: " + err.Error())
	}
	return n, true
}

func (c *ChunkStore) putCount(h chunk.Hash, n ChunkCount) {
	c.rec.Put(countKey(h), wire.AppendUint(wire.AppendUint([]byte{record.RecordVersion}, n.Refs), n.Size))
}

// DeltaExists checks that all chunks of a change exist and have the sizes in its manifests.
func (c *ChunkStore) DeltaExists(d *record.Delta) record.Result {
	for i := range d.Put {
		m := d.Put[i].Manifest
		if m == nil {
			continue
		}
		if r := c.manifestExists(m, "item "+d.Put[i].Key); r.Code != record.OK {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// manifestExists checks that the state has the chunks of a value, and that they have its
// size. of names the value in messages.
func (c *ChunkStore) manifestExists(m *chunk.Manifest, of string) record.Result {
	size := uint64(0)
	for _, h := range m.Chunks {
		n, there := c.Count(h)
		if !there {
			return record.Refuse(record.Missing, "part %x of %s is not there", h[:6], of)
		}
		size += n.Size
	}
	if size != m.Size {
		return record.Refuse(record.Invalid, "the parts of %s have %d bytes, not %d", of, size, m.Size)
	}
	return record.Result{Code: record.OK}
}

// NewBytes returns the size of a delta without the chunks that some value has already.
func (c *ChunkStore) NewBytes(d *record.Delta) uint64 {
	bytes := uint64(d.Size())
	for i := range d.Put {
		if m := d.Put[i].Manifest; m != nil {
			for _, h := range m.Chunks {
				if n, _ := c.Count(h); n.Refs == 0 {
					bytes += n.Size
				}
			}
		}
	}
	return bytes
}

// Pin adds a reference to each chunk of a value. The chunks must exist. m can be nil.
func (c *ChunkStore) Pin(m *chunk.Manifest) {
	if m == nil {
		return
	}
	for _, h := range m.Chunks {
		n, ok := c.Count(h)
		if !ok {
			panic(fmt.Sprintf("scheduler: chunk %x does not exist", h))
		}
		n.Refs++
		c.putCount(h, n)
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
		n, ok := c.Count(h)
		if !ok || n.Refs == 0 {
			panic(fmt.Sprintf("scheduler: chunk %x has no reference to remove", h))
		}
		n.Refs--
		c.putCount(h, n)
		if n.Refs == 0 {
			c.orphans = append(c.orphans, h)
		}
	}
}

// PinBody adds references to the chunks in the body of a PatchChunks task.
func (c *ChunkStore) PinBody(body []byte) { EachManifest(body, c.Pin) }

// UnpinBody is the opposite of PinBody.
func (c *ChunkStore) UnpinBody(body []byte) { EachManifest(body, c.Unpin) }

// EachManifest calls do with the manifest of each item in the body of an accepted PatchChunks task.
// The manifest of a small item is nil.
func EachManifest(body []byte, do func(*chunk.Manifest)) {
	x, err := record.DecodeDelta(body)
	if err != nil {
		panic("scheduler: a patch that was accepted: " + err.Error())
	}
	for i := range x.Put {
		do(x.Put[i].Manifest)
	}
}

// RemoveOrphans removes the chunks without references and leases.
func (c *ChunkStore) RemoveOrphans() {
	for _, h := range c.orphans {
		if n, there := c.Count(h); there && n.Refs == 0 && c.leases[h] == nil {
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

// joiningRecords are Records that take the first byte of a value and the rest separately, to save a
// copy.
type joiningRecords interface {
	PutJoined(key string, first byte, rest []byte)
}

// putBytes stores the bytes of a chunk. It copies a small one, which would keep its whole log entry
// in memory.
func (c *ChunkStore) putBytes(u *record.Upload) {
	if u.InFile() {
		c.putNumber(chunkFileKey(u.Hash), u.FileBytes)
		return
	}
	if rec, ok := c.rec.(joiningRecords); ok && len(u.Bytes) >= chunk.MinBytes {
		rec.PutJoined(ChunkKey(u.Hash), record.RecordVersion, u.Bytes)
		return
	}
	c.rec.Put(ChunkKey(u.Hash), append([]byte{record.RecordVersion}, u.Bytes...))
}

// Read returns the bytes of a chunk, or nil if it does not exist or is in a file.
func (c *ChunkStore) Read(h chunk.Hash) []byte {
	rec := c.rec.Get(ChunkKey(h))
	if rec == nil {
		return nil
	}
	if rec[0] != record.RecordVersion {
		panic(&record.VersionError{What: "part record", Got: rec[0], Want: record.RecordVersion})
	}
	return rec[1:]
}

// recordsWithFiles are Records that can read the file of a chunk. The result is nil if this node
// lacks it.
type recordsWithFiles interface {
	ReadChunkFile(h chunk.Hash) []byte
}

// ReadAnywhere is like Read, but also reads files. Its result depends on the node, so only queries
// can use it.
func (c *ChunkStore) ReadAnywhere(h chunk.Hash) []byte {
	if rec, ok := c.rec.(recordsWithFiles); ok && c.number(chunkFileKey(h)) > 0 {
		return rec.ReadChunkFile(h)
	}
	return c.Read(h)
}

// FileSize returns the size of a chunk that is stored in a file, and 0 for any other hash.
func (c *ChunkStore) FileSize(h chunk.Hash) uint64 { return c.number(chunkFileKey(h)) }

// CheckComplete returns an error unless the chunks of a value are complete. m can be nil.
func (c *ChunkStore) CheckComplete(m *chunk.Manifest) error {
	if m == nil {
		return nil
	}
	var size uint64
	for _, h := range m.Chunks {
		size += uint64(len(c.Read(h))) + c.number(chunkFileKey(h))
	}
	if size != m.Size {
		return fmt.Errorf("the value has %d bytes, but its chunks have %d", m.Size, size)
	}
	return nil
}

// number returns the number in a record, or 0 without the record. It panics if the record is
// damaged.
func (c *ChunkStore) number(key string) uint64 {
	n, err := record.ReadNumber(c.rec.Get(key))
	if err != nil {
		panic("scheduler: chunks in files: " + err.Error())
	}
	return n
}

func (c *ChunkStore) putNumber(key string, n uint64) {
	c.rec.Put(key, wire.AppendUint([]byte{record.RecordVersion}, n))
}

// CheckFileRecord checks that the record of a chunk in a file fits its count.
func (c *ChunkStore) CheckFileRecord(key string, b []byte) error {
	size, err := record.ReadNumber(b)
	if err != nil {
		return err
	}
	if len(key) != len(record.ChunkFilePrefix)+chunk.HashBytes {
		return errors.New("the key has no hash")
	}
	if n, there := c.Count(chunk.Hash([]byte(key[len(record.ChunkFilePrefix):]))); !there || n.Size != size {
		return errors.New("the chunk does not match its count")
	}
	return nil
}
