package scheduler

import (
	"fmt"

	"farm/internal/chunk"
)

// From the level DefaultFiles on, the farm keeps the created files of a program or command although nobody has asked
// for them. Such default files must not harm other work, so they have an account of their own:
//
//   - They fit only while they stay within half of the space for files. The state does not know the disks, so the
//     leader states that half in Complete.DefaultSpace.
//   - They do not count when other work asks for room, nor when a loop decides whether to drop its old files.
//
// A value leaves the account for good as soon as other work holds it too, for example a job with --out-dir that
// reuses the result.
//
//	ad          the bytes of all default files
//	ad/<hash>   marks a value as default files: its size
const (
	defaultBytesKey = "ad"
	defaultPrefix   = "ad/"
)

// MaxDefaultFileBytes is the space for default files on large disks.
const MaxDefaultFileBytes = MaxFileBytes / 2

func defaultKey(id chunk.Hash) string { return defaultPrefix + string(id[:]) }

// hasDefaultFiles reports whether the files of a report are kept only by default.
func (c *Complete) hasDefaultFiles(level uint64) bool {
	return c.DefaultSpace != 0 && level >= DefaultFiles
}

// wantedBytes returns the size of all values except default files.
func (f *fileStore) wantedBytes() uint64 { return f.bytes - f.defaultBytes }

// defaultRoom returns the bytes of further default files that fit into a space for all of them.
func (f *fileStore) defaultRoom(space uint64) uint64 {
	space = min(space, MaxDefaultFileBytes)
	return min(space-min(f.defaultBytes, space), MaxFileBytes-min(f.bytes, MaxFileBytes))
}

// admitDefault checks that default files fit. m can be nil.
func (f *fileStore) admitDefault(m *chunk.Manifest, space uint64) Result {
	room := f.defaultRoom(space)
	if m == nil || m.Size <= room || f.references(valueID(m)) > 0 {
		return Result{Code: OK}
	}
	return refuse(Limit, `the created files have %d bytes, but only %d are left for files that farm keeps by default: `+
		`free space with "farm job remove", or discard the files with --keep-files=false (DiscardFiles)`, m.Size, room)
}

// holdCreated is hold for the files that a task has created. m can be nil.
func (f *fileStore) holdCreated(m *chunk.Manifest, byDefault bool) {
	if m == nil || !byDefault {
		f.hold(m)
		return
	}
	id := valueID(m)
	if f.addReference(id, m) {
		f.putNumber(defaultKey(id), m.Size)
		f.defaultBytes += m.Size
		f.putNumber(defaultBytesKey, f.defaultBytes)
	}
}

// unmarkDefault takes a value out of the account of default files, if it is there.
func (f *fileStore) unmarkDefault(id chunk.Hash, size uint64) {
	if f.defaultBytes == 0 || f.rec.Get(defaultKey(id)) == nil {
		return
	}
	f.rec.Delete(defaultKey(id))
	f.defaultBytes -= size
	f.putNumber(defaultBytesKey, f.defaultBytes)
}

// checkDefaults returns an error unless the account of default files agrees with their marks.
func (f *fileStore) checkDefaults() (err error) {
	var bytes uint64
	f.rec.Scan(defaultPrefix, defaultPrefix, func(key string, b []byte) bool {
		var size uint64
		size, err = readNumber(b)
		if err == nil && f.rec.Get(holdPrefix+key[len(defaultPrefix):]) == nil {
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

// FileSpace describes the space for files. It is valid as long as its state does not change.
type FileSpace struct{ files *fileStore }

// FileSpace returns the present space for files.
func (s *State) FileSpace() FileSpace { return FileSpace{&s.blobs.files} }

// Room returns the bytes of further programs and files that MaxFileBytes permits.
func (x FileSpace) Room() uint64 { return MaxFileBytes - min(x.files.wantedBytes(), MaxFileBytes) }

// ForDefault returns Complete.DefaultSpace for disks with some usable bytes. It is never 0. Uploads count as free
// space, because they can be the very files that ask for room.
func (x FileSpace) ForDefault(usable uint64) uint64 {
	space := x.files.defaultBytes + x.files.chunks.leasedBytes + min(usable, MaxFileBytes)
	return max(min(space/2, MaxDefaultFileBytes), 1)
}

// DefaultRoom returns the bytes of further default files that fit into a result of ForDefault.
func (x FileSpace) DefaultRoom(space uint64) uint64 { return x.files.defaultRoom(space) }
