package bundle

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"farm/internal/base/disk/datafolder"
)

// A fence keeps the files of an OutDir out of protected paths: the data folders of farms and the
// user's tokens. It checks real paths, which have no symbolic links, so no link leads around it. It
// checks each folder once, before a job has written into it.
type fence struct {
	out        string            // real path of the OutDir
	private    []string          // real paths of protected files and folders besides data folders
	real       map[string]string // real paths of the folders in the OutDir, by name
	protectors map[string]string // results of protectorOfFolder
}

// newFence returns an error if the folder itself is protected. It need not exist.
func newFence(folder string, private []string) (*fence, error) {
	f := &fence{out: realPath(folder), real: map[string]string{}, protectors: map[string]string{}}
	for _, p := range private {
		f.private = append(f.private, realPath(p))
	}
	if protected := f.protectorOfFolder(f.out); protected != "" {
		return nil, fmt.Errorf("cannot write the files of a job into %s, because farm keeps its data or tokens in %s: use another folder", folder, protected)
	}
	return f, nil
}

// CheckOutDir returns the error that OpenOutDir would return if the folder is protected.
func CheckOutDir(folder string, private ...string) error {
	_, err := newFence(folder, private)
	return err
}

// realPath returns the absolute path without symbolic links. The last parts of the path need not
// exist.
func realPath(p string) string {
	if !filepath.IsAbs(p) {
		dir, _ := os.Getwd() // without it, the write fails too
		p = inFolder(dir, p)
	}
	if resolved, err := filepath.EvalSymlinks(p); err == nil {
		return resolved
	}
	dir, name := filepath.Split(strings.TrimRight(p, string(filepath.Separator)))
	if dir == "" {
		return p
	}
	return filepath.Join(realPath(dir), name)
}

// within reports whether a clean path is the given folder or lies in it.
func within(p, folder string) bool {
	const separator = string(filepath.Separator)
	return strings.HasPrefix(p+separator, strings.TrimSuffix(folder, separator)+separator)
}

// protectorOfName returns the protected path that a name in the OutDir leads to or into, or "". The
// last part of the name is not followed, because a file replaces a link.
func (f *fence) protectorOfName(name string) string {
	parent := path.Dir(name)
	folder, known := f.real[parent]
	if !known {
		folder = realPath(inFolder(f.out, parent))
		f.real[parent] = folder
	}
	top, _, _ := strings.Cut(name, "/")
	// farm's own folders for conflicts and failed inputs receive the files that the fence has
	// diverted.
	if isFarmFolder(top) && within(folder, filepath.Join(f.out, top)) {
		return ""
	}
	if protected := f.protectorOfFolder(folder); protected != "" {
		return protected
	}
	if file := filepath.Join(folder, path.Base(name)); f.hasProtectedName(file) {
		return file
	}
	return ""
}

// protectorOfFolder returns the protected path that is or contains a folder, or "". The folder is
// given as a real path.
func (f *fence) protectorOfFolder(folder string) string {
	protected, known := f.protectors[folder]
	if known || filepath.Dir(folder) == folder { // the root of the file system is its own parent
		return protected
	}
	protected = f.protectorOfFolder(filepath.Dir(folder))
	if protected == "" && f.isProtected(folder) {
		protected = folder
	}
	f.protectors[folder] = protected
	return protected
}

// isProtected reports whether the folder itself is protected, whatever the folders above it are.
// The folder of a local farm is not protected if it contains the OutDir, because a user can put an
// OutDir beside the files of a local farm on purpose.
func (f *fence) isProtected(folder string) bool {
	if f.hasProtectedName(folder) || datafolder.OfNode(folder) {
		return true
	}
	return !within(f.out, folder) && datafolder.OfLocalFarm(folder)
}

// hasProtectedName reports whether a real path is listed as private, or has a name that farm uses
// for its own data.
func (f *fence) hasProtectedName(p string) bool {
	name := filepath.Base(p)
	return datafolder.HasLocalName(name) || slices.Contains(f.private, p) || datafolder.Uses(filepath.Dir(p), name)
}
