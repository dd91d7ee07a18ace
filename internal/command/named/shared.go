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

// firstSight is the state that a path had when the client submitted the first input that names it.
type firstSight struct {
	state  uint64
	shared bool // a further input names it
	common bool // all inputs name it
}

// recordSights remembers the present states of the names of one input.
func (f *Finder) recordSights(files []*api.NamedFile) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, file := range files {
		first, known := f.sights[file.Path]
		switch {
		// All inputs append to this file with >>, so its changes are expected.
		case file.Appended && file.Common:
		case known:
			first.shared = true
			f.sights[file.Path] = first
		case len(f.sights) < maxUses && file.Scope != api.NamedFile_PATTERN:
			f.sights[file.Path] = firstSight{state: file.State, common: file.Common}
		}
	}
}

// ChangedMeanwhile returns the path of a file that several inputs of a job with Job.Reuse name, and
// that has changed since the first of these inputs was submitted. It returns "" if there is none.
func (f *Finder) ChangedMeanwhile(ctx context.Context) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.sights, func(_ string, first firstSight) bool { return !first.shared })
	for _, path := range slices.Sorted(maps.Keys(f.sights)) {
		state, err := entryState(ctx, path)
		if err == nil && state != f.sights[path].state && !isFolder(path) {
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
	for _, path := range slices.Sorted(maps.Keys(f.sights)) {
		if first := f.sights[path]; first.shared && !first.common && mayBeData(path) {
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
	return info.Mode().IsRegular() && info.Mode()&0o111 == 0
}
