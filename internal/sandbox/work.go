package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"farm/internal/work/kinds"
)

// This file checks which kinds of work this system can run, and prepares the folder for the files
// of tasks.

// CheckedVariable is the environment variable that lists the kinds, as in "programs,commands", that
// the parent of this process has just checked. Check starts no processes for them. If the list is
// wrong, their tasks fail to start; none runs unconfined.
const CheckedVariable = "FARM_SANDBOX_CHECKED"

// Check returns an error that names what this system lacks for a kind of work, or nil.
func Check(kind kinds.Name) error {
	if slices.Contains(strings.Split(os.Getenv(CheckedVariable), ","), kind.Plural()) {
		return nil
	}
	if kind == kinds.Command {
		return CheckCommands()
	}
	return CheckPrograms()
}

// CheckPlain is like Check, for work without the sandbox.
func CheckPlain(kind kinds.Name) error {
	if kind == kinds.Command {
		return checkPlainCommands()
	}
	return checkPlainPrograms()
}

var (
	checkPlainCommands = sync.OnceValue(func() error { return tryPair(protection{Plain: true}) })
	checkPlainPrograms = sync.OnceValue(func() error { return tryLauncher(true) })
)

// Missing returns the reason why this system has no sandbox for one of the kinds, or nil. A check
// that fails for lack of time, memory, processes or descriptors proves nothing, so it is no such
// reason.
func Missing(names []kinds.Name) error {
	shortages := []error{os.ErrDeadlineExceeded, unix.EAGAIN, unix.ENOMEM, unix.EMFILE, unix.ENFILE}
	for _, kind := range names {
		err := Check(kind)
		isShortage := slices.ContainsFunc(shortages, func(shortage error) bool { return errors.Is(err, shortage) })
		// If the work cannot run without the sandbox either, the sandbox is not the cause.
		if err != nil && !isShortage && CheckPlain(kind) == nil {
			return err
		}
	}
	return nil
}

// DefaultWorkDir is the default place of the work folders. Unlike /tmp on many systems, it is on a
// disk. It is also outside /tmp and the home folder, which must stay usable: Landlock keeps
// commands from creating entries in the folders above a work folder.
const DefaultWorkDir = "/var/tmp"

// WorkRoot returns the real path of the folder in which all workers of this user keep the files of
// tasks. If dir is empty, that is in DefaultWorkDir, or else in the temporary folder.
func WorkRoot(dir string) string {
	if dir == "" {
		dir = DefaultWorkDir
		if !isUsableWorkDir(dir) && isUsableWorkDir(os.TempDir()) {
			dir = os.TempDir()
		}
	}
	return filepath.Join(realPath(dir), fmt.Sprint("farm-", os.Geteuid()))
}

// isUsableWorkDir reports whether this user can create and run files in a folder.
func isUsableWorkDir(dir string) bool {
	return unix.Access(dir, unix.W_OK|unix.X_OK) == nil && permitsExec(dir)
}

// WorkRootError reports a folder that cannot hold the files of tasks.
type WorkRootError struct{ Err error }

// Error implements error.
func (e *WorkRootError) Error() string { return e.Err.Error() + ": choose another --work-dir" }

// Unwrap returns the cause.
func (e *WorkRootError) Unwrap() error { return e.Err }

// MakeWorkRoot creates a result of WorkRoot if necessary, and checks that it belongs to this user
// and lets its files run.
func MakeWorkRoot(root string) error {
	if err := os.MkdirAll(filepath.Dir(root), 0o700); err != nil {
		return &WorkRootError{err}
	}
	if err := os.Mkdir(root, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return &WorkRootError{err}
	}
	var st syscall.Stat_t
	if syscall.Lstat(root, &st) != nil || st.Mode&syscall.S_IFMT != syscall.S_IFDIR || int(st.Uid) != os.Geteuid() {
		return fmt.Errorf("%s is not a folder of this user: remove it, or choose another --work-dir", root)
	}
	if !permitsExec(root) {
		return &WorkRootError{fmt.Errorf("%s is on a file system with the option noexec", root)}
	}
	return os.Chmod(root, 0o700)
}
