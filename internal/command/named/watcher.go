package named

import (
	"errors"
	"slices"
	"sync"
)

// maxWaiting is the number of files that a Watcher watches at once. All programs of a user share as
// few as 8,192 watches.
const maxWaiting = 2048

// Watcher reports whether a file was read before it was written. That tells an output, which a
// command replaces without reading it, from a script that somebody edits during the run. All runs
// of a worker share a Watcher, because a user can have only a few notifiers, which are instances of
// inotify.
//
// Its zero value is ready, and it is safe for concurrent use.
type Watcher struct {
	mu       sync.Mutex
	notifier *notifier // nil before the first use
	closed   bool
	waiting  map[int][]*watch // the watches without an event so far, by their number
}

// watch waits for the first use of a file.
type watch struct {
	number int  // the watch descriptor of inotify; 0 if the notifier lacks the file
	read   bool // the first use was a read; Watcher.mu guards it until remove
}

// add begins to watch a file. It returns nil if the system has no notifiers. If it can watch no
// more, the file counts as read.
func (w *Watcher) add(path string) *watch {
	w.mu.Lock()
	defer w.mu.Unlock()
	var err error
	if w.notifier == nil && !w.closed {
		w.notifier, err = openNotifier() // the next call tries again
		w.waiting = map[int][]*watch{}
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if w.notifier == nil || len(w.waiting) >= maxWaiting {
		return &watch{read: true}
	}
	number, err := w.notifier.add(path)
	if err != nil {
		return &watch{read: true}
	}
	fileWatch := &watch{number: number}
	w.waiting[number] = append(w.waiting[number], fileWatch)
	return fileWatch
}

// remove brings the watches of a run up to date, and ends them.
func (w *Watcher) remove(watches map[string]*watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.notifier == nil {
		return
	}
	if lost := w.notifier.drain(w.end); lost {
		w.endAll()
	}
	for _, fileWatch := range watches {
		others, isWaiting := w.waiting[fileWatch.number]
		others = slices.DeleteFunc(others, func(other *watch) bool { return other == fileWatch })
		switch {
		case len(others) > 0:
			w.waiting[fileWatch.number] = others
		case isWaiting:
			delete(w.waiting, fileWatch.number)
			w.notifier.remove(fileWatch.number)
		}
	}
}

// end records the first use of a file in all its watches.
func (w *Watcher) end(number int, read bool) {
	for _, fileWatch := range w.waiting[number] {
		fileWatch.read = read
	}
	delete(w.waiting, number)
}

// endAll assumes that all watched files were read.
func (w *Watcher) endAll() {
	for number := range w.waiting {
		w.end(number, true)
		w.notifier.remove(number)
	}
}

// Close releases the notifier. The files of later runs count as read.
func (w *Watcher) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.notifier != nil {
		w.endAll()
		w.notifier.close()
	}
	w.notifier, w.closed = nil, true
}
