//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"

	"golang.org/x/sys/unix"
)

// openWith is openat2. The setting RestrictSUIDSGID of systemd forbids that call, and how.Resolve
// then has no effect. So the caller must check which file it has got.
func openWith(folder int, path string, how *unix.OpenHow) (int, error) {
	fd, err := unix.Openat2(folder, path, how)
	if errors.Is(err, unix.ENOSYS) {
		return unix.Openat(folder, path, int(how.Flags), 0)
	}
	return fd, err
}
