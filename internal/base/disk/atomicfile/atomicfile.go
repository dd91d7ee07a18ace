// Package atomicfile writes output files that are either complete or not there. The new
// content goes to a temporary file in the same folder, which Commit renames. Until then
// the old file stays as it is, so a program can read it meanwhile. Where the system allows it, the
// temporary file has no name before Commit, so a killed process leaves nothing behind.
//
// A pipe, a device or a socket is written directly, and never removed. A symbolic link
// stays, and the file that it points to is replaced. If a rename would change the owner of
// a file or cut its hard links, Commit copies the new content into the old file instead.
//
// Output replaces only a file with the same Kind of content, so that a wrong name destroys no key,
// backup or program.
package atomicfile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// File is an output file. Close it with Commit or Discard.
type File struct {
	*os.File
	path    string // the file to replace; empty if File is written directly
	inPlace bool   // Commit copies the content, because path cannot be replaced by a rename
	shared  bool   // File belongs to another part of the program and stays open
	unnamed bool   // File is not yet in its folder
	done    bool   // Commit or Discard has been called
}

// Create begins to write a file of the kind Data, as Kind.Create does.
func Create(path string, perm fs.FileMode) (*File, error) { return Data.Create(path, perm) }

// Create begins to write a file of this kind at path. An existing file must pass CheckReplace and
// keeps its permissions; a new one gets perm, less the umask. The caller must call Commit or
// Discard.
func (k Kind) Create(path string, perm fs.FileMode) (*File, error) {
	old, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return createTemporary(path, nil, perm)
	case err != nil:
		return nil, err
	case old.IsDir():
		return nil, &fs.PathError{Op: "write", Path: path, Err: syscall.EISDIR}
	}
	// A path such as /dev/stdout names a standard stream, which is written directly.
	for _, f := range []*os.File{os.Stdout, os.Stderr} {
		if stream, err := f.Stat(); err == nil && os.SameFile(old, stream) {
			if perm == 0o600 { // the caller writes a secret
				err = MakePrivate(f)
			}
			return &File{File: f, shared: true}, err
		}
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0) // fails if it is write-protected
	if err != nil {
		return nil, err
	}
	if !old.Mode().IsRegular() { // a pipe or a device
		return &File{File: f}, nil
	}
	if err := errors.Join(f.Close(), k.CheckReplace(path)); err != nil {
		return nil, err
	}
	return createTemporary(path, old, old.Mode().Perm())
}

// createTemporary creates the temporary file. old describes the file to replace; it is nil if there
// is none.
func createTemporary(path string, old fs.FileInfo, perm fs.FileMode) (*File, error) {
	target, err := resolveSymlinks(path)
	if err != nil {
		return nil, err
	}
	out := &File{path: target}
	name := ".farm-" + rand.Text() + ".tmp"
	temporary := filepath.Join(filepath.Dir(target), name)
	out.File, out.unnamed = openUnnamed(temporary, perm)
	if !out.unnamed {
		out.File, err = os.OpenFile(temporary, os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
	}
	if old == nil {
		if pathErr, ok := errors.AsType[*fs.PathError](err); ok { // name the file that the caller knows
			return nil, &fs.PathError{Op: "create", Path: path, Err: pathErr.Err}
		}
		if err == nil {
			return out, nil
		}
	}
	if err != nil {
		// The folder is write-protected, but the file is not. Collect the content elsewhere.
		out.inPlace = true
		out.File, err = os.CreateTemp("", name)
		return out, err
	}
	out.inPlace = !out.copyAttributes(old)
	return out, nil
}

// maxLinks is the maximum number of symbolic links that resolveSymlinks follows.
const maxLinks = 40

// resolveSymlinks resolves symbolic links at path. The target need not exist.
func resolveSymlinks(path string) (string, error) {
	for range maxLinks {
		st, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) || (err == nil && st.Mode()&fs.ModeSymlink == 0) {
			return path, nil
		}
		if err != nil {
			return "", err
		}
		to, err := os.Readlink(path)
		if err != nil {
			return "", err
		}
		if !filepath.IsAbs(to) {
			dir, err := filepath.EvalSymlinks(filepath.Dir(path))
			if err != nil {
				return "", err
			}
			to = filepath.Join(dir, to)
		}
		path = to
	}
	return "", &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
}

// Write writes to the new file. Its errors name the file that the caller knows.
func (f *File) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) && f.path != "" {
		err = &fs.PathError{Op: pathErr.Op, Path: f.path, Err: pathErr.Err}
	}
	return n, err
}

// Replaces reports whether the output goes to a new file that Commit puts in its place, and
// not directly to a pipe or a device.
func (f *File) Replaces() bool { return f.path != "" }

// Commit replaces the old file. After an error the old file is unchanged, unless the error
// says otherwise.
func (f *File) Commit() error {
	if f.done {
		return nil
	}
	f.done = true
	if !f.Replaces() {
		return f.closeFile()
	}
	if err := f.Sync(); err != nil {
		// Unlike Remove, RemoveAll accepts that the file has no name yet.
		return errors.Join(err, f.closeFile(), os.RemoveAll(f.Name()))
	}
	if f.unnamed {
		if err := giveName(f.File); err != nil {
			return errors.Join(&fs.PathError{Op: "create", Path: f.path, Err: err}, f.closeFile())
		}
	}
	if !f.inPlace {
		err := os.Rename(f.Name(), f.path)
		if err == nil {
			return f.closeFile()
		}
		// EBUSY means that the old file is a mount point, as in containers. It is copied below.
		if !errors.Is(err, syscall.EBUSY) {
			return errors.Join(err, f.closeFile(), os.Remove(f.Name()))
		}
	}
	if err := f.copyInPlace(); err != nil {
		return errors.Join(fmt.Errorf("%w; the complete output is in %s", err, f.Name()), f.closeFile())
	}
	return errors.Join(f.closeFile(), os.Remove(f.Name()))
}

// copyInPlace writes the content of the temporary file into the old file.
func (f *File) copyInPlace() error {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	to, err := os.OpenFile(f.path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, f.File)
	return errors.Join(err, to.Sync(), to.Close())
}

func (f *File) closeFile() error {
	if f.shared {
		return nil
	}
	return f.File.Close()
}

// Discard removes the new file and leaves the old one unchanged. After Commit it does
// nothing.
func (f *File) Discard() {
	if f.done {
		return
	}
	f.done = true
	_ = f.closeFile() // the content is not needed
	if f.path != "" {
		os.Remove(f.Name())
	}
}
