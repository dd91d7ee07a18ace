package datafolder

import (
	"os"
	"path/filepath"

	"farm/internal/base/disk"
)

// FindLocal returns the path of the local farm for the current folder. The farm can be in this
// folder or in one above; the nearest one wins. If there is none, found is false, and path is the
// place for a new farm.
func FindLocal() (path string, found bool) {
	if info, err := os.Stat(Local); err == nil && info.IsDir() {
		return Local, true
	}
	dir, err := os.Getwd()
	if err != nil {
		return Local, false
	}
	for parent := filepath.Dir(dir); parent != dir; parent = filepath.Dir(dir) {
		dir = parent
		if path := filepath.Join(dir, Local); IsTrusted(path) {
			return path, true
		}
	}
	return Local, false
}

// IsTrusted reports whether FindLocal may use the local farm of a folder above the current one. It
// may not if another user could have put the farm there, as into /tmp.
func IsTrusted(dir string) bool { return isGuarded(filepath.Dir(dir)) && isGuarded(dir) }

// isGuarded reports whether dir is a folder that not everybody can write to. The folder of a local
// farm must also belong to this user.
func isGuarded(dir string) bool {
	const anybodyWrites = 0o002
	info, err := os.Stat(dir)
	if err != nil || !info.IsDir() || info.Mode()&anybodyWrites != 0 {
		return false
	}
	return filepath.Base(dir) != Local || disk.BelongsToCaller(info)
}
