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
		if err == nil && ownerFromInfo(info).uid != 0 {
			return ownerFromInfo(info)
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
func BelongsToCaller(info fs.FileInfo) bool { return ownerFromInfo(info).uid == os.Geteuid() }

// GiveFile makes o the owner of an open file.
func (o Owner) GiveFile(f *os.File) error {
	if o == (Owner{}) {
		return nil
	}
	return f.Chown(o.uid, o.gid)
}

// Give makes o the owner of root's files in dir. selected chooses among the entries of dir by name,
// and Give changes these with everything below them. The name of dir itself is ".".
//
// Give ignores symbolic links and files with several names, because these can stand for files
// outside the folder.
func (o Owner) Give(dir string, selected func(name string) bool) error {
	if o == (Owner{}) {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	visit := func(name string, entry fs.DirEntry) error {
		isTopLevel := name == "." || name == entry.Name() // dir itself, or an entry directly in dir
		if isTopLevel && !selected(name) {
			if name != "." && entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if entry.IsDir() || entry.Type().IsRegular() {
			return o.giveEntry(root, name)
		}
		return nil
	}
	err = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = visit(name, entry)
		}
		if errors.Is(err, fs.ErrNotExist) { // a running node has removed it
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("give the files in %s to user %d: %w", dir, o.uid, err)
	}
	return nil
}

// giveEntry makes o the owner of a file or folder that belongs to the user root. It examines and
// changes the file through a descriptor, because the owner of the folder can put another file at
// that name at any time.
func (o Owner) giveEntry(root *os.Root, name string) error {
	beforeOpen, err := root.Lstat(name)
	if err != nil || ownerFromInfo(beforeOpen).uid != 0 {
		return err
	}
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	// Skip a file that was replaced meanwhile, or that has hard links.
	if err != nil || !os.SameFile(beforeOpen, info) || (!info.IsDir() && hasHardLinks(info)) {
		return err
	}
	return o.GiveFile(f)
}
