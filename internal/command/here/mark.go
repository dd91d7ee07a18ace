package here

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"farm/internal/api"
)

// This file is the client's side: it creates and removes marks. A mark is a small file by which
// workers recognise the folder of a job with --here, and on which they take their locks.

const (
	ignoreName = ".gitignore"
	// createTries limits the tries to create a mark while other clients remove the folder of the
	// marks.
	createTries = 3
)

// Create marks a folder for a job, and returns the description for workers, in which the caller
// must still set Env. The folder must be an absolute path. If the folder cannot take the mark, the
// mark goes into the home folder, or else into the temporary folder.
func Create(folder string, owner Owner) (*api.Here, error) {
	mark, err := createMark(folder, owner)
	inside := err == nil
	if !inside {
		home, _ := os.UserHomeDir() // createMark refuses the empty path
		for _, fallback := range []string{home, os.TempDir()} {
			if mark == "" {
				mark, _ = createMark(fallback, owner) // the first error is the one that users can act on
			}
		}
	}
	if mark == "" {
		return nil, fmt.Errorf("--here needs a small file in %s or in your home folder: %w", folder, err)
	}
	h, err := describe(folder, mark, inside)
	if err != nil {
		Remove(mark)
		return nil, err
	}
	return h, nil
}

// describe returns the description of a folder with a new mark, and checks that the mark can be
// locked. inside means that the mark lies in the folder itself.
func describe(folder, mark string, inside bool) (*api.Here, error) {
	f, err := os.OpenFile(mark, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	// Only the error matters: it shows that the file system has no locks.
	if _, err := tryLock(f, 0, 1); err != nil {
		return nil, err
	}
	h := &api.Here{Umask: umask()}
	if h.Folder, err = identify(folder); err != nil {
		return nil, err
	}
	if h.Mark, err = identify(mark); err != nil {
		return nil, err
	}
	// Only workers on this machine may run the job if other machines do not see the locks, or if
	// the mark lies elsewhere and so proves nothing about a folder on a local disk.
	if storageOf(mark) == unsharedLocks || (!inside && storageOf(folder) == localDisk) {
		if h.Host, err = os.Hostname(); err != nil {
			return nil, err
		}
	}
	return h, Check(h)
}

// createMark returns the path of a new mark in a folder, or "" and an error.
func createMark(folder string, owner Owner) (string, error) {
	if !filepath.IsAbs(folder) {
		return "", fs.ErrNotExist
	}
	marks := filepath.Join(folder, MarksName)
	path := filepath.Join(marks, rand.Text())
	err := fs.ErrNotExist // starts the first try
	for try := 0; try < createTries && errors.Is(err, fs.ErrNotExist); try++ {
		if err = createMarksFolder(marks); err == nil {
			err = writeMark(path, owner)
		}
	}
	if err != nil {
		Remove(path)
		return "", err
	}
	keepFromGit(marks)
	return path, nil
}

// createMarksFolder creates the folder of the marks unless it exists. The group can add marks if it
// can write to the folder above. Other users cannot list the marks, so they can open a mark only if
// they know its name from the job.
func createMarksFolder(marks string) error {
	above, err := os.Stat(filepath.Dir(marks))
	if err != nil {
		return err
	}
	if err := os.Mkdir(marks, 0o700); errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	groupBits := above.Mode().Perm() & 0o070
	_ = os.Chmod(marks, groupBits|0o711) // some file systems have no modes
	return nil
}

func writeMark(path string, owner Owner) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_ = f.Chmod(0o666) // workers of other users need it for their locks; some file systems have no modes
	_, err = io.WriteString(f, header(path, owner))
	if err := cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	syncFolder(filepath.Dir(path))
	return nil
}

// syncFolder makes a new entry outlast a crash of the machine, as the job does.
func syncFolder(path string) {
	if f, err := os.Open(path); err == nil {
		_ = f.Sync() // not every file system can do that
		_ = f.Close()
	}
}

// keepFromGit tells git to ignore the folder of the marks. Its file .gitignore also has the locks
// of the command lines, so all users must be able to open it.
func keepFromGit(marks string) {
	path := filepath.Join(marks, ignoreName)
	if _, err := os.Lstat(path); err != nil {
		_ = os.WriteFile(path, []byte("*\n"), 0o644) // jobs work without it
		_ = os.Chmod(path, 0o644)                    // workers of other users need it for their locks; some file systems have no modes
	}
}

// Remove removes a mark, and with the last one their folder. A mark that stays does no harm, so
// there is no error.
func Remove(mark string) {
	_ = os.Remove(mark)
	marks := filepath.Dir(mark)
	entries, err := os.ReadDir(marks)
	hasOtherFiles := len(entries) > 1 || (len(entries) == 1 && entries[0].Name() != ignoreName)
	if err != nil || hasOtherFiles {
		return
	}
	_ = os.Remove(filepath.Join(marks, ignoreName))
	if os.Remove(marks) != nil { // another client has just added its mark
		keepFromGit(marks)
	}
}

// Mark is a mark on the disk.
type Mark struct {
	Owner
	Path    string
	Changed time.Time
}

// MarksBeside returns the marks in the folder of a mark, as far as this user can read them.
func MarksBeside(mark string) (marks []Mark) {
	entries, _ := os.ReadDir(filepath.Dir(mark))
	for _, e := range entries {
		path := filepath.Join(filepath.Dir(mark), e.Name())
		info, err := e.Info()
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		if f, owner, err := openMark(path, os.O_RDONLY); err == nil {
			_ = f.Close()
			marks = append(marks, Mark{Owner: owner, Path: path, Changed: info.ModTime()})
		}
	}
	return marks
}

var errNoMark = errors.New("the file is not a mark")

// openMark opens the file at a path if it is a mark.
func openMark(path string, flag int) (*os.File, Owner, error) {
	f, err := os.OpenFile(path, flag|openSafely, 0)
	if err != nil {
		return nil, Owner{}, err
	}
	start := make([]byte, headerBytes)
	n, err := f.ReadAt(start, 0)
	owner, ok := parseHeader(path, start[:n])
	if ok {
		return f, owner, nil
	}
	_ = f.Close()
	if err == nil || errors.Is(err, io.EOF) {
		err = &fs.PathError{Op: "open", Path: path, Err: errNoMark}
	}
	return nil, owner, err
}
