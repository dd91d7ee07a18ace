package folder

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"farm/fsm"
	"farm/internal/base/disk"
	"farm/replica/internal/security"
)

// ErrNotEmpty means that Restore has changed nothing, because the folder contains data.
var ErrNotEmpty = errors.New("a restore needs an empty folder")

// restoringFile exists in a data folder while Restore fills it. A rename of the whole folder is no
// alternative, because a data folder is often a mount point.
const restoringFile = "RESTORING"

// checkRestored returns an error if a restore into a data folder has not finished.
func checkRestored(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, restoringFile)); err == nil {
		return fmt.Errorf(`the restore into %s has not finished: run "farm restore" again`, dir)
	}
	return nil
}

// fillFolder calls fill for a locked, empty data folder. No node starts from the folder's data
// unless fill has succeeded, even after a crash.
func fillFolder(dir string, fill func() error) error {
	if err := disk.MkdirAllSynced(dir); err != nil {
		return err
	}
	if err := checkEmpty(dir); err != nil { // before the lock, which leaves a file behind
		return err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	// Check again, because another process may have filled the folder before the lock.
	if err := checkEmpty(dir); err != nil {
		return err
	}
	mark := filepath.Join(dir, restoringFile)
	if err := errors.Join(disk.WriteSynced(mark, nil), removeRestored(dir)); err != nil {
		return err
	}
	failure := fill()
	if failure != nil {
		err = removeRestored(dir)
	}
	if err := errors.Join(err, lock.KeepOwner(), disk.SyncFolder(dir)); err != nil {
		return errors.Join(failure, err)
	}
	return errors.Join(failure, os.Remove(mark), disk.SyncFolder(dir))
}

// isRestored reports whether Restore writes data to a file of this name.
func isRestored(name string) bool {
	return fsm.OwnsFile(name) || slices.Contains([]string{identityPath(""), security.KeyFile, security.TrustFile}, name)
}

// checkEmpty returns ErrNotEmpty if a folder has data, unless an unfinished restore has left it.
func checkEmpty(dir string) error {
	files, err := os.ReadDir(dir)
	unfinished := checkRestored(dir) != nil
	for _, f := range files {
		switch name := f.Name(); {
		// Such files are no data.
		case name == lockFile, name == restoringFile, name == "lost+found", strings.HasPrefix(name, "."):
		case !unfinished || !isRestored(name):
			return fmt.Errorf("%w, but %s contains %s: stop its node and move the data away, or choose another folder", ErrNotEmpty, dir, name)
		}
	}
	return err
}

func removeRestored(dir string) error {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if isRestored(f.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, f.Name())))
		}
	}
	return err
}
