package workdir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Machines have cleaners that remove old files, or all files, from their scratch disks. The folder
// itself does not show whether a cleaner or the call has removed a file. So each folder has a mark:
// an empty file beside it, which is at least as old as its files. The sandbox lets a call remove
// neither the mark nor the two directories of its folder, Path and Temp.

// markSuffix ends the name of a mark.
const markSuffix = ".mark"

// ErrVanished reports that somebody other than the call has removed files of its folder.
var ErrVanished = errors.New("something on the machine has removed the task's folder or its files")

// Mark lets Verify and Watch notice a cleaner. The caller must call it before Prepare.
func (f *Folder) Mark() error {
	switch {
	case f.mark == "": // the first use of the folder
		f.mark = f.dir.newPath() + markSuffix
	case vanished(f.mark, nil): // a cleaner has been here, so the mark is written again
		f.swept = false // shared files can be missing too, so Prepare must sweep the folder
	case f.shared != nil, f.keptTemp != nil:
		return nil // files of earlier calls remain, and the mark must stay older than these
	default:
		return f.dateMark()
	}
	if err := os.WriteFile(f.mark, nil, 0o600); err != nil {
		return err
	}
	return f.dateMark()
}

// dateMark makes the mark older than all placed files, so that a cleaner of old files removes it
// first. The times of the shared files and of the input files each take up one datedSpan.
func (f *Folder) dateMark() error {
	at := backdatedNow().Add(-2 * datedSpan)
	return os.Chtimes(f.mark, at, at)
}

// Verify returns ErrVanished if the folder has had a mark, and has lost that or one of its
// directories. It can run during Watch.
func (f *Folder) Verify() error {
	if f.mark != "" && (vanished(f.mark, nil) || vanished(f.Path(), &f.work.id) || vanished(f.Temp(), &f.temp.id)) {
		return ErrVanished
	}
	return nil
}

// vanished reports whether a path names no file, or another file than id. id can be nil.
func vanished(path string, id *fileID) bool {
	s, err := stampAt(unix.AT_FDCWD, path)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ESTALE)
	}
	return id != nil && s.id != *id
}

// recreate creates the parent of the folders again, and all that is missing above it. The cache
// creates its own directory again.
func (d *Dir) recreate() error {
	if d.cfg.MakeParent != nil {
		if err := d.cfg.MakeParent(); err != nil {
			return err
		}
	}
	if err := makePrivate(d.folders); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	path := filepath.Dir(d.folders)
	if s, err := stampOfOpen(int(d.lock.Fd())); err == nil && vanished(filepath.Join(path, lockName), &s.id) {
		d.lockAgain(path)
	}
	return nil
}

// lockAgain replaces a lock whose file is gone. Without it, the next worker would take the
// directory, and empty it.
func (d *Dir) lockAgain(path string) {
	lock, err := lockDir(path)
	if err != nil {
		d.cfg.Log.Warn("cannot lock the work directory again", "path", path, "error", err)
		return
	}
	_ = d.lock.Close() // nothing was written
	d.lock = lock
}
