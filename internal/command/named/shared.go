package named

import (
	"context"
	"maps"
	"os"
	"slices"

	"farm/internal/api"
)

// The client records the state of an input's files when it submits that input, in Finder.Describe.
// An earlier input of the same job can still change these files afterwards, as in a chain of steps
// with -j 1. So the client checks their states again at the end of the job.

// firstState is the state that a path had when the client submitted the first input that names it.
type firstState struct {
	state  uint64
	shared bool // a further input names it
	common bool // all inputs name it
}

// recordFirstStates remembers the present states of the names of one input.
func (f *Finder) recordFirstStates(files []*api.NamedFile) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, file := range files {
		if file.Appended && file.Common {
			continue // all inputs append to this file with >>, so its changes are expected
		}
		first, known := f.firstStates[file.Path]
		switch {
		case known:
			first.shared = true
			f.firstStates[file.Path] = first
		case len(f.firstStates) < maxTrackedPaths && file.Scope != api.NamedFile_PATTERN:
			f.firstStates[file.Path] = firstState{state: file.State, common: file.Common}
		}
	}
}

// ChangedMeanwhile returns the path of a file that several inputs of a job with Job.Reuse name, and
// that has changed since the first of these inputs was submitted. It returns "" if there is none.
// It forgets the paths that only one input has named.
func (f *Finder) ChangedMeanwhile(ctx context.Context) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.firstStates, func(_ string, first firstState) bool { return !first.shared })
	for _, path := range slices.Sorted(maps.Keys(f.firstStates)) {
		state, err := entryState(ctx, path)
		if err == nil && state != f.firstStates[path].state && !isFolder(path) {
			return path
		}
	}
	return ""
}

// SharedData returns a path that several inputs of a job with Job.Reuse name, and that one of them
// may still change for the others. It returns "" if there is none. A path that all inputs name does
// not count, because nearly every job has one, such as its script. The workers report a change of
// such a file in api.LeftFiles.
func (f *Finder) SharedData() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(f.firstStates)) {
		if first := f.firstStates[path]; first.shared && !first.common && mayBeData(path) {
			return path
		}
	}
	return ""
}

// mayBeData reports whether a name is a file other than a program, or looks like one that a command
// can create.
func mayBeData(name string) bool {
	info, err := os.Stat(name)
	if err != nil {
		return looksLikePath(name)
	}
	return info.Mode().IsRegular() && info.Mode()&executableBits == 0
}
