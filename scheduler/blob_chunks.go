package scheduler

import (
	"bytes"
	"cmp"
	"fmt"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/heap"
)

// Limits of large values. A change with more than MaxChangeBytes must have values in chunks,
// which are uploaded before it.
const (
	MaxValueBytes    = 514 << 20 // bytes of one value: the largest variable with the header of its item
	MaxDeltaBytes    = 1 << 30   // bytes that one task puts, including values in chunks
	MaxImportBytes   = 1 << 30   // the same for a patch, which can import a whole namespace
	MaxPastBytes     = 256 << 20 // bytes of previous values in chunks that the undo records of a namespace keep
	MaxUploads       = 65_536    // chunks without references
	MaxUploadBytes   = 4 << 30   // bytes of all chunks without references; see also limitsFor
	MaxUploaderBytes = 5 << 28   // the same for one uploader: enough for one change of MaxImportBytes and a quarter more
	// UploadLease is the time for which a chunk without references is kept after its last
	// upload, in nanoseconds of log time.
	UploadLease = 600 * second
)

const (
	// maxTransactionBytes is MaxDeltaBytes for all changes of a transaction.
	maxTransactionBytes = 256 << 20
	// earlyValueBytes replaces MaxValueBytes and MaxDeltaBytes below the level LargeVariables.
	earlyValueBytes = 256 << 20
	// earlyVariableBytes is the size of the largest variable that a worker without that level decodes.
	earlyVariableBytes = 64 << 20
)

func maxValueAt(level uint64) uint64 {
	if level < LargeVariables {
		return earlyValueBytes
	}
	return MaxValueBytes
}

func maxDeltaAt(level uint64) uint64 {
	if level < LargeVariables {
		return earlyValueBytes
	}
	return MaxDeltaBytes
}

// These limits replace MaxUploads, MaxUploadBytes and MaxUploaderBytes from the level LargeFiles on.
const (
	maxLargeUploads       = 1 << 19
	maxLargeUploadBytes   = 40 << 30
	maxLargeUploaderBytes = 17 << 30 // enough for the largest bundle, and small ones beside it
)

// uploadLimits are the limits of the chunks without references.
type uploadLimits struct {
	chunks               int
	bytes, uploaderBytes uint64
	chunkBytes           uint64 // of one chunk
}

func uploadLimitsAt(level uint64) uploadLimits {
	limit := uploadLimits{chunks: MaxUploads, bytes: MaxUploadBytes, uploaderBytes: MaxUploaderBytes, chunkBytes: chunk.MaxBytes}
	if level >= LargeFiles {
		limit.chunks, limit.bytes, limit.uploaderBytes = maxLargeUploads, maxLargeUploadBytes, maxLargeUploaderBytes
	}
	if level >= LongChunks {
		limit.chunkBytes = chunk.MaxLongBytes
	}
	return limit
}

// chunkStore holds the chunks of large values. The record of a large item is a manifest, which
// refers to chunks. Items, undo records, waiting patches, finished tasks and files can share chunks:
//
//	p/<hash>   the bytes of the chunk, unless they are in a file (see blob_chunkfiles.go)
//	c/<hash>   the number of references, and the size
//	l/<hash>   the lease: its end and the uploader
//
// A chunk exists as long as it has a reference or a lease. The first reference ends the lease.
type chunkStore struct {
	rec         Records
	leases      map[chunk.Hash]*lease
	leasesByEnd heap.Heap[*lease]
	leasedBytes uint64            // bytes of all chunks with a lease
	uploaders   map[string]uint64 // the same by uploader
	orphans     []chunk.Hash      // chunks that may have lost their last reference
}

func chunkKey(h chunk.Hash) string { return "p/" + string(h[:]) }
func countKey(h chunk.Hash) string { return "c/" + string(h[:]) }
func leaseKey(h chunk.Hash) string { return "l/" + string(h[:]) }

// lease keeps a chunk without references for a while.
type lease struct {
	hash      chunk.Hash
	until     int64 // unix nanoseconds of log time
	owner     string
	size      uint64
	heapIndex heap.Position // position in the heap of leases
}

// Before orders leases by their end.
func (l *lease) Before(o *lease) bool { return compareLeases(l, o) < 0 }

func compareLeases(a, b *lease) int {
	return cmp.Or(cmp.Compare(a.until, b.until), bytes.Compare(a.hash[:], b.hash[:]))
}

func (l *lease) Position() *heap.Position { return &l.heapIndex }

func (l *lease) record() []byte {
	b := wire.AppendInt([]byte{recordVersion}, l.until)
	b = wire.AppendUint(b, l.size)
	b = wire.AppendString(b, l.owner)
	return append(b, l.hash[:]...)
}

// load loads the lease of a chunk.
func (c *chunkStore) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"lease record", v, recordVersion}
	}
	l := &lease{until: r.Int(), size: r.Uint(), owner: r.String(), hash: chunk.Hash(r.Fixed(chunk.HashBytes))}
	c.addLease(l)
	return r.Done()
}

func (c *chunkStore) addLease(l *lease) {
	c.leases[l.hash] = l
	heap.Push(&c.leasesByEnd, l)
	c.leasedBytes += l.size
	c.uploaders[l.owner] += l.size
}

func (c *chunkStore) removeLease(l *lease) {
	delete(c.leases, l.hash)
	heap.Remove(&c.leasesByEnd, l)
	c.leasedBytes -= l.size
	c.uploaders[l.owner] -= l.size
	if c.uploaders[l.owner] == 0 {
		delete(c.uploaders, l.owner)
	}
	c.rec.Delete(leaseKey(l.hash))
}

// counted is the number of references to a chunk, and its size in bytes, which is never 0.
type counted struct{ refs, size uint64 }

// count returns the number of references to a chunk. ok is false if the chunk does not exist. A
// damaged record is a bug or a disk error, so count panics.
func (c *chunkStore) count(h chunk.Hash) (n counted, ok bool) {
	rec := c.rec.Get(countKey(h))
	if rec == nil {
		return n, false
	}
	r := wire.NewReader(rec)
	if v := r.Byte(); v != recordVersion {
		panic(&VersionError{"part count", v, recordVersion})
	}
	n = counted{r.Uint(), r.Uint()}
	if err := r.Done(); err != nil {
		panic("scheduler: part count: " + err.Error())
	}
	return n, true
}

func (c *chunkStore) putCount(h chunk.Hash, n counted) {
	c.rec.Put(countKey(h), wire.AppendUint(wire.AppendUint([]byte{recordVersion}, n.refs), n.size))
}

// endedLeaseBytes is the space that endOldestLeases makes, so that few uploads examine all leases.
const endedLeaseBytes = 32 << 20

func (c *chunkStore) endOldestLeases(owner string, limit uint64) {
	own := c.leasesOf(owner)
	for i := 0; c.uploaders[owner] > limit-endedLeaseBytes; i++ {
		c.endLease(own[i])
	}
}

// endLease ends a lease. The next removeOrphans removes its chunk.
func (c *chunkStore) endLease(l *lease) {
	c.removeLease(l)
	c.orphans = append(c.orphans, l.hash)
}

// upload stores a chunk, or extends the lease of an existing one. limit is the result of limitsFor.
func (c *chunkStore) upload(u *Upload, now int64, limit uploadLimits) Result {
	switch {
	case u.Owner != "" && !ValidName(u.Owner):
		return refuse(Invalid, "%q is not a valid name of an uploader", u.Owner)
	case u.size() == 0:
		return refuse(Invalid, "a chunk is empty")
	case u.size() > limit.chunkBytes:
		return refuse(Limit, "a chunk has %d bytes, the limit is %d", u.size(), limit.chunkBytes)
	}
	if _, there := c.count(u.Hash); there {
		return c.renew(u.Hash, now)
	}
	if r := c.uploadFits(u, limit); r.Code != OK {
		return r
	}
	c.putBytes(u)
	c.putCount(u.Hash, counted{size: u.size()})
	c.startLease(&lease{hash: u.Hash, owner: u.Owner, size: u.size()}, now)
	return Result{Code: OK}
}

// joiningRecords are Records that take the first byte of a value and the rest separately, to save a copy.
type joiningRecords interface {
	PutJoined(key string, first byte, rest []byte)
}

// putBytes stores the bytes of a chunk. It copies a small one, which would keep its whole log entry in memory.
func (c *chunkStore) putBytes(u *Upload) {
	if u.inFile() {
		c.putNumber(chunkFileKey(u.Hash), u.FileBytes)
		return
	}
	if rec, ok := c.rec.(joiningRecords); ok && len(u.Bytes) >= chunk.MinBytes {
		rec.PutJoined(chunkKey(u.Hash), recordVersion, u.Bytes)
		return
	}
	c.rec.Put(chunkKey(u.Hash), append([]byte{recordVersion}, u.Bytes...))
}

// renew starts the lease of a chunk again. Without a lease, the result is Duplicate.
func (c *chunkStore) renew(h chunk.Hash, now int64) Result {
	l := c.leases[h]
	if l == nil {
		return Result{Code: Duplicate}
	}
	c.removeLease(l)
	c.startLease(l, now)
	return Result{Code: OK}
}

func (c *chunkStore) startLease(l *lease, now int64) {
	l.until = now + UploadLease
	c.addLease(l)
	c.rec.Put(leaseKey(l.hash), l.record())
}

func (c *chunkStore) uploadFits(u *Upload, limit uploadLimits) Result {
	n := u.size()
	switch {
	case len(c.leases) >= limit.chunks:
		return noRoom("%d uploaded chunks are not used yet, which is the limit: try again later", len(c.leases))
	case c.leasedBytes+n > limit.bytes:
		return noRoom("uploaded chunks with %d bytes are not used yet, the limit is %d: try again later", c.leasedBytes, limit.bytes)
	case c.uploaders[u.Owner]+n > limit.uploaderBytes:
		return noRoom("chunks with %d bytes from %q are not used yet, the limit is %d: try again later", c.uploaders[u.Owner], u.Owner, limit.uploaderBytes)
	}
	return Result{Code: OK}
}

// expire ends the leases whose time is over, and removes their chunks.
func (c *chunkStore) expire(now int64) {
	for len(c.leasesByEnd) > 0 && c.leasesByEnd[0].until <= now {
		c.endLease(c.leasesByEnd[0])
	}
	c.removeOrphans()
}

// endLeases ends the leases of the chunks of a value early.
func (c *chunkStore) endLeases(m *chunk.Manifest) {
	for _, h := range m.Chunks {
		if l := c.leases[h]; l != nil {
			c.endLease(l)
		}
	}
}

// pin adds a reference to each chunk of a value. The chunks must exist.
func (c *chunkStore) pin(m *chunk.Manifest) {
	if m == nil {
		return
	}
	for _, h := range m.Chunks {
		n, ok := c.count(h)
		if !ok {
			panic(fmt.Sprintf("scheduler: chunk %x does not exist", h))
		}
		n.refs++
		c.putCount(h, n)
		if l := c.leases[h]; l != nil {
			c.removeLease(l)
		}
	}
}

// unpin removes a reference from each chunk of a value. A chunk without references remains
// until removeOrphans, because the same command can pin it again.
func (c *chunkStore) unpin(m *chunk.Manifest) {
	if m == nil {
		return
	}
	for _, h := range m.Chunks {
		n, ok := c.count(h)
		if !ok || n.refs == 0 {
			panic(fmt.Sprintf("scheduler: chunk %x has no reference to remove", h))
		}
		n.refs--
		c.putCount(h, n)
		if n.refs == 0 {
			c.orphans = append(c.orphans, h)
		}
	}
}

// pinBody adds references to the chunks in the body of a PatchChunks task. unpinBody removes
// them.
func (c *chunkStore) pinBody(body []byte) { eachManifest(body, c.pin) }

func (c *chunkStore) unpinBody(body []byte) { eachManifest(body, c.unpin) }

func eachManifest(body []byte, do func(*chunk.Manifest)) {
	x, err := DecodeDelta(body)
	if err != nil {
		panic("scheduler: a patch that was accepted: " + err.Error())
	}
	for i := range x.Put {
		do(x.Put[i].Manifest)
	}
}

// removeOrphans removes the chunks without references and leases.
func (c *chunkStore) removeOrphans() {
	for _, h := range c.orphans {
		if n, there := c.count(h); there && n.refs == 0 && c.leases[h] == nil {
			c.removeBytes(h)
			c.rec.Delete(countKey(h))
		}
	}
	c.orphans = c.orphans[:0]
}

// deltaExists checks that all chunks of a change exist and have the sizes in its manifests.
func (c *chunkStore) deltaExists(d *Delta) Result {
	for i := range d.Put {
		m := d.Put[i].Manifest
		if m == nil {
			continue
		}
		if r := c.manifestExists(m, "item "+d.Put[i].Key); r.Code != OK {
			return r
		}
	}
	return Result{Code: OK}
}

// manifestExists checks that the state has the chunks of a value, and that they have its
// size. of names the value in messages.
func (c *chunkStore) manifestExists(m *chunk.Manifest, of string) Result {
	size := uint64(0)
	for _, h := range m.Chunks {
		n, there := c.count(h)
		if !there {
			return refuse(Missing, "part %x of %s is not there", h[:6], of)
		}
		size += n.size
	}
	if size != m.Size {
		return refuse(Invalid, "the parts of %s have %d bytes, not %d", of, size, m.Size)
	}
	return Result{Code: OK}
}

// read returns the bytes of a chunk, or nil if it does not exist or is in a file.
func (c *chunkStore) read(h chunk.Hash) []byte {
	rec := c.rec.Get(chunkKey(h))
	if rec == nil {
		return nil
	}
	if rec[0] != recordVersion {
		panic(&VersionError{"part record", rec[0], recordVersion})
	}
	return rec[1:]
}

// needed reports whether a client must send a chunk before it refers to it.
func (c *chunkStore) needed(h chunk.Hash, now int64) bool {
	if l := c.leases[h]; l != nil {
		return l.until-now < UploadLease/2
	}
	return c.rec.Get(countKey(h)) == nil
}

// Renewable reports whether an Upload without bytes would extend the lease of a chunk.
func (s *State) Renewable(h chunk.Hash) bool {
	return s.Level >= StatedKinds && s.blobs.chunks.leases[h] != nil
}

// checkComplete returns an error unless the chunks of a value are complete. m can be nil.
func (c *chunkStore) checkComplete(m *chunk.Manifest) error {
	if m == nil {
		return nil
	}
	var size uint64
	for _, h := range m.Chunks {
		size += uint64(len(c.read(h))) + c.number(chunkFileKey(h))
	}
	if size != m.Size {
		return fmt.Errorf("the value has %d bytes, but its chunks have %d", m.Size, size)
	}
	return nil
}
