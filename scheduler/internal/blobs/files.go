package blobs

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
)

// FileStore counts the references to the values that tasks, jobs and schedules hold as files:
// programs, and bundles of attached or created files. The hash of its manifest identifies a value.
// A value pins its chunks only once, so a further task with a large program changes only one
// record.
//
// A value without references can stay for a while as a spare, so that a later task can use it
// without a new upload. The records are:
//
//	a          the bytes of all values with references
//	a/<hash>   the number of references to a value
//	b/<hash>   a spare: its end and its manifest
type FileStore struct {
	rec          record.Records
	chunks       *ChunkStore
	bytes        uint64   // of all values with references
	defaultBytes uint64   // the part of bytes that nobody has asked to keep; see defaultBytesKey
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

// The keys of the records of a FileStore.
const (
	FileBytesKey = "a"
	HoldPrefix   = "a/"
	SparePrefix  = "b/"
)

// ValueID returns the hash that identifies a value.
func ValueID(m *chunk.Manifest) chunk.Hash { return chunk.HashOf(m.AppendTo(nil)) }

// HoldKey returns the key of the record with the number of references to a value.
func HoldKey(id chunk.Hash) string { return HoldPrefix + string(id[:]) }

// SpareKey returns the key of the record of a spare.
func SpareKey(id chunk.Hash) string { return SparePrefix + string(id[:]) }

// Bytes returns the size of all values with references.
func (f *FileStore) Bytes() uint64 { return f.bytes }

// Spares returns the spares in the order of their ends, and their size together.
func (f *FileStore) Spares() (values []*chunk.Manifest, bytes uint64) {
	for _, s := range f.spares {
		values = append(values, &s.manifest)
	}
	return values, f.spareBytes
}

// NewFiles collects the values to which one command will give their first reference, so that they
// count against the limit together, and each only once.
type NewFiles struct {
	ids   []chunk.Hash
	bytes uint64
}

// admit checks that a value has at most maxBytes, that it fits into the state, and that its chunks
// exist. It enters a new value in added. The parameter what names the value in a refusal. m can be
// nil.
func (f *FileStore) admit(m *chunk.Manifest, maxBytes uint64, what string, added *NewFiles) record.Result {
	switch {
	case m == nil:
		return record.Result{Code: record.OK}
	case m.Size > maxBytes:
		return record.Refuse(record.Limit, "%s: %d bytes are over the limit of %d", what, m.Size, maxBytes)
	case len(m.Chunks) == 0 || uint64(len(m.Chunks)) > chunk.MostChunks(m.Size):
		return record.Refuse(record.Invalid, "%s: %d bytes cannot have %d chunks", what, m.Size, len(m.Chunks))
	}
	id := ValueID(m)
	if f.References(id) > 0 || slices.Contains(added.ids, id) {
		return record.Result{Code: record.OK} // it needs no further space
	}
	if stored := f.WantedBytes() + added.bytes; stored+m.Size > record.MaxFileBytes {
		return record.Refuse(record.Limit, `no room for %s: the farm stores %d MiB of files, and the limit is %d MiB; `+
			`remove the tasks of finished jobs with "farm task remove", or use a granted folder`, what, stored>>20, record.MaxFileBytes>>20)
	}
	added.ids = append(added.ids, id)
	added.bytes += m.Size
	return f.chunks.chunksExist(m, what)
}

// References returns the number of references to a value. It panics if the record is damaged.
func (f *FileStore) References(id chunk.Hash) uint64 {
	n, err := record.ReadNumber(f.rec.Get(HoldKey(id)))
	if err != nil {
		panic("scheduler: references to files: " + err.Error())
	}
	return n
}

// hold adds a reference to a value, whose chunks must exist. The value then no longer counts as
// kept by default. m can be nil.
func (f *FileStore) hold(m *chunk.Manifest) {
	if m == nil {
		return
	}
	id := ValueID(m)
	f.unmarkDefault(id, m.Size)
	f.addReference(id, m)
}

// addReference adds a reference to a value, and reports whether it is the first.
func (f *FileStore) addReference(id chunk.Hash, m *chunk.Manifest) (isFirst bool) {
	refs := f.References(id)
	f.putNumber(HoldKey(id), refs+1)
	if refs > 0 {
		return false
	}
	f.bytes += m.Size
	f.putNumber(FileBytesKey, f.bytes)
	if i := f.indexOfSpare(id); i >= 0 {
		f.removeSpare(i) // a spare has pinned its chunks already
	} else {
		f.chunks.Pin(m)
	}
	return true
}

// noSpare is the argument of Release for a value that must not stay as a spare.
const noSpare = 0

// Release removes a reference to a value. After the last one, the value stays as a spare until the
// log time spareUntil. If that is 0, or if the value is too large for a spare, its chunks are
// released at once. m can be nil.
func (f *FileStore) Release(m *chunk.Manifest, spareUntil int64) {
	if m == nil {
		return
	}
	id := ValueID(m)
	refs := f.References(id)
	if refs == 0 {
		panic("scheduler: files have no reference to remove")
	}
	f.putNumber(HoldKey(id), refs-1)
	if refs > 1 {
		return
	}
	f.unmarkDefault(id, m.Size)
	f.bytes -= m.Size
	f.putNumber(FileBytesKey, f.bytes)
	if spareUntil == noSpare || m.Size > record.MaxSpareBytes {
		f.chunks.Unpin(m)
		return
	}
	f.insertSpare(&spare{id: id, until: spareUntil, manifest: *m})
	f.rec.Put(SpareKey(id), m.AppendTo(wire.AppendInt([]byte{record.RecordVersion}, spareUntil)))
	for len(f.spares) > record.MaxSpares || f.spareBytes > record.MaxSpareBytes {
		f.expireSpare()
	}
}

// indexOfSpare returns the index of a value in spares, or -1.
func (f *FileStore) indexOfSpare(id chunk.Hash) int {
	return slices.IndexFunc(f.spares, func(s *spare) bool { return s.id == id })
}

func (f *FileStore) insertSpare(s *spare) {
	i, _ := slices.BinarySearchFunc(f.spares, s, compareSpares)
	f.spares = slices.Insert(f.spares, i, s)
	f.spareBytes += s.manifest.Size
}

// removeSpare removes a spare, but not its references to chunks.
func (f *FileStore) removeSpare(i int) {
	f.rec.Delete(SpareKey(f.spares[i].id))
	f.spareBytes -= f.spares[i].manifest.Size
	f.spares = slices.Delete(f.spares, i, i+1)
}

// expireSpare removes the spare that ends first, and releases its chunks.
func (f *FileStore) expireSpare() {
	f.chunks.Unpin(&f.spares[0].manifest)
	f.removeSpare(0)
}

// expireSpares removes the spares whose time is over, or all of them.
func (f *FileStore) expireSpares(now int64, all bool) {
	for len(f.spares) > 0 && (f.spares[0].until <= now || all) {
		f.expireSpare()
	}
}

// DropSpares releases the chunks of those attachments that are spares. The attachments can be nil.
func (f *FileStore) DropSpares(attached *record.Attachments) {
	for _, m := range attached.Manifests() {
		if i := f.indexOfSpare(ValueID(m)); i >= 0 {
			f.chunks.Unpin(m)
			f.removeSpare(i)
		}
	}
}

// putNumber stores a number. The number 0 has no record.
func (f *FileStore) putNumber(key string, n uint64) {
	if n == 0 {
		f.rec.Delete(key)
		return
	}
	f.rec.Put(key, wire.AppendUint([]byte{record.RecordVersion}, n))
}

func (f *FileStore) loadSpare(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a spare", Got: v, Want: record.RecordVersion}
	}
	s := &spare{until: r.Int(), manifest: chunk.ReadManifest(r)}
	s.id = ValueID(&s.manifest)
	f.insertSpare(s)
	return r.Done()
}

// LoadTotals reads the sizes of all values and of the default files.
func (f *FileStore) LoadTotals() (err error) {
	if f.bytes, err = record.ReadNumber(f.rec.Get(FileBytesKey)); err != nil {
		return fmt.Errorf("record %q: %w", FileBytesKey, err)
	}
	if f.defaultBytes, err = record.ReadNumber(f.rec.Get(defaultBytesKey)); err != nil {
		return fmt.Errorf("record %q: %w", defaultBytesKey, err)
	}
	return nil
}

// From the level DefaultFiles on, the farm keeps the created files of a program or command although
// nobody has asked for them. Such default files must not harm other work, so they have a budget of
// their own:
//
//   - They fit only while they stay within half of the space for files. The state does not know the
//     disks, so the leader states that half in Complete.DefaultSpace.
//   - They do not count when other work asks for space, nor when a loop decides whether to drop its
//     old files.
//
// A value leaves that budget as soon as other work holds it too, for example a job with --out-dir
// that reuses the result. It returns when only the cache of results has it.
//
//	ad          the bytes of all default files
//	ad/<hash>   the size of a value that counts as default files
const (
	defaultBytesKey = "ad"
	defaultPrefix   = "ad/"
)

func defaultKey(id chunk.Hash) string { return defaultPrefix + string(id[:]) }

// WantedBytes returns the size of all values except default files.
func (f *FileStore) WantedBytes() uint64 { return f.bytes - f.defaultBytes }

// defaultRoom returns the bytes of further default files that fit, if all of them together can have
// the given space.
func (f *FileStore) defaultRoom(space uint64) uint64 {
	space = min(space, record.MaxDefaultFileBytes)
	leftOfSpace := space - min(f.defaultBytes, space)
	leftForAllFiles := record.MaxFileBytes - min(f.bytes, record.MaxFileBytes)
	return min(leftOfSpace, leftForAllFiles)
}

// FitsByDefault reports whether default files fit. m can be nil.
func (f *FileStore) FitsByDefault(m *chunk.Manifest, space uint64) bool {
	return m == nil || m.Size <= f.defaultRoom(space) || f.References(ValueID(m)) > 0
}

// admitDefault checks that default files fit. m can be nil.
func (f *FileStore) admitDefault(m *chunk.Manifest, space uint64) record.Result {
	if f.FitsByDefault(m, space) {
		return record.Result{Code: record.OK}
	}
	return record.Refuse(record.Limit, `the created files have %d bytes, but only %d are left for files that farm keeps by default: `+
		`free space with "farm job remove", or discard the files with --keep-files=false (DiscardFiles)`, m.Size, f.defaultRoom(space))
}

// HoldCreated adds a reference to the files that a task has created. byDefault means that nobody
// has asked to keep them. m can be nil.
func (f *FileStore) HoldCreated(m *chunk.Manifest, byDefault bool) {
	if m == nil || !byDefault {
		f.hold(m)
		return
	}
	id := ValueID(m)
	if isFirst := f.addReference(id, m); isFirst {
		f.markDefault(id, m.Size)
	}
}

// IsDefault reports whether a value counts as default files.
func (f *FileStore) IsDefault(m *chunk.Manifest) bool {
	return f.rec.Get(defaultKey(ValueID(m))) != nil
}

// MarkDefaultAt lets a value count as default files, if it has exactly the given number of references.
// The caller knows that none of these asks to keep it any longer.
func (f *FileStore) MarkDefaultAt(m *chunk.Manifest, references uint64) {
	if id := ValueID(m); f.References(id) == references && !f.IsDefault(m) {
		f.markDefault(id, m.Size)
	}
}

func (f *FileStore) markDefault(id chunk.Hash, size uint64) {
	f.putNumber(defaultKey(id), size)
	f.defaultBytes += size
	f.putNumber(defaultBytesKey, f.defaultBytes)
}

// unmarkDefault takes a value out of the budget of default files, if it is there.
func (f *FileStore) unmarkDefault(id chunk.Hash, size uint64) {
	if f.defaultBytes == 0 || f.rec.Get(defaultKey(id)) == nil {
		return
	}
	f.rec.Delete(defaultKey(id))
	f.defaultBytes -= size
	f.putNumber(defaultBytesKey, f.defaultBytes)
}

// CheckDefaults returns an error unless the budget of default files agrees with their records.
func (f *FileStore) CheckDefaults() (err error) {
	var bytes uint64
	f.rec.Scan(defaultPrefix, defaultPrefix, func(key string, b []byte) bool {
		var size uint64
		size, err = record.ReadNumber(b)
		if err == nil && f.rec.Get(HoldPrefix+key[len(defaultPrefix):]) == nil {
			err = fmt.Errorf("record %q: nothing holds these files", key)
		}
		bytes += size
		return err == nil
	})
	if err == nil && bytes != f.defaultBytes {
		return fmt.Errorf("record %q: it counts %d bytes of files instead of %d", defaultBytesKey, f.defaultBytes, bytes)
	}
	return err
}

// FileSpace is a view of a FileStore, through which the leader learns how many further files fit.
// It is valid as long as the state does not change.
type FileSpace struct{ files *FileStore }

// Room returns the bytes of further programs and files that MaxFileBytes permits.
func (s FileSpace) Room() uint64 {
	return record.MaxFileBytes - min(s.files.WantedBytes(), record.MaxFileBytes)
}

// ForDefault returns the space for all default files, as the leader states it in
// Complete.DefaultSpace. usable is the free space on the disks. The result is never 0, because a
// DefaultSpace of 0 marks the files of a report as ones that somebody has asked to keep.
func (s FileSpace) ForDefault(usable uint64) uint64 {
	// Uploads count as free space, because they can be the very files that ask for space.
	space := s.files.defaultBytes + s.files.chunks.leasedBytes + min(usable, record.MaxFileBytes)
	return max(min(space/2, record.MaxDefaultFileBytes), 1)
}

// DefaultBytes returns the size of all default files, which include those of the cache.
func (s FileSpace) DefaultBytes() uint64 { return s.files.defaultBytes }

// DefaultRoom returns the bytes of further default files that fit into a result of ForDefault.
func (s FileSpace) DefaultRoom(space uint64) uint64 { return s.files.defaultRoom(space) }

// Space returns the present space for files.
func (f *FileStore) Space() FileSpace { return FileSpace{f} }
