package blobs

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/names"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Limits of the chunks without references.
const (
	MaxUploads       = 65_536  // their number
	MaxUploadBytes   = 4 << 30 // their size, which Store.limitsFor can raise
	MaxUploaderBytes = 5 << 28 // the same for one uploader: MaxImportBytes and a quarter more
)

// These limits replace MaxUploads, MaxUploadBytes and MaxUploaderBytes from the level LargeFiles
// on.
const (
	maxLargeUploads       = 1 << 19
	MaxLargeUploadBytes   = 40 << 30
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
	if level >= since.LargeFiles {
		limit.chunks, limit.bytes, limit.uploaderBytes = maxLargeUploads, MaxLargeUploadBytes, maxLargeUploaderBytes
	}
	if level >= since.LongChunks {
		limit.chunkBytes = chunk.MaxLongBytes
	}
	return limit
}

// ChunkStore holds the chunks of large values. The record of a large item is a manifest, which
// refers to chunks. Items, undo records, waiting patches, finished tasks and files can share
// chunks:
//
//	p/<hash>   the bytes of the chunk, unless they are in a file (see chunks.go)
//	c/<hash>   the number of references, and the size
//	l/<hash>   the lease: its end and the uploader
//
// A chunk exists as long as it has a reference or a lease. The first reference ends the lease.
type ChunkStore struct {
	rec         record.Records
	leases      map[chunk.Hash]*Lease
	leasesByEnd heap.Heap[*Lease]
	leasedBytes uint64            // bytes of all chunks with a lease
	uploaders   map[string]uint64 // the same by uploader
	orphans     []chunk.Hash      // chunks that may have lost their last reference
}

func ChunkKey(h chunk.Hash) string { return "p/" + string(h[:]) }
func countKey(h chunk.Hash) string { return "c/" + string(h[:]) }
func LeaseKey(h chunk.Hash) string { return leasePrefix + string(h[:]) }

// Lease keeps a chunk without references for a while.
type Lease struct {
	Hash      chunk.Hash
	Until     int64 // unix nanoseconds of log time
	Owner     string
	Size      uint64
	heapIndex heap.Position // position in the heap of leases
}

// Before orders leases by their end.
func (l *Lease) Before(o *Lease) bool { return compareLeases(l, o) < 0 }

func compareLeases(a, b *Lease) int {
	return cmp.Or(cmp.Compare(a.Until, b.Until), bytes.Compare(a.Hash[:], b.Hash[:]))
}

func (l *Lease) Position() *heap.Position { return &l.heapIndex }

func (l *Lease) record() []byte {
	b := wire.AppendInt([]byte{record.RecordVersion}, l.Until)
	b = wire.AppendUint(b, l.Size)
	b = wire.AppendString(b, l.Owner)
	return append(b, l.Hash[:]...)
}

func (c *ChunkStore) loadLease(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "lease record", Got: v, Want: record.RecordVersion}
	}
	l := &Lease{Until: r.Int(), Size: r.Uint(), Owner: r.String(), Hash: chunk.Hash(r.Fixed(chunk.HashBytes))}
	c.AddLease(l)
	return r.Done()
}

func (c *ChunkStore) AddLease(l *Lease) {
	c.leases[l.Hash] = l
	heap.Push(&c.leasesByEnd, l)
	c.leasedBytes += l.Size
	c.uploaders[l.Owner] += l.Size
}

func (c *ChunkStore) removeLease(l *Lease) {
	delete(c.leases, l.Hash)
	heap.Remove(&c.leasesByEnd, l)
	c.leasedBytes -= l.Size
	c.uploaders[l.Owner] -= l.Size
	if c.uploaders[l.Owner] == 0 {
		delete(c.uploaders, l.Owner)
	}
	c.rec.Delete(LeaseKey(l.Hash))
}

// ChunkCount is the number of references to a chunk, and its size in bytes, which is never 0.
type ChunkCount struct{ Refs, Size uint64 }

// Count returns the number of references to a chunk. ok is false if the chunk does not exist. A
// damaged record is a bug or a disk error, so count panics.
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

// endedLeaseBytes is the space that endOldestLeases makes, so that few uploads examine all leases.
const endedLeaseBytes = 32 << 20

func (c *ChunkStore) endOldestLeases(owner string, limit uint64) {
	own := c.leasesOf(owner)
	for i := 0; c.uploaders[owner] > limit-endedLeaseBytes; i++ {
		c.endLease(own[i])
	}
}

// endLease ends a lease. The next RemoveOrphans removes its chunk.
func (c *ChunkStore) endLease(l *Lease) {
	c.removeLease(l)
	c.orphans = append(c.orphans, l.Hash)
}

// upload stores a chunk, or extends the lease of an existing one. limit is the result of limitsFor.
func (c *ChunkStore) upload(u *record.Upload, now int64, limit uploadLimits) record.Result {
	switch {
	case u.Owner != "" && !record.ValidName(u.Owner):
		return record.Refuse(record.Invalid, "%q is not a valid name of an uploader", u.Owner)
	case u.Size() == 0:
		return record.Refuse(record.Invalid, "a chunk is empty")
	case u.Size() > limit.chunkBytes:
		return record.Refuse(record.Limit, "a chunk has %d bytes, the limit is %d", u.Size(), limit.chunkBytes)
	}
	if _, there := c.Count(u.Hash); there {
		return c.renew(u.Hash, now)
	}
	if r := c.uploadFits(u, limit); r.Code != record.OK {
		return r
	}
	c.putBytes(u)
	c.putCount(u.Hash, ChunkCount{Size: u.Size()})
	c.startLease(&Lease{Hash: u.Hash, Owner: u.Owner, Size: u.Size()}, now)
	return record.Result{Code: record.OK}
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

// renew starts the lease of a chunk again. Without a lease, the result is Duplicate.
func (c *ChunkStore) renew(h chunk.Hash, now int64) record.Result {
	l := c.leases[h]
	if l == nil {
		return record.Result{Code: record.Duplicate}
	}
	c.removeLease(l)
	c.startLease(l, now)
	return record.Result{Code: record.OK}
}

func (c *ChunkStore) startLease(l *Lease, now int64) {
	l.Until = now + record.UploadLease
	c.AddLease(l)
	c.rec.Put(LeaseKey(l.Hash), l.record())
}

func (c *ChunkStore) uploadFits(u *record.Upload, limit uploadLimits) record.Result {
	n := u.Size()
	switch {
	case len(c.leases) >= limit.chunks:
		return record.NoRoom("%d uploaded chunks are not used yet, which is the limit: try again later", len(c.leases))
	case c.leasedBytes+n > limit.bytes:
		return record.NoRoom("uploaded chunks with %d bytes are not used yet, the limit is %d: try again later", c.leasedBytes, limit.bytes)
	case c.uploaders[u.Owner]+n > limit.uploaderBytes:
		return record.NoRoom("chunks with %d bytes from %q are not used yet, the limit is %d: try again later", c.uploaders[u.Owner], u.Owner, limit.uploaderBytes)
	}
	return record.Result{Code: record.OK}
}

// expire ends the leases whose time is over, and removes their chunks.
func (c *ChunkStore) expire(now int64) {
	for len(c.leasesByEnd) > 0 && c.leasesByEnd[0].Until <= now {
		c.endLease(c.leasesByEnd[0])
	}
	c.RemoveOrphans()
}

// endLeases ends the leases of the chunks of a value early.
func (c *ChunkStore) endLeases(m *chunk.Manifest) {
	for _, h := range m.Chunks {
		if l := c.leases[h]; l != nil {
			c.endLease(l)
		}
	}
}

// Pin adds a reference to each chunk of a value. The chunks must exist.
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

// Unpin removes a reference from each chunk of a value. A chunk without references remains
// until RemoveOrphans, because the same command can pin it again.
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

// PinBody adds references to the chunks in the body of a PatchChunks task. UnpinBody removes
// them.
func (c *ChunkStore) PinBody(body []byte) { EachManifest(body, c.Pin) }

func (c *ChunkStore) UnpinBody(body []byte) { EachManifest(body, c.Unpin) }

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

// Needed reports whether a client must send a chunk before it refers to it.
func (c *ChunkStore) Needed(h chunk.Hash, now int64) bool {
	if l := c.leases[h]; l != nil {
		return l.Until-now < record.UploadLease/2
	}
	return c.rec.Get(countKey(h)) == nil
}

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

func chunkFileKey(h chunk.Hash) string { return record.ChunkFilePrefix + string(h[:]) }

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

func (c *ChunkStore) RaiseLowWaterMark(f *record.FenceUploads, level uint64) record.Result {
	switch {
	case level < since.ChunkFiles:
		return record.Refuse(record.Invalid, "chunks in files need feature level %d", since.ChunkFiles)
	case f.Below <= c.number(record.LowWaterMarkKey):
		return record.Result{Code: record.Duplicate}
	}
	c.putNumber(record.LowWaterMarkKey, f.Below)
	return record.Result{Code: record.OK}
}

// admitFile checks the upload of a chunk in a file.
func (c *ChunkStore) admitFile(u *record.Upload, level uint64) record.Result {
	switch {
	case level < since.ChunkFiles:
		return record.Refuse(record.Invalid, "chunks in files need feature level %d", since.ChunkFiles)
	case u.UploadIndex < c.number(record.LowWaterMarkKey):
		return record.Refuse(record.Stale, "the nodes may have removed the chunk before it was committed: send it again")
	}
	return record.Result{Code: record.OK}
}

// removeBytes removes the record with the bytes of a chunk, or the one that stands for its file.
func (c *ChunkStore) removeBytes(h chunk.Hash) {
	if key := chunkFileKey(h); c.rec.Get(key) != nil {
		c.rec.Delete(key)
		return
	}
	c.rec.Delete(ChunkKey(h))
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

// recordsWithFiles are Records that can read the file of a chunk. The result is nil if this node
// lacks it.
type recordsWithFiles interface {
	ReadChunkFile(h chunk.Hash) []byte
}

// ReadAnywhere is like read, but also reads files. Its result depends on the node, so only queries
// can use it.
func (c *ChunkStore) ReadAnywhere(h chunk.Hash) []byte {
	if rec, ok := c.rec.(recordsWithFiles); ok && c.number(chunkFileKey(h)) > 0 {
		return rec.ReadChunkFile(h)
	}
	return c.Read(h)
}

// An interrupted upload leaves chunks without references. They usually stay until their leases end,
// so that the sender can continue. A sender that refers to them after an earlier end gets the
// answer Missing, and sends them again.

func (c *ChunkStore) EndUploads(level uint64) record.Result {
	if level < since.EndedUploads {
		return record.Refuse(record.Invalid, "uploads can be ended only from feature level %d on", since.EndedUploads)
	}
	for len(c.leasesByEnd) > 0 {
		c.endLease(c.leasesByEnd[0])
	}
	return record.Result{Code: record.OK}
}

// EndUploadsOfJob ends the leases of the chunks that were sent for a job.
func (c *ChunkStore) EndUploadsOfJob(job string, level uint64) {
	owner := names.JobUploader(job)
	if level < since.EndedUploads || c.uploaders[owner] == 0 {
		return
	}
	for _, l := range c.leasesOf(owner) {
		c.endLease(l)
	}
}

// leasesOf returns the leases of an uploader, the oldest first.
func (c *ChunkStore) leasesOf(owner string) []*Lease {
	own := slices.DeleteFunc(slices.Clone(c.leasesByEnd), func(l *Lease) bool { return l.Owner != owner })
	slices.SortFunc(own, compareLeases)
	return own
}

// leasePrefix begins the key of the record of a lease.
const leasePrefix = "l/"

// Lease returns the lease of a chunk, or nil. The caller must not change it.
func (c *ChunkStore) Lease(h chunk.Hash) *Lease { return c.leases[h] }

// Uploads returns the number and the bytes of the chunks without references.
func (c *ChunkStore) Uploads() (chunks int, bytes uint64) { return len(c.leases), c.leasedBytes }

// CheckLeases returns an error unless the sums for each uploader agree with the leases.
func (c *ChunkStore) CheckLeases() error {
	sums := map[string]uint64{}
	for _, l := range c.leasesByEnd {
		sums[l.Owner] += l.Size
	}
	isWrong := func(l *Lease) bool { return c.leases[l.Hash] != l || c.uploaders[l.Owner] != sums[l.Owner] }
	if len(c.leases) != len(c.leasesByEnd) || len(c.uploaders) != len(sums) || slices.ContainsFunc(c.leasesByEnd, isWrong) {
		return fmt.Errorf("%d leases have the sizes %v, but %d are counted with %v", len(c.leasesByEnd), sums, len(c.leases), c.uploaders)
	}
	return nil
}

// FileSize returns the size of a chunk that is stored in a file, and 0 for any other hash.
func (c *ChunkStore) FileSize(h chunk.Hash) uint64 { return c.number(chunkFileKey(h)) }

// LowWaterMark returns the lowest upload index that the state accepts.
func (c *ChunkStore) LowWaterMark() uint64 { return c.number(record.LowWaterMarkKey) }
