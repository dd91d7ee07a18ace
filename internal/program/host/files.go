package host

import (
	"io/fs"
	"path/filepath"
	"time"
)

// The kernel hands out the lowest free descriptor, so a look at a few descriptors shows whether
// calls leave files open.
const (
	// watchedFiles is the number of descriptors that openFiles looks at.
	watchedFiles = 128
	// leakedDescriptor is open only in a process that has used half of its descriptors.
	leakedDescriptor = 512
)

// beforeInit is the private folder before the init functions of the user's package.
var beforeInit *snapshot

// files is what the process knows about its files.
type files struct {
	initial int  // open descriptors before the first call
	crowded bool // leakedDescriptor was already open then
	fragile bool // the worker would remove files that the program may need, if it prepared the folder again
}

func newFiles() files {
	// The files are fragile if the init functions have changed the private folder.
	f := files{initial: openFiles(), crowded: stampOfOpen(leakedDescriptor) != stamp{}, fragile: beforeInit.changed()}
	beforeInit = nil
	return f
}

// remain reports whether the process has more open files than before its first call.
func (f *files) remain() bool { return openFiles() > f.initial }

// leak reports whether the calls have left so many files open that a later one could lack
// descriptors.
func (f *files) leak() bool { return !f.crowded && stampOfOpen(leakedDescriptor) != stamp{} }

// holdsWritten reports whether a file of the private folder is still open that the program has
// written since a time.
func (f *files) holdsWritten(since time.Time) bool {
	if f.initial < watchedFiles && !f.remain() {
		return false
	}
	written := map[uint64]bool{}
	for fd := range leakedDescriptor {
		if s := stampOfOpen(fd); s.writtenSince(since) {
			written[s.inode] = true
		}
	}
	if len(written) == 0 {
		return false
	}
	found := false
	err := filepath.WalkDir(home, func(path string, _ fs.DirEntry, err error) error {
		found = found || written[stampOf(path).inode]
		return err
	})
	return found || err != nil
}
