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
//
// After an interrupted upload, the chunks usually stay until their leases end, so that the sender
// can continue. Some rules end leases early. A sender that still refers to such a chunk gets the
// answer Missing, and sends it again.
//
// The bytes of a chunk are either in the Upload command, or in a file on each node (Upload.InFile).
// Such a "chunk in a file" is unrelated to attached files and output files. Nodes may remove a file
// whose upload was never committed. So an upload carries the log index at which it began
// (UploadIndex), and the state refuses it if that index is below the low-water mark, which the
// command FenceUploads raises.
//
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
	chunks        int    // their number
	bytes         uint64 // their size together
	uploaderBytes uint64 // the same for one uploader
	chunkBytes    uint64 // the size of one chunk
}

func uploadLimitsAt(level uint64) uploadLimits {
	limits := uploadLimits{chunks: MaxUploads, bytes: MaxUploadBytes, uploaderBytes: MaxUploaderBytes, chunkBytes: chunk.MaxBytes}
	if level >= since.LargeFiles {
		limits.chunks, limits.bytes, limits.uploaderBytes = maxLargeUploads, MaxLargeUploadBytes, maxLargeUploaderBytes
	}
	if level >= since.LongChunks {
		limits.chunkBytes = chunk.MaxLongBytes
	}
	return limits
}

// Upload stores a chunk, or extends its lease.
func (s *Store) Upload(upload *record.Upload, workerList *workers.List, now int64, level uint64) record.Result {
	if upload.InFile() {
		if r := s.Chunks.admitChunkFile(upload, level); r.Code != record.OK {
			return r
		}
	}
	if level >= since.StatedKinds {
		if upload.Size() == 0 { // it only extends the lease
			return s.Chunks.renew(upload.Hash, now)
		}
		if isWorker := workerList.Get(upload.Owner) != nil; isWorker {
			s.Chunks.makeRoomForWorker(upload.Owner, uploadLimitsAt(level))
		}
	}
	return s.Chunks.storeChunk(upload, now, s.limitsFor(upload.Owner, workerList, level))
}

// admitChunkFile checks the upload of a chunk in a file.
func (c *ChunkStore) admitChunkFile(upload *record.Upload, level uint64) record.Result {
	switch {
	case level < since.ChunkFiles:
		return record.Refuse(record.Invalid, "chunks in files need feature level %d", since.ChunkFiles)
	case upload.UploadIndex < c.LowWaterMark():
		return record.Refuse(record.Stale, "the nodes may have removed the chunk before it was committed: send it again")
	}
	return record.Result{Code: record.OK}
}

// RaiseLowWaterMark applies a FenceUploads. From then on, the state refuses a chunk in a file whose
// upload has begun below that log index.
func (c *ChunkStore) RaiseLowWaterMark(cmd *record.FenceUploads, level uint64) record.Result {
	switch {
	case level < since.ChunkFiles:
		return record.Refuse(record.Invalid, "chunks in files need feature level %d", since.ChunkFiles)
	case cmd.Below <= c.LowWaterMark():
		return record.Result{Code: record.Duplicate}
	}
	c.putNumber(record.LowWaterMarkKey, cmd.Below)
	return record.Result{Code: record.OK}
}

// LowWaterMark returns the lowest upload index that the state accepts.
func (c *ChunkStore) LowWaterMark() uint64 { return c.readNumber(record.LowWaterMarkKey) }

// limitsFor returns the limits up to which the farm accepts a chunk of an uploader. Many workers
// could fill the space for unused chunks with the beginnings of their values, and then wait for
// each other. So among the workers that run tasks, the one that has sent the most can go beyond it.
func (s *Store) limitsFor(owner string, workerList *workers.List, level uint64) uploadLimits {
	isBusy := func(id string) bool {
		w := workerList.Get(id)
		return w != nil && w.Assigned() > 0 && !w.Silent()
	}
	limits := uploadLimitsAt(level)
	farmHasRoom := s.Chunks.leasedBytes+limits.chunkBytes <= limits.bytes
	if level < since.StatedKinds || farmHasRoom || !isBusy(owner) {
		return limits
	}
	ownerBytes := s.Chunks.leasedByUploader[owner]
	// The loop only asks whether the owner has sent the most, so the random order of the map cannot
	// change the result. The mark on the next line tells that to TestPurity.
	for id, sent := range s.Chunks.leasedByUploader { // only maxima
		isAhead := sent > ownerBytes || (sent == ownerBytes && id < owner)
		if isAhead && isBusy(id) {
			return limits
		}
	}
	limits.bytes += limits.uploaderBytes
	return limits
}

// makeRoomForWorker ends the oldest leases of a worker that has reached its limit. That limit is
// more than its running attempts need. So its oldest chunks are left over from attempts that have
// ended without a result.
func (c *ChunkStore) makeRoomForWorker(worker string, limits uploadLimits) {
	if c.leasedByUploader[worker]+limits.chunkBytes <= limits.uploaderBytes {
		return
	}
	// leasesOf examines all leases, so one call makes room for many uploads.
	const roomBytes = 32 << 20
	leases := c.leasesOf(worker)
	for i := 0; c.leasedByUploader[worker] > limits.uploaderBytes-roomBytes; i++ {
		c.endLease(leases[i])
	}
}

// storeChunk stores a chunk, or extends the lease of an existing one. limits is the result of
// limitsFor.
func (c *ChunkStore) storeChunk(upload *record.Upload, now int64, limits uploadLimits) record.Result {
	switch {
	case upload.Owner != "" && !record.ValidName(upload.Owner):
		return record.Refuse(record.Invalid, "%q is not a valid name of an uploader", upload.Owner)
	case upload.Size() == 0:
		return record.Refuse(record.Invalid, "a chunk is empty")
	case upload.Size() > limits.chunkBytes:
		return record.Refuse(record.Limit, "a chunk has %d bytes, the limit is %d", upload.Size(), limits.chunkBytes)
	}
	if _, exists := c.Count(upload.Hash); exists {
		return c.renew(upload.Hash, now)
	}
	if r := c.uploadFits(upload, limits); r.Code != record.OK {
		return r
	}
	c.putBytes(upload)
	c.putCount(upload.Hash, ChunkCount{Size: upload.Size()})
	c.startLease(&Lease{Hash: upload.Hash, Owner: upload.Owner, Size: upload.Size()}, now)
	return record.Result{Code: record.OK}
}

// uploadFits checks that a new chunk stays within the limits.
func (c *ChunkStore) uploadFits(upload *record.Upload, limits uploadLimits) record.Result {
	size := upload.Size()
	switch {
	case len(c.leases) >= limits.chunks:
		return record.NoRoom("%d uploaded chunks are not used yet, which is the limit: try again later", len(c.leases))
	case c.leasedBytes+size > limits.bytes:
		return record.NoRoom("uploaded chunks with %d bytes are not used yet, the limit is %d: try again later", c.leasedBytes, limits.bytes)
	case c.leasedByUploader[upload.Owner]+size > limits.uploaderBytes:
		return record.NoRoom("chunks with %d bytes from %q are not used yet, the limit is %d: try again later", c.leasedByUploader[upload.Owner], upload.Owner, limits.uploaderBytes)
	}
	return record.Result{Code: record.OK}
}

// MaxUploadBytesWhenFull limits the unused chunks up to which a farm with full disks accepts output
// files.
const MaxUploadBytesWhenFull = 64 << 20

// AcceptsUploadWhenFull reports whether a farm with full disks accepts a chunk of an uploader. It accepts
// only chunks of workers, so that running attempts can finish. From MaxUploadBytesWhenFull on, it
// also refuses a worker with a task that can keep output files, because the chunk may belong to
// such a file.
func (s *Store) AcceptsUploadWhenFull(owner string, workerList *workers.List, level uint64) bool {
	if level < since.StatedKinds {
		return owner != ""
	}
	w := workerList.Get(owner)
	if w == nil {
		return false
	}
	hasRoomForFiles := s.Chunks.leasedBytes < MaxUploadBytesWhenFull
	canKeepFiles := func(task *record.Task) bool { return task != nil && task.Options.WorkKind().Has(kinds.KeptFiles) }
	return hasRoomForFiles || !slices.ContainsFunc(w.Tasks, canKeepFiles)
}

// Needed reports whether a client must send a chunk before it refers to it. It must if the chunk is
// missing, or if less than half of its lease is left, so that it could expire too early.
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

// renew starts the lease of a chunk again. The code is Duplicate if the chunk has no lease, because
// it has references or does not exist.
func (c *ChunkStore) renew(h chunk.Hash, now int64) record.Result {
	l := c.leases[h]
	if l == nil {
		return record.Result{Code: record.Duplicate}
	}
	c.removeLease(l)
	c.startLease(l, now)
	return record.Result{Code: record.OK}
}

// startLease lets a lease last for UploadLease from now on, and stores it.
func (c *ChunkStore) startLease(l *Lease, now int64) {
	l.Until = now + record.UploadLease
	c.AddLease(l)
	c.rec.Put(LeaseKey(l.Hash), l.encode())
}

// AddLease counts a lease in memory. It does not store the lease.
func (c *ChunkStore) AddLease(l *Lease) {
	c.leases[l.Hash] = l
	heap.Push(&c.leasesByEnd, l)
	c.leasedBytes += l.Size
	c.leasedByUploader[l.Owner] += l.Size
}

// expire ends the leases whose time is over, and removes their chunks.
func (c *ChunkStore) expire(now int64) {
	for len(c.leasesByEnd) > 0 && c.leasesByEnd[0].Until <= now {
		c.endLease(c.leasesByEnd[0])
	}
	c.RemoveOrphans()
}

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
	if level < since.EndedUploads || c.leasedByUploader[owner] == 0 {
		return
	}
	for _, l := range c.leasesOf(owner) {
		c.endLease(l)
	}
}

// DropRepeatedInput handles a submission that repeats an existing task. If that task has released
// its attachments, it keeps only their manifests, and the client has uploaded the chunks of the
// input again in vain. DropRepeatedInput ends their leases, because a job that is submitted again
// would otherwise reach the limits of uploads.
func (s *Store) DropRepeatedInput(task *record.Task, cmd *record.Submit) {
	attached := cmd.Options.AttachedOrNil()
	hasInput := attached != nil && attached.Input != nil
	if hasInput && task.LacksAttachments() && record.SameAttachments(attached, task.Options.Attached) {
		s.Chunks.endLeases(attached.Input)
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

// removeLease removes a lease from the memory and the records, and leaves its chunk alone.
func (c *ChunkStore) removeLease(l *Lease) {
	delete(c.leases, l.Hash)
	heap.Remove(&c.leasesByEnd, l)
	c.leasedBytes -= l.Size
	c.leasedByUploader[l.Owner] -= l.Size
	if c.leasedByUploader[l.Owner] == 0 {
		delete(c.leasedByUploader, l.Owner)
	}
	c.rec.Delete(LeaseKey(l.Hash))
}

// leasesOf returns the leases of an uploader, the oldest first.
func (c *ChunkStore) leasesOf(owner string) []*Lease {
	leases := slices.DeleteFunc(slices.Clone(c.leasesByEnd), func(l *Lease) bool { return l.Owner != owner })
	slices.SortFunc(leases, compareLeases)
	return leases
}

// CheckLeases returns an error unless the sums for each uploader agree with the leases.
func (c *ChunkStore) CheckLeases() error {
	sums := map[string]uint64{}
	for _, l := range c.leasesByEnd {
		sums[l.Owner] += l.Size
	}
	isWrong := func(l *Lease) bool { return c.leases[l.Hash] != l || c.leasedByUploader[l.Owner] != sums[l.Owner] }
	if len(c.leases) != len(c.leasesByEnd) || len(c.leasedByUploader) != len(sums) || slices.ContainsFunc(c.leasesByEnd, isWrong) {
		return fmt.Errorf("%d leases have the sizes %v, but %d are counted with %v", len(c.leasesByEnd), sums, len(c.leases), c.leasedByUploader)
	}
	return nil
}

// leasePrefix begins the key of the record of a lease.
const leasePrefix = "l/"

// LeaseKey returns the key of the record with the lease of a chunk.
func LeaseKey(h chunk.Hash) string { return leasePrefix + string(h[:]) }

func (l *Lease) encode() []byte {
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
