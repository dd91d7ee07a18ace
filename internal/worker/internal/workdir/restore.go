package workdir

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
)

// Restore writes a bundle from Collect into the folder of a running call. Its files then count as
// created by the call.
func (f *Folder) Restore(ctx context.Context, m *api.Manifest) error {
	root, err := f.openRoot()
	if err != nil {
		return err
	}
	defer root.Close()
	value := f.dir.cfg.Download(ctx, m)
	defer value.Close()
	r, err := bundle.NewReader(value)
	if err != nil {
		return err
	}
	dates := bundle.RecentDates(r.Entries)
	return r.Each(func(e bundle.Entry, content io.Reader) error {
		if err := restoreEntry(root, e, content); err != nil || e.Kind == bundle.Folder {
			return err
		}
		return root.Chtimes(e.Name, time.Time{}, dates.Of(e))
	})
}

// restoreEntry creates a file or folder of a bundle, and removes whatever is in its way.
func restoreEntry(root *os.Root, e bundle.Entry, content io.Reader) error {
	if err := removeBlockingParent(root, e); err != nil {
		return err
	}
	if file := openForOverwrite(root, e); file != nil {
		return overwrite(file, e, content)
	}
	if e.Kind != bundle.Folder {
		if err := root.RemoveAll(e.Name); err != nil {
			return err
		}
	}
	return bundle.Create(root, e, content)
}

// removeBlockingParent removes a file or link in the place of a folder that an entry needs.
func removeBlockingParent(root *os.Root, e bundle.Entry) error {
	name := e.Name
	if e.Kind == bundle.Folder {
		name += "/x" // an imaginary child makes the entry itself one of the parents
	}
	for parent := range bundle.Parents(name) {
		if info, err := root.Lstat(parent); err == nil && !info.IsDir() {
			return root.Remove(parent)
		}
	}
	return nil
}

// openForOverwrite opens the regular file of an entry for writing. It returns nil if there is none,
// or if the file has further names (hard links).
func openForOverwrite(root *os.Root, e bundle.Entry) *os.File {
	named, err := root.Lstat(e.Name)
	if err != nil || e.Kind == bundle.Folder || !named.Mode().IsRegular() {
		return nil
	}
	file, err := root.OpenFile(e.Name, os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil
	}
	if opened, err := file.Stat(); err != nil || !os.SameFile(named, opened) || opened.Sys().(*syscall.Stat_t).Nlink != 1 {
		_ = file.Close() // nothing was written
		return nil
	}
	return file
}

// overwrite replaces the content of a file, and closes it. A call that has opened the file for
// appending can go on.
func overwrite(file *os.File, e bundle.Entry, content io.Reader) error {
	_, err := io.Copy(file, content)
	err = errors.Join(err, file.Truncate(e.Size))
	// A regular file has the kind bundle.File or bundle.Executable, and this bit decides which.
	const ownerExecute fs.FileMode = 0o100
	if info, statErr := file.Stat(); statErr == nil && bundle.KindOf(info.Mode()) != e.Kind {
		err = errors.Join(err, file.Chmod(info.Mode()^ownerExecute))
	}
	if e.Mode != 0 { // 0 means the usual permissions of the kind
		err = errors.Join(err, file.Chmod(e.Mode))
	}
	return errors.Join(err, file.Close())
}
