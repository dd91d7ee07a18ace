//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"

	"golang.org/x/sys/unix"
)

// openat2 makes that system call, or falls back on openat where the setting RestrictSUIDSGID of
// systemd forbids it. how.Resolve then has no effect, so the caller must check which file it got.
func openat2(folder int, path string, how *unix.OpenHow) (int, error) {
	fd, err := unix.Openat2(folder, path, how)
	if errors.Is(err, unix.ENOSYS) {
		return unix.Openat(folder, path, int(how.Flags), 0)
	}
	return fd, err
}
