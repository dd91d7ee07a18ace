package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

// This file finds what a call has left behind, at so little cost that it can do so after each call.

const (
	// filesInterval is the number of calls after which the open files are counted.
	filesInterval = 64
	// goroutineGrace is the time that the goroutines of a call have to end after it has returned.
	goroutineGrace = 2 * time.Millisecond
	// clockStep exceeds the steps in which any file system records the time of a change.
	clockStep = 3 * time.Second
)

// The private folder, and the folder for temporary files.
var (
	home, _ = os.Getwd()
	temp    = os.TempDir()
)

// baseline describes the process before its first call.
type baseline struct{ goroutines, files int }

func newBaseline() baseline {
	time.Sleep(time.Nanosecond) // the first timer opens the descriptors of the runtime's poller
	return baseline{goroutines: runtime.NumGoroutine(), files: openFiles()}
}

// leftBehind reports whether the process has more goroutines than before its first call, or with files also whether it
// has more open files.
func (b baseline) leftBehind(files bool) bool {
	for wait := goroutineGrace / 64; runtime.NumGoroutine() > b.goroutines; wait *= 2 {
		runtime.Gosched()
		if runtime.NumGoroutine() <= b.goroutines {
			break
		}
		if wait >= goroutineGrace {
			return true
		}
		time.Sleep(wait)
	}
	return files && openFiles() > b.files
}

// returnHome undoes a change of the working directory. If a call has made the folder unusable, the worker replaces the
// process.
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
	size, modified, changed int64
}

// snapshot describes the folders of a call at its start. A new or removed file changes the time of its folder.
type snapshot struct {
	entries []entry
	failed  bool // the entries are incomplete
}

func takeSnapshot() *snapshot {
	returnHome()
	s := &snapshot{}
	for _, root := range []string{".", temp} { // "." also shows a change of the working directory
		s.failed = filepath.WalkDir(root, s.add) != nil || s.failed
	}
	return s
}

func (s *snapshot) add(path string, d fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	// A change right now might leave a recent time as it is. The worker has already given its files an earlier one.
	now := stampOf(path)
	if d.IsDir() && time.Since(time.Unix(0, now.modified)).Abs() < clockStep {
		err = os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour))
		now = stampOf(path)
	}
	s.entries = append(s.entries, entry{path, now})
	return err
}

// changed reports whether a call has changed the folders or the working directory, or whether that is unknown.
func (s *snapshot) changed() bool {
	return s == nil || s.failed || slices.ContainsFunc(s.entries, func(e entry) bool { return stampOf(e.path) != e.stamp })
}

// Home returns the path of the private folder.
func Home() string { return home }
