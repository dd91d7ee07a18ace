package host

import (
	"io/fs"
	"path/filepath"
	"time"
)

// Open files can make a process unfit for its next call; remains.go has the rules.
//
// The kernel hands out the lowest free descriptor, so a look at a few descriptors shows whether
// calls leave files open.

const (
	// watchedFiles is the number of descriptors that openFiles looks at.
	watchedFiles = 128
	// leakedDescriptor is the number of a descriptor that is open only in a process that has used
	// half of its descriptors.
	leakedDescriptor = 512
)

// beforeInit is the private folder before the init functions of the user's package.
var beforeInit *snapshot

// files is what the process knows about its files.
type files struct {
	initial       int  // open descriptors before the first call
	wasCrowded    bool // leakedDescriptor was already open then
	changedByInit bool // init functions have changed the private folder, which preparing it again would undo
}

func newFiles() files {
	f := files{initial: openFiles(), wasCrowded: isOpen(leakedDescriptor), changedByInit: beforeInit.changed()}
	beforeInit = nil
	return f
}

func isOpen(fd int) bool { return stampOfOpen(fd) != stamp{} }

// remain reports whether the process has more open files than before its first call.
func (f *files) remain() bool { return openFiles() > f.initial }

// leak reports whether the calls have left so many files open that a later one could lack
// descriptors.
func (f *files) leak() bool { return !f.wasCrowded && isOpen(leakedDescriptor) }

// holdsWritten reports whether a file of the private folder is still open that the program has
// written since a time.
func (f *files) holdsWritten(since time.Time) bool {
	if f.initial < watchedFiles && !f.remain() { // the count is reliable, and shows no new file
		return false
	}
	writtenInodes := map[uint64]bool{}
	for fd := range leakedDescriptor {
		if s := stampOfOpen(fd); s.writtenSince(since) {
			writtenInodes[s.inode] = true
		}
	}
	if len(writtenInodes) == 0 {
		return false
	}
	found := false
	err := filepath.WalkDir(home, func(path string, _ fs.DirEntry, err error) error {
		found = found || writtenInodes[stampOf(path).inode]
		return err
	})
	return found || err != nil
}
