package atomicfile

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// openUnnamed creates a file that appears at path only after giveName. It reports whether that is
// possible.
func openUnnamed(path string, perm fs.FileMode) (*os.File, bool) {
	fd, err := unix.Open(filepath.Dir(path), unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, uint32(perm.Perm()))
	if err != nil {
		return nil, false
	}
	f := os.NewFile(uintptr(fd), path)
	// giveName needs /proc, which may not be mounted.
	if _, err := os.Stat(procPath(f)); err != nil {
		_ = f.Close() // it is empty
		return nil, false
	}
	return f, true
}

// giveName puts a file of openUnnamed into its folder.
func giveName(f *os.File) error {
	return unix.Linkat(unix.AT_FDCWD, procPath(f), unix.AT_FDCWD, f.Name(), unix.AT_SYMLINK_FOLLOW)
}

func procPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }
