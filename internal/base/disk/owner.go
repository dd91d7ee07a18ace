package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// This file gives the files that root writes into the folder of another user to that user. A
// service can then use its folder after root has worked on it.

// Owner is the owner of a folder. The zero value changes no files.
type Owner struct{ uid, gid int }

// OwnerOf returns the owner of the first path that exists and does not belong to root. It returns
// the zero Owner if there is none, or if this process does not run as root.
func OwnerOf(paths ...string) Owner {
	if os.Geteuid() != 0 {
		return Owner{}
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err == nil && userOf(info).uid != 0 {
			return userOf(info)
		}
	}
	return Owner{}
}

// OwnerIsCaller reports whether an open file belongs to the user of this process.
func OwnerIsCaller(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && BelongsToCaller(info)
}

// BelongsToCaller is OwnerIsCaller for a file that is not open.
func BelongsToCaller(info fs.FileInfo) bool { return userOf(info).uid == os.Geteuid() }

// GiveFile makes u the owner of an open file.
func (u Owner) GiveFile(f *os.File) error {
	if u == (Owner{}) {
		return nil
	}
	return f.Chown(u.uid, u.gid)
}

// Give makes u the owner of root's files in dir. selected chooses among the entries of dir by name,
// and Give changes these with everything below them. The name of dir itself is ".".
//
// Give ignores symbolic links and files with several names, because these can stand for files
// outside the folder.
func (u Owner) Give(dir string, selected func(name string) bool) error {
	if u == (Owner{}) {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case name == "." && !selected(name): // leave dir as it is, but enter it
		case name == entry.Name() && !selected(name): // an entry directly in dir
			if entry.IsDir() {
				return fs.SkipDir
			}
		case entry.IsDir() || entry.Type().IsRegular():
			err = u.giveEntry(root, name)
		}
		if errors.Is(err, fs.ErrNotExist) { // a running node has removed it
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("give the files in %s to user %d: %w", dir, u.uid, err)
	}
	return nil
}

// giveEntry opens a file, and then examines and changes it through the descriptor, because the user
// u can put another file at that name at any time.
func (u Owner) giveEntry(root *os.Root, name string) error {
	seen, err := root.Lstat(name)
	if err != nil || userOf(seen).uid != 0 {
		return err
	}
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	// Skip a file that was replaced meanwhile, or that has hard links.
	if err != nil || !os.SameFile(seen, info) || !info.IsDir() && hasSeveralNames(info) {
		return err
	}
	return u.GiveFile(f)
}
