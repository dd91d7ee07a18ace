package folder

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"farm/fsm"
	"farm/internal/base/disk"
	"farm/replica/internal/security"
)

// ErrNotEmpty means that Restore has changed nothing, because the folder contains data.
var ErrNotEmpty = errors.New("a restore needs an empty folder")

// restoringFile exists in a data folder while Restore fills it, and keeps a node from starting
// there. Restore cannot fill a temporary folder and rename it instead, because a data folder is
// often a mount point.
const restoringFile = "RESTORING"

// checkRestoreFinished returns an error if a restore into a data folder has not finished.
func checkRestoreFinished(dir string) error {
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
	// Write the marker first, and then remove what an unfinished restore has left.
	marker := filepath.Join(dir, restoringFile)
	if err := errors.Join(disk.WriteSynced(marker, nil), removeRestored(dir)); err != nil {
		return err
	}
	fillErr := fill()
	var cleanupErr error
	if fillErr != nil {
		cleanupErr = removeRestored(dir)
	}
	// The marker may go only when the folder is durably complete, or durably empty.
	if err := errors.Join(cleanupErr, lock.KeepOwner(), disk.SyncFolder(dir)); err != nil {
		return errors.Join(fillErr, err)
	}
	return errors.Join(fillErr, os.Remove(marker), disk.SyncFolder(dir))
}

// isWrittenByRestore reports whether Restore writes data to a file of this name.
func isWrittenByRestore(name string) bool {
	return fsm.OwnsFile(name) || name == identityFile || name == security.KeyFile || name == security.TrustFile
}

// checkEmpty returns ErrNotEmpty if a folder has data, unless an unfinished restore has left it.
func checkEmpty(dir string) error {
	files, err := os.ReadDir(dir)
	unfinished := checkRestoreFinished(dir) != nil
	for _, f := range files {
		name := f.Name()
		isNoData := name == lockFile || name == restoringFile || name == "lost+found" || strings.HasPrefix(name, ".")
		isLeftover := unfinished && isWrittenByRestore(name)
		if !isNoData && !isLeftover {
			return fmt.Errorf("%w, but %s contains %s: stop its node and move the data away, or choose another folder", ErrNotEmpty, dir, name)
		}
	}
	return err
}

// removeRestored deletes all data that Restore writes to a folder.
func removeRestored(dir string) error {
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if isWrittenByRestore(f.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, f.Name())))
		}
	}
	return err
}
