package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// Calls run in a private folder, which the worker prepares. It must prepare that folder again only
// if a call has changed it. This file finds that out from the metadata of the folder's entries.

// clockStep exceeds the steps in which any file system records the time of a change.
const clockStep = 3 * time.Second

// The private folder, and the values of TMPDIR and HOME at the start.
var (
	home, _  = os.Getwd()
	temp     = os.TempDir()
	userHome = os.Getenv("HOME")
)

// returnHome makes the private folder the working directory again. If a call has made the folder
// unusable, the worker replaces the process.
func returnHome() { _ = os.Chdir(home) }

// entry is a file or a folder, as it was when the snapshot was taken.
type entry struct {
	path  string
	stamp stamp
}

// stamp is the state of an inode. It is zero for a missing file.
type stamp struct {
	inode                   uint64
	mode                    uint32
	size, modified, changed int64 // mtime and ctime are in Unix nanoseconds
}

// snapshot describes the private folder of a call at its start. A new or removed file changes the
// time of its folder.
type snapshot struct {
	entries []entry
	failed  bool // the entries are incomplete
}

func takeSnapshot() *snapshot {
	returnHome()
	s := &snapshot{}
	s.failed = filepath.WalkDir(".", s.add) != nil // "." also shows a change of the working directory
	return s
}

func (s *snapshot) add(path string, d fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	if d.IsDir() { // so that a new file changes its time; the worker has backdated the files
		err = backdate(path)
	}
	s.entries = append(s.entries, entry{path: path, stamp: stampOf(path)})
	return err
}

// changed reports whether a call has changed the folder or the working directory, or whether that
// is unknown.
func (s *snapshot) changed() bool {
	return s == nil || s.failed || slices.ContainsFunc(s.entries, func(e entry) bool { return stampOf(e.path) != e.stamp })
}

// writtenSince reports whether a stamp belongs to a regular file that the program has written after
// a time. The worker backdates the files that it places, so they do not count.
func (s stamp) writtenSince(t time.Time) bool {
	return s.mode&syscall.S_IFMT == syscall.S_IFREG && s.modified > t.Add(-clockStep).UnixNano()
}

// Home returns the path of the private folder.
func Home() string { return home }
