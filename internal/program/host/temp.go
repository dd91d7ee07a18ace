package host

import (
	"os"
	"slices"
	"time"

	"farm/internal/program/protocol"
)

// No call may find the files of earlier calls in TMPDIR or HOME. But the process may still need
// those files, for example for a cache that it has filled once. Only a new process is right in both
// cases, so the process ends after a call that leaves files there.

// watchedFolder notices the entries that calls add to a folder.
type watchedFolder struct {
	path    string
	file    *os.File // nil if the folder cannot be opened
	fd      int
	stamp   stamp                  // of the folder at first; while it stays, the entries need not be read
	initial []string               // the result of names at first
	counts  func(name string) bool // selects the entries that matter
}

func watchFolder(path string, counts func(name string) bool) watchedFolder {
	w := watchedFolder{path: path, counts: counts}
	file, err := os.Open(path)
	if err != nil {
		return w
	}
	w.file, w.fd = file, int(file.Fd())
	w.initial, _ = w.names() // hasNewEntries gets the same error
	if backdate(path) == nil {
		w.stamp = stampOfOpen(w.fd)
	}
	return w
}

// names returns the sorted names of the entries that count.
func (w *watchedFolder) names() ([]string, error) {
	entries, err := os.ReadDir(w.path)
	var names []string
	for _, e := range entries {
		if w.counts(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// hasNewEntries reports whether the folder has other entries than at first, or whether that is
// unknown.
func (w *watchedFolder) hasNewEntries() bool {
	if w.file != nil && stampOfOpen(w.fd) == w.stamp {
		return false
	}
	names, err := w.names()
	return err != nil || !slices.Equal(names, w.initial)
}

// tempFolders is what the process knows about TMPDIR and HOME.
type tempFolders struct{ temp, home watchedFolder }

func anyName(string) bool { return true }

func newTempFolders() tempFolders {
	if onlyComputes {
		return tempFolders{}
	}
	isNoCache := func(name string) bool { return !protocol.IsCache(name) }
	return tempFolders{temp: watchFolder(temp, anyName), home: watchFolder(userHome, isNoCache)}
}

// hasNewEntries reports whether a call has left files that the next call must not find.
func (t *tempFolders) hasNewEntries() bool {
	return !onlyComputes && (t.temp.hasNewEntries() || t.home.hasNewEntries())
}

// needNewProcess is hasNewEntries, and tells the worker about such files.
func (t *tempFolders) needNewProcess() bool {
	hasFiles := t.hasNewEntries()
	if hasFiles {
		worker.send(protocol.FrameTemp, func(b []byte) []byte { return append(b, protocol.TempEndsProcess) })
	}
	return hasFiles
}

// backdate moves a recent modification time of a folder into the past. File systems record that
// time in steps, so a change within the same step would otherwise go unnoticed.
func backdate(folder string) error {
	if time.Since(time.Unix(0, stampOf(folder).modified)).Abs() >= clockStep {
		return nil
	}
	return os.Chtimes(folder, time.Time{}, time.Now().Add(-time.Hour))
}
