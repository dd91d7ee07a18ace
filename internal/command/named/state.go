package named

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"farm/internal/api"
	"farm/internal/base/disk/datafolder"
	"farm/internal/command/here"
	"farm/internal/command/shell"
)

// This file computes the state of a named path: a hash of the file, of the tree below a folder, or
// of the matches of a pattern, depending on the scope. Clients and workers compare these hashes.

// The greatest numbers of entries in a folder, or in the matches of a pattern.
const (
	maxDeclaredEntries = 200_000
	maxCommonEntries   = 20_000 // the client looks at them once for the whole job
	maxOwnEntries      = 1_000  // the client and the worker look at them for each input
)

var errTooLarge = errors.New("too many files")

// view is the file system as one command sees it. The zero value is the view of this process.
type view struct {
	folder string                 // for relative paths; empty: the current one
	hides  func(path string) bool // reports the files that must look missing; can be nil
	// files, unless it is nil, gets the state of each regular file by its path.
	files map[string]uint64
	// datesFolders adds the change time of each folder to the state, so that even a file that was
	// created and removed again counts.
	datesFolders bool
}

// walk is the computation of one state.
type walk struct {
	view
	ctx       context.Context
	sum       hash.Hash
	remaining int // number of entries that may follow
}

// limitOf returns the number of entries that the worker looks at for a name.
func limitOf(file *api.NamedFile) int {
	if file.Declared {
		return maxDeclaredEntries
	}
	return maxOwnEntries
}

// state returns the state of a path. The error is errTooLarge or the cause of ctx.
func (v view) state(ctx context.Context, path string, scope api.NamedFile_Scope, limit int) (uint64, error) {
	w := &walk{view: v, ctx: ctx, sum: sha256.New(), remaining: limit}
	if scope != api.NamedFile_PATTERN {
		deep := scope == api.NamedFile_TREE
		err := w.add(shell.Join(v.folder, path), "", deep, nil)
		return shortSum(w.sum), err
	}
	start := "."
	switch {
	case strings.HasPrefix(path, "/"):
		start = "/"
	case v.folder != "":
		start = v.folder
	}
	err := w.addMatches(start, "", strings.FieldsFunc(path, func(r rune) bool { return r == '/' }))
	return shortSum(w.sum), err
}

// entryState returns the state of a path without the files below it. A relative path begins in the
// current folder.
func entryState(ctx context.Context, path string) (uint64, error) {
	const limit = 1 // only the entry itself
	return view{}.state(ctx, path, api.NamedFile_ENTRY, limit)
}

// missingState returns the state of a path that does not exist: the hash of nothing.
func missingState() uint64 { return shortSum(sha256.New()) }

func shortSum(sum hash.Hash) uint64 { return binary.BigEndian.Uint64(sum.Sum(nil)) }

func (w *walk) write(values ...any) { _, _ = fmt.Fprintln(w.sum, values...) } // a hash has no errors

func (w *walk) isHidden(path string) bool { return w.hides != nil && w.hides(path) }

// add adds the file or folder at path to the hash, under name. With deep, it also adds the entries
// of a folder. above lists the folders through which the walk has come, so that a loop of links
// ends.
func (w *walk) add(path, name string, deep bool, above []fs.FileInfo) error {
	w.remaining--
	if w.remaining < 0 {
		return errTooLarge
	}
	if err := context.Cause(w.ctx); err != nil {
		return err
	}
	info, target := w.stat(path, len(above) == 0)
	if target != "" {
		w.write(len(name), name, len(target), target)
	}
	if info == nil {
		return nil
	}
	w.write(len(name), name, info.Mode().Type())
	switch {
	case info.Mode().IsRegular():
		state := fileState(path, info)
		w.write(state)
		if w.files != nil {
			w.files[path] = state
		}
	case info.IsDir() && deep:
		return w.addEntries(path, name, info, above)
	}
	return nil
}

// stat describes the file to which a path leads, or returns nil if a command cannot use it. target
// is the text of a symbolic link, even if that leads nowhere. top is false if the walk has already
// checked that the file's folder is not hidden.
func (w *walk) stat(path string, top bool) (info fs.FileInfo, target string) {
	info, err := os.Lstat(path)
	if err != nil {
		return nil, ""
	}
	isLink := info.Mode()&fs.ModeSymlink != 0
	mayBeHidden := isLink || top || info.IsDir()
	if mayBeHidden && w.isHidden(path) {
		return nil, ""
	}
	if !isLink {
		return info, ""
	}
	if !w.isHidden(filepath.Dir(path)) {
		target, _ = os.Readlink(path) // it may be gone
	}
	if info, err = os.Stat(path); err != nil {
		return nil, target
	}
	return info, target
}

// addEntries adds the entries of a folder, unless a link has led back to a folder above.
func (w *walk) addEntries(folder, name string, info fs.FileInfo, above []fs.FileInfo) error {
	for _, outer := range above {
		if os.SameFile(outer, info) {
			return nil
		}
	}
	if w.datesFolders {
		w.write(identify(info))
	}
	entries, _ := os.ReadDir(folder) // a command cannot list it either
	for _, e := range entries {
		if belongsToTool(folder, e) {
			continue
		}
		const deep = true
		if err := w.add(shell.Join(folder, e.Name()), name+"/"+e.Name(), deep, append(above, info)); err != nil {
			return err
		}
	}
	return nil
}

// belongsToTool reports whether farm, Git or Python keeps an entry for itself. Python compares its
// cache with the sources.
func belongsToTool(folder string, e fs.DirEntry) bool {
	switch name := e.Name(); {
	case name == datafolder.Local, name == here.MarksName, name == ".git", name == "__pycache__", datafolder.Uses(folder, name):
		return true
	case e.IsDir():
		return datafolder.OfNode(shell.Join(folder, name))
	}
	return false
}

// addMatches adds the entries below a folder that match the remaining parts of a pattern.
func (w *walk) addMatches(folder, name string, parts []string) error {
	switch {
	case len(parts) == 0:
		const deep = true
		return w.add(folder, name, deep, nil)
	case !strings.ContainsAny(parts[0], `*?[\`): // no wildcard
		return w.addMatches(shell.Join(folder, parts[0]), name+"/"+parts[0], parts[1:])
	case w.isHidden(folder):
		return nil
	}
	// A final "**" needs no recursion here, because add includes the whole tree of each match.
	isRecursive := parts[0] == "**" && len(parts) > 1
	if isRecursive {
		if err := w.addMatches(folder, name, parts[1:]); err != nil {
			return err
		}
	}
	entries, _ := os.ReadDir(folder) // the shell ignores such a folder too
	for _, e := range entries {
		if !matches(parts[0], e.Name()) || belongsToTool(folder, e) {
			continue
		}
		if len(parts) > 1 { // add counts the matches of the last part
			w.remaining--
		}
		if w.remaining < 0 {
			return errTooLarge
		}
		rest := parts[1:]
		if isRecursive && e.IsDir() {
			rest = parts
		}
		if err := w.addMatches(shell.Join(folder, e.Name()), name+"/"+e.Name(), rest); err != nil {
			return err
		}
	}
	return nil
}

// matches reports whether the shell may match a name with a part of a pattern. Syntax that Go lacks
// matches everything.
func matches(pattern, name string) bool {
	if strings.HasPrefix(name, ".") && !strings.HasPrefix(pattern, ".") {
		return false
	}
	ok, err := filepath.Match(strings.ReplaceAll(pattern, "[!", "[^"), name)
	return ok || err != nil || strings.Contains(pattern, "[:")
}

func isFolder(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
