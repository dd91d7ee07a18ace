package connect

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"farm/cmd/farm/internal/cmdline"
	"farm/localfarm"
)

// LocalDir is the name of the folder with the data of a local farm.
const LocalDir = ".farm"

// FindFolder returns the path of the local farm for the current folder. The farm can be in
// this folder or in one above; the nearest one wins. If there is none, found is false, and
// path is the place for a new farm.
func FindFolder() (path string, found bool) {
	if IsFolder(LocalDir) {
		return LocalDir, true
	}
	dir, err := os.Getwd()
	if err != nil {
		return LocalDir, false
	}
	for parent := filepath.Dir(dir); parent != dir; parent = filepath.Dir(dir) {
		dir = parent
		if path := filepath.Join(dir, LocalDir); IsFolder(path) && trusted(dir) && trusted(path) {
			return path, true
		}
	}
	return LocalDir, false
}

// IsFolder reports whether path names a folder.
func IsFolder(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// trusted reports whether FindFolder may use a folder above the current one. It may not if
// everybody can write to the folder, as to /tmp, because then another user could have put a
// farm there.
func trusted(path string) bool {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil || st.Mode&0o002 != 0 {
		return false
	}
	return filepath.Base(path) != LocalDir || int(st.Uid) == os.Geteuid()
}

// ErrNoFarm is the error of a verb that only reads when there is no farm.
var ErrNoFarm = fmt.Errorf("%w: neither this folder nor one above it has a local farm (\"farm dev\" starts one; --addr or %s selects another farm)", localfarm.ErrNotRunning, cmdline.AddrEnv)
