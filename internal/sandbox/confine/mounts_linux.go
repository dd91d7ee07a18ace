//go:build linux && (amd64 || arm64)

package confine

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// mountWatch notices mounts and unmounts.
type mountWatch struct {
	fd   int  // of mountinfo; no os.File, because Go's poller would consume the events
	seen bool // a change has been reported
}

func watchMounts() (*mountWatch, error) {
	const path = "/proc/self/mountinfo"
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return &mountWatch{fd: fd}, nil
}

// changed reports whether a mount has changed since the start of the watch.
func (w *mountWatch) changed() bool {
	for !w.seen {
		// The kernel reports POLLPRI on mountinfo once for a change, so w.seen keeps the answer.
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLPRI}}, 0)
		if !errors.Is(err, unix.EINTR) {
			w.seen = n != 0 // an error gives -1, and so counts as a change
			break
		}
	}
	return w.seen
}

func (w *mountWatch) close() { _ = unix.Close(w.fd) }

// forgetsInodes reports whether a file in the folder gets a new inode whenever nobody has it open.
// Landlock then no longer finds its rule.
func forgetsInodes(folder string) bool {
	var st unix.Statfs_t
	return unix.Statfs(folder, &st) == nil && st.Type == unix.V9FS_MAGIC // the file system 9p
}
