package scheduler

import "farm/internal/chunk"

// blobStore holds all data that is too large for one record. A manifest stands for such a value, and
// names its chunks. The store has two layers:
//
//   - chunks counts the references to each chunk. An upload has none, and a lease keeps it until a
//     command refers to it. Items, undo records, waiting patches and large results pin chunks directly.
//   - files counts the references to whole values: programs, attached files and output files. It pins
//     the chunks of a value once, however many tasks, jobs and schedules hold that value.
//
// A command first checks that its values exist and fit, and adds references only after all its checks
// have passed. A chunk that loses its last reference remains until the end of the command, which can
// pin it again.
type blobStore struct {
	chunks *chunkStore
	files  fileStore
}

func newBlobStore(rec Records) blobStore {
	chunks := &chunkStore{rec: rec, leases: map[chunk.Hash]*lease{}, uploaders: map[string]uint64{}}
	return blobStore{chunks, fileStore{rec: rec, chunks: chunks}}
}

// upload stores a chunk. A worker never needs all that an uploader can have at once, so at this limit its oldest
// chunks belong to attempts that have ended without a result, and upload drops them. A report that still
// needs one of them gets the answer Missing.
func (b *blobStore) upload(u *Upload, workers *workerList, now int64, level uint64) Result {
	if u.inFile() {
		if r := b.chunks.admitFile(u, level); r.Code != OK {
			return r
		}
	}
	if u.size() == 0 && level >= StatedKinds {
		return b.chunks.renew(u.Hash, now)
	}
	limit := uploadLimitsAt(level)
	if level >= StatedKinds && b.chunks.uploaders[u.Owner]+limit.chunkBytes > limit.uploaderBytes && workers.get(u.Owner) != nil {
		b.chunks.endOldestLeases(u.Owner, limit.uploaderBytes)
	}
	return b.chunks.upload(u, now, b.limitsFor(u.Owner, workers, level))
}

// limitsFor returns the limits up to which the farm accepts a chunk of an uploader. Many workers could fill
// the space for unused chunks with the beginnings of their values, and then wait for each other. So the worker
// that has sent the most can go beyond it.
func (b *blobStore) limitsFor(owner string, workers *workerList, level uint64) uploadLimits {
	busy := func(id string) bool {
		w := workers.get(id)
		return w != nil && w.Assigned() > 0 && !w.Silent()
	}
	limit := uploadLimitsAt(level)
	if level < StatedKinds || b.chunks.leasedBytes+limit.chunkBytes <= limit.bytes || !busy(owner) {
		return limit
	}
	own := b.chunks.uploaders[owner]
	for id, sent := range b.chunks.uploaders { // only maxima
		ahead := sent > own || (sent == own && id < owner)
		if ahead && busy(id) {
			return limit
		}
	}
	limit.bytes += limit.uploaderBytes
	return limit
}

// patchAllowed checks a patch with items in chunks when it is submitted. The waiting task then
// keeps the chunks.
func (b *blobStore) patchAllowed(c *Submit, level uint64) Result {
	x, err := DecodeDelta(c.Body)
	if err != nil {
		return refuse(Invalid, "the patch is malformed")
	}
	if r := x.check(MaxImportBytes, level); r.Code != OK {
		return r
	}
	return b.chunks.deltaExists(&x)
}
