package blobs

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A value arrives chunk by chunk, before the command that refers to it. Until then a lease keeps
// each chunk. The chunks with leases have limits, for the whole farm and for each uploader, so that
// senders which never finish cannot fill the disks.

// The bytes of a chunk are either in the Upload command, or in a file on each node (Upload.InFile).
// Such a "chunk in a file" is unrelated to attached files and output files. Nodes may remove a file
// whose upload was never committed. So an upload carries the log index at which it began
// (UploadIndex), and the state refuses it if that index is below the low-water mark, which the
// command FenceUploads raises.

// The level StatedKinds, although named for kinds of work, also begins four rules of this file: an
// empty upload renews a lease, a worker at its limit loses its oldest chunks, one worker can exceed
// the limit of the farm, and full disks limit output files.

// Lease keeps a chunk without references for a while.
type Lease struct {
	Hash      chunk.Hash
	Until     int64  // unix nanoseconds of log time
	Owner     string // the uploader: a worker, a job, or empty
	Size      uint64
	heapIndex heap.Position // in ChunkStore.leasesByEnd
}

// Before orders leases by their end.
func (l *Lease) Before(o *Lease) bool { return compareLeases(l, o) < 0 }

func compareLeases(a, b *Lease) int {
	return cmp.Or(cmp.Compare(a.Until, b.Until), bytes.Compare(a.Hash[:], b.Hash[:]))
}

// Position implements heap.Item.
func (l *Lease) Position() *heap.Position { return &l.heapIndex }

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

// Upload stores a chunk, or extends its lease.
func (b *Store) Upload(u *record.Upload, workers *workers.List, now int64, level uint64) record.Result {
	if u.InFile() {
		if r := b.Chunks.admitFile(u, level); r.Code != record.OK {
			return r
		}
	}
	// An upload without bytes only extends the lease.
	if u.Size() == 0 && level >= since.StatedKinds {
		return b.Chunks.renew(u.Hash, now)
	}
	limit := uploadLimitsAt(level)
	// The limit of an uploader is more than the running attempts of a worker need. If a worker
	// reaches it, its oldest chunks are thus left over from attempts that have ended without a
	// result, and can go. A report that still needs one of them gets the answer Missing.
	isAtLimit := b.Chunks.uploaders[u.Owner]+limit.chunkBytes > limit.uploaderBytes
	isWorker := workers.Get(u.Owner) != nil
	if level >= since.StatedKinds && isAtLimit && isWorker {
		b.Chunks.endOldestLeases(u.Owner, limit.uploaderBytes)
	}
	return b.Chunks.upload(u, now, b.limitsFor(u.Owner, workers, level))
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

// RaiseLowWaterMark applies a FenceUploads. From then on, the state refuses a chunk in a file whose
// upload has begun below that log index.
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

// LowWaterMark returns the lowest upload index that the state accepts.
func (c *ChunkStore) LowWaterMark() uint64 { return c.number(record.LowWaterMarkKey) }

// limitsFor returns the limits up to which the farm accepts a chunk of an uploader. Many workers
// could fill the space for unused chunks with the beginnings of their values, and then wait for
// each other. So the worker that has sent the most can go beyond it.
func (b *Store) limitsFor(owner string, workers *workers.List, level uint64) uploadLimits {
	busy := func(id string) bool {
		w := workers.Get(id)
		return w != nil && w.Assigned() > 0 && !w.Silent()
	}
	limit := uploadLimitsAt(level)
	if level < since.StatedKinds || b.Chunks.leasedBytes+limit.chunkBytes <= limit.bytes || !busy(owner) {
		return limit
	}
	own := b.Chunks.uploaders[owner]
	// The loop only asks whether the owner has sent the most, so the random order of the map cannot
	// change the result. The mark on the next line tells that to TestPurity.
	for id, sent := range b.Chunks.uploaders { // only maxima
		ahead := sent > own || (sent == own && id < owner)
		if ahead && busy(id) {
			return limit
		}
	}
	limit.bytes += limit.uploaderBytes
	return limit
}

// endedLeaseBytes is the space that endOldestLeases makes, so that few uploads examine all leases.
const endedLeaseBytes = 32 << 20

func (c *ChunkStore) endOldestLeases(owner string, limit uint64) {
	own := c.leasesOf(owner)
	for i := 0; c.uploaders[owner] > limit-endedLeaseBytes; i++ {
		c.endLease(own[i])
	}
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

// MaxUploadBytesWhenFull limits the unused chunks up to which a farm with full disks accepts output
// files.
const MaxUploadBytesWhenFull = 64 << 20

// UploadsWhenFull reports whether a farm with full disks accepts a chunk of an uploader. It accepts
// only chunks of workers, so that running attempts can finish. From MaxUploadBytesWhenFull on, it
// also refuses a worker with a task that can keep output files, because the chunk may belong to
// such a file.
func (b *Store) UploadsWhenFull(owner string, workers *workers.List, level uint64) bool {
	if level < since.StatedKinds {
		return owner != ""
	}
	w := workers.Get(owner)
	if w == nil {
		return false
	}
	hasRoomForFiles := b.Chunks.leasedBytes < MaxUploadBytesWhenFull
	canKeepFiles := func(t *record.Task) bool { return t != nil && t.Options.WorkKind().Has(kinds.KeptFiles) }
	return hasRoomForFiles || !slices.ContainsFunc(w.Tasks, canKeepFiles)
}

// Needed reports whether a client must send a chunk before it refers to it.
func (c *ChunkStore) Needed(h chunk.Hash, now int64) bool {
	if l := c.leases[h]; l != nil {
		return l.Until-now < record.UploadLease/2
	}
	return c.rec.Get(countKey(h)) == nil
}

// Lease returns the lease of a chunk, or nil. The caller must not change it.
func (c *ChunkStore) Lease(h chunk.Hash) *Lease { return c.leases[h] }

// Uploads returns the number and the bytes of the chunks without references.
func (c *ChunkStore) Uploads() (chunks int, bytes uint64) { return len(c.leases), c.leasedBytes }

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

// AddLease counts a lease in memory. It does not store the lease.
func (c *ChunkStore) AddLease(l *Lease) {
	c.leases[l.Hash] = l
	heap.Push(&c.leasesByEnd, l)
	c.leasedBytes += l.Size
	c.uploaders[l.Owner] += l.Size
}

// expire ends the leases whose time is over, and removes their chunks.
func (c *ChunkStore) expire(now int64) {
	for len(c.leasesByEnd) > 0 && c.leasesByEnd[0].Until <= now {
		c.endLease(c.leasesByEnd[0])
	}
	c.RemoveOrphans()
}

// An interrupted upload leaves chunks without references. They usually stay until their leases end,
// so that the sender can continue. A sender that refers to them after an earlier end gets the
// answer Missing, and sends them again.

// EndUploads ends all leases.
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

// DropRepeatedInput follows a submission that repeats an existing task. If that task has released
// its attachments, it keeps only their manifests, and the client has uploaded the chunks of the
// input again in vain. DropRepeatedInput ends their leases, because a job that is submitted again
// would otherwise reach the limits of uploads.
func (b *Store) DropRepeatedInput(t *record.Task, c *record.Submit) {
	if a := c.Options.AttachedOrNil(); a != nil && a.Input != nil && t.LacksAttachments() && record.SameAttachments(a, t.Options.Attached) {
		b.Chunks.endLeases(a.Input)
	}
}

// endLeases ends the leases of the chunks of a value early.
func (c *ChunkStore) endLeases(m *chunk.Manifest) {
	for _, h := range m.Chunks {
		if l := c.leases[h]; l != nil {
			c.endLease(l)
		}
	}
}

// endLease ends a lease. The next RemoveOrphans removes its chunk.
func (c *ChunkStore) endLease(l *Lease) {
	c.removeLease(l)
	c.orphans = append(c.orphans, l.Hash)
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

// leasesOf returns the leases of an uploader, the oldest first.
func (c *ChunkStore) leasesOf(owner string) []*Lease {
	own := slices.DeleteFunc(slices.Clone(c.leasesByEnd), func(l *Lease) bool { return l.Owner != owner })
	slices.SortFunc(own, compareLeases)
	return own
}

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

// leasePrefix begins the key of the record of a lease.
const leasePrefix = "l/"

// LeaseKey returns the key of the record with the lease of a chunk.
func LeaseKey(h chunk.Hash) string { return leasePrefix + string(h[:]) }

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
