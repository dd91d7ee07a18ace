package named

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/internal/command/shell"
)

// maxWatches is the number of files that one run watches.
const maxWatches = 1024

// Run is the worker's side of the package: it observes the named files before and after one
// attempt, and reports how the command has left them. A nil Run has no files.
type Run struct {
	names   []*api.NamedFile
	view    view
	remote  bool          // the client is on another machine
	before  []observation // for each name, before the command
	watcher *Watcher
	watches map[string]*watch // by path
}

// observation is the state of a name that a worker has observed before or after the command.
type observation struct {
	state    uint64            // only compared: it changes when the files change
	files    map[string]uint64 // the state of each regular file, by path
	tooLarge bool
}

// Begin looks at the named files of a command that is about to start. folder is empty unless the
// command runs in the folder of its client. hides reports the files that the command cannot see.
// The Run is nil if the command names no files, or more than MaxNames. The only error is the cause
// of ctx.
func (w *Watcher) Begin(ctx context.Context, work *api.Work, folder string, hides func(path string) bool) (r *Run, err error) {
	if len(work.Named) == 0 || len(work.Named) > MaxNames {
		return nil, nil
	}
	r = &Run{names: work.Named, view: view{folder: folder, hides: hides}, remote: work.Host != hostName(), watcher: w, watches: map[string]*watch{}}
	if r.before, err = r.observe(ctx); err != nil {
		return nil, err
	}
	for _, observed := range r.before {
		for file := range observed.files {
			if len(r.watches) == maxWatches || r.watches[file] != nil {
				continue
			}
			if fileWatch := w.add(file); fileWatch != nil {
				r.watches[file] = fileWatch
			}
		}
	}
	return r, nil
}

func hostName() string {
	name, _ := os.Hostname() // without a name, all machines count as one
	return name
}

// observe returns an observation of each name. It does not wait beyond the end of ctx for a file
// server that hangs.
func (r *Run) observe(ctx context.Context) ([]observation, error) {
	done := make(chan []observation, 1)
	go func() {
		memory.GrowStack()
		observations := make([]observation, len(r.names))
		for i, name := range r.names {
			nameView := r.view
			nameView.files = map[string]uint64{}
			state, err := nameView.state(ctx, name.Path, name.Scope, limitOf(name))
			observations[i] = observation{state: state, files: nameView.files, tooLarge: errors.Is(err, errTooLarge)}
		}
		done <- observations
	}()
	select {
	case observations := <-done:
		return observations, context.Cause(ctx)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// End returns the state in which the command has left the files. The only error is the cause of
// ctx.
func (r *Run) End(ctx context.Context) (*api.LeftFiles, error) {
	if r == nil {
		return nil, nil
	}
	r.Close()
	after, err := r.observe(ctx)
	if err != nil {
		return nil, err
	}
	left := &api.LeftFiles{}
	for i, name := range r.names {
		before, state := r.before[i], after[i].state
		written := state != before.state
		// An absolute path on another machine can be another file, whose state the client can never
		// match. Report the client's state then, and that the file is not followed.
		isOtherFile := r.remote && path.IsAbs(name.Path) && before.state != name.State
		switch {
		case isOtherFile && !written:
			state, left.Unfollowed = name.State, cmp.Or(left.Unfollowed, name.Path)
		case after[i].tooLarge, written && r.isUnsteady(name, before, after[i]):
			left.Unsteady = cmp.Or(left.Unsteady, name.Path)
		}
		if r.hasChangedCommonFile(name, before, after[i]) {
			left.ChangedCommon = cmp.Or(left.ChangedCommon, name.Path)
		}
		left.States, left.Written = append(left.States, state), append(left.Written, written)
	}
	return left, nil
}

// hasChangedCommonFile reports whether a name is a regular file that all inputs of the job name,
// and has changed since the client has seen it. The results that the job has reused belong to the
// earlier state. A file to which the commands append does not count.
func (r *Run) hasChangedCommonFile(name *api.NamedFile, before, after observation) bool {
	isFile := name.Scope == api.NamedFile_ENTRY && len(before.files)+len(after.files) > 0
	changedEarlier := !r.remote && before.state != name.State
	return name.Common && !name.Appended && isFile && (changedEarlier || after.state != before.state)
}

// isUnsteady reports whether a name that has changed during the run counts as an input of that run,
// as a script does that is edited meanwhile. The state after the run then does not prove that the
// result is up to date, so the result is not reused. A name that counts as an output is steady.
func (r *Run) isUnsteady(name *api.NamedFile, before, after observation) bool {
	_, wasFile := before.files[shell.Join(r.view.folder, name.Path)]
	isMadeByJob := name.Common && wasFile && name.State == missingState() // the client has found no file
	switch {
	case before.tooLarge: // its earlier files are unknown, so any of them may have been read
		return true
	case name.Declared && wasFile: // the user calls this very file an input
		return true
	case name.Appended && !name.Common:
		// The line opens a file of its own with >>, so what it leaves depends on the earlier content.
		return true
	case name.Appended, isMadeByJob:
		// All inputs of the job name the file, which collects their outputs. So it changes during
		// every run, and as an input it would make the whole job run again, and add its outputs twice.
		return false
	}
	// Judge each file by itself. Even in a declared folder, the command need not read all files.
	for file, old := range before.files {
		state, remains := after.files[file]
		mayBeRead := name.Declared // without a watch, only a declared file counts as read
		if fileWatch := r.watches[file]; fileWatch != nil {
			mayBeRead = fileWatch.read
		}
		if !remains || (state != old && mayBeRead) {
			return true
		}
	}
	return false
}

// Close ends the watches of the run. It can be called again.
func (r *Run) Close() {
	if r != nil {
		r.watcher.remove(r.watches)
	}
}
