package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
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
		if runtime.Gosched(); runtime.NumGoroutine() <= b.goroutines {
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
	path string
	info fs.FileInfo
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
	info, err := d.Info()
	if err != nil {
		return err
	}
	if d.Type()&fs.ModeSymlink == 0 && time.Since(info.ModTime()).Abs() < clockStep { // a change might leave the time as it is
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-time.Hour)); err != nil {
			return err
		}
		if info, err = os.Lstat(path); err != nil {
			return err
		}
	}
	s.entries = append(s.entries, entry{path, info})
	return nil
}

// changed reports whether a call has changed the folders or the working directory.
func (s *snapshot) changed() bool {
	for _, e := range s.entries {
		now, err := os.Lstat(e.path)
		if err != nil || !os.SameFile(now, e.info) || !now.ModTime().Equal(e.info.ModTime()) || now.Size() != e.info.Size() || now.Mode() != e.info.Mode() {
			return true
		}
	}
	return s.failed
}

// Home returns the path of the private folder.
func Home() string { return home }
