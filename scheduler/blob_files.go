package scheduler

import (
	"bytes"
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Limits of programs, attached files and output files. The limits of finished tasks do not count them,
// and the farm never removes them early to make space.
const (
	MaxFileBytes     = 64 << 30       // bytes of all values, each counted once
	MaxAttachedBytes = 1<<30 + 32<<20 // bytes of one value: an executable, or a bundle with its index
	// maxLargeBundle replaces MaxAttachedBytes from the level LargeFiles on, for the bundles of tasks and jobs.
	maxLargeBundle = 16<<30 + 32<<20

	// A program or shared bundle that nothing needs any longer becomes a spare, so that a client need not
	// send it again. Beyond these limits the oldest spares are removed.
	maxSpares     = 256
	maxSpareBytes = 2 << 30
	spareTime     = 24 * 3600 * second
)

// maxBundle returns the greatest size of shared, input or output files.
func maxBundle(level uint64) uint64 {
	if level >= LargeFiles {
		return maxLargeBundle
	}
	return MaxAttachedBytes
}

// fileStore counts the references to the values that tasks, jobs and schedules hold as files. The hash
// of its manifest identifies a value. A value refers to its chunks only once, so a further task with a
// large program costs one record:
//
//	a          the bytes of all values with references
//	a/<hash>   the number of references to a value
//	b/<hash>   a spare: its end and its manifest
type fileStore struct {
	rec    Records
	chunks *chunkStore
	bytes  uint64
	// defaultBytes is the part of bytes that is kept only by default. See blob_default.go.
	defaultBytes uint64
	spares       []*spare // in the order of compareSpares
	spareBytes   uint64
}

// spare is a value without references whose chunks remain for a while.
type spare struct {
	id       chunk.Hash
	until    int64 // log time
	manifest chunk.Manifest
}

func compareSpares(a, b *spare) int {
	return cmp.Or(cmp.Compare(a.until, b.until), bytes.Compare(a.id[:], b.id[:]))
}

const (
	fileBytesKey = "a"
	holdPrefix   = "a/"
	sparePrefix  = "b/"
)

func valueID(m *chunk.Manifest) chunk.Hash { return chunk.HashOf(m.AppendTo(nil)) }
func holdKey(id chunk.Hash) string         { return holdPrefix + string(id[:]) }
func spareKey(id chunk.Hash) string        { return sparePrefix + string(id[:]) }

// readNumber decodes a record that has one number. A missing record means 0.
func readNumber(b []byte) (uint64, error) {
	if b == nil {
		return 0, nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return 0, &VersionError{"record of files", v, recordVersion}
	}
	n := r.Uint()
	return n, r.Done()
}

func (f *fileStore) putNumber(key string, n uint64) {
	if n == 0 {
		f.rec.Delete(key)
		return
	}
	f.rec.Put(key, wire.AppendUint([]byte{recordVersion}, n))
}

func (f *fileStore) loadSpare(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of a spare", v, recordVersion}
	}
	x := &spare{until: r.Int(), manifest: chunk.ReadManifest(r)}
	x.id = valueID(&x.manifest)
	f.insertSpare(x)
	return r.Done()
}

// references returns the number of references to a value. It panics if the record is damaged.
func (f *fileStore) references(id chunk.Hash) uint64 {
	n, err := readNumber(f.rec.Get(holdKey(id)))
	if err != nil {
		panic("scheduler: references to files: " + err.Error())
	}
	return n
}

// hold adds a reference to a value, whose chunks must exist. m can be nil.
func (f *fileStore) hold(m *chunk.Manifest) {
	if m == nil {
		return
	}
	id := valueID(m)
	f.unmarkDefault(id, m.Size)
	f.addReference(id, m)
}

// addReference adds a reference to a value, and reports whether it is the first.
func (f *fileStore) addReference(id chunk.Hash, m *chunk.Manifest) bool {
	n := f.references(id)
	f.putNumber(holdKey(id), n+1)
	if n > 0 {
		return false
	}
	f.bytes += m.Size
	f.putNumber(fileBytesKey, f.bytes)
	if i := slices.IndexFunc(f.spares, func(x *spare) bool { return x.id == id }); i >= 0 {
		f.removeSpare(i)
	} else {
		f.chunks.pin(m)
	}
	return true
}

// release removes a reference to a value. After the last one, the value is a spare until the given time.
// If that is 0, or if the value is too large for a spare, its chunks are released at once. m can be nil.
func (f *fileStore) release(m *chunk.Manifest, until int64) {
	if m == nil {
		return
	}
	id := valueID(m)
	n := f.references(id)
	if n == 0 {
		panic("scheduler: files have no reference to remove")
	}
	f.putNumber(holdKey(id), n-1)
	if n > 1 {
		return
	}
	f.unmarkDefault(id, m.Size)
	f.bytes -= m.Size
	f.putNumber(fileBytesKey, f.bytes)
	if until == 0 || m.Size > maxSpareBytes {
		f.chunks.unpin(m)
		return
	}
	f.insertSpare(&spare{id, until, *m})
	f.rec.Put(spareKey(id), m.AppendTo(wire.AppendInt([]byte{recordVersion}, until)))
	for len(f.spares) > maxSpares || f.spareBytes > maxSpareBytes {
		f.expireSpare()
	}
}

func (f *fileStore) insertSpare(x *spare) {
	i, _ := slices.BinarySearchFunc(f.spares, x, compareSpares)
	f.spares = slices.Insert(f.spares, i, x)
	f.spareBytes += x.manifest.Size
}

// removeSpare removes a spare, but not its references to chunks.
func (f *fileStore) removeSpare(i int) {
	f.rec.Delete(spareKey(f.spares[i].id))
	f.spareBytes -= f.spares[i].manifest.Size
	f.spares = slices.Delete(f.spares, i, i+1)
}

// expireSpare releases the chunks of the oldest spare.
func (f *fileStore) expireSpare() {
	f.chunks.unpin(&f.spares[0].manifest)
	f.removeSpare(0)
}

// expireSpares removes the spares whose time is over, or all of them.
func (f *fileStore) expireSpares(now int64, all bool) {
	for len(f.spares) > 0 && (f.spares[0].until <= now || all) {
		f.expireSpare()
	}
}

// dropSpares releases the chunks of those attachments that are spares. a can be nil.
func (f *fileStore) dropSpares(a *Attachments) {
	for _, m := range a.Manifests() {
		id := valueID(m)
		if i := slices.IndexFunc(f.spares, func(x *spare) bool { return x.id == id }); i >= 0 {
			f.chunks.unpin(m)
			f.removeSpare(i)
		}
	}
}

// newFiles contains the values to which a command gives their first reference.
type newFiles struct {
	ids   []chunk.Hash
	bytes uint64
}

// admit checks that the state can hold a value of at most limit bytes, and adds it to those of the command. of names
// the value in messages.
func (f *fileStore) admit(m *chunk.Manifest, limit uint64, of string, added *newFiles) Result {
	switch {
	case m == nil:
		return Result{Code: OK}
	case m.Size > limit:
		return refuse(Limit, "%s: %d bytes are over the limit of %d", of, m.Size, limit)
	case len(m.Chunks) == 0 || uint64(len(m.Chunks)) > chunk.MostChunks(m.Size):
		return refuse(Invalid, "%s: %d bytes cannot have %d chunks", of, m.Size, len(m.Chunks))
	}
	id := valueID(m)
	if f.references(id) > 0 || slices.Contains(added.ids, id) {
		return Result{Code: OK}
	}
	if stored := f.wantedBytes() + added.bytes; stored+m.Size > MaxFileBytes {
		return refuse(Limit, `no room for %s: the farm stores %d MiB of files, and the limit is %d MiB; `+
			`remove the tasks of finished jobs with "farm task remove", or use a granted folder`, of, stored>>20, MaxFileBytes>>20)
	}
	added.ids, added.bytes = append(added.ids, id), added.bytes+m.Size
	return f.chunks.manifestExists(m, of)
}
