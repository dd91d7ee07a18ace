package named

import (
	"encoding/binary"
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// identify returns the inode of a file, and the time of its last change.
func identify(info fs.FileInfo) (inode uint64, changed int64) {
	s := info.Sys().(*syscall.Stat_t)
	return s.Ino, s.Ctim.Nano()
}

// notifier reports the first use of files, through inotify.
type notifier struct{ fd int }

func openNotifier() (*notifier, error) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return &notifier{fd}, nil
}

// add returns the number of the watch for a file. A watch ends with its first event.
func (n *notifier) add(path string) (int, error) {
	return unix.InotifyAddWatch(n.fd, path, unix.IN_ACCESS|unix.IN_MODIFY|unix.IN_ONESHOT)
}

func (n *notifier) remove(watch int) { _, _ = unix.InotifyRmWatch(n.fd, uint32(watch)) } // it may have ended

func (n *notifier) close() { _ = unix.Close(n.fd) } // it has nothing to flush

// drain calls ended for each watch that has ended. It reports whether the system has dropped
// events.
func (n *notifier) drain(ended func(watch int, read bool)) (lost bool) {
	var buffer [256 * unix.SizeofInotifyEvent]byte
	for {
		size, err := unix.Read(n.fd, buffer[:])
		if err != nil || size == 0 {
			return lost
		}
		for event := buffer[:size]; len(event) >= unix.SizeofInotifyEvent; {
			// struct inotify_event has wd, mask, cookie and len, with four bytes each.
			watch := binary.NativeEndian.Uint32(event)
			mask := binary.NativeEndian.Uint32(event[4:])
			nameBytes := binary.NativeEndian.Uint32(event[12:])
			lost = lost || mask&unix.IN_Q_OVERFLOW != 0
			ended(int(int32(watch)), mask&unix.IN_ACCESS != 0)
			event = event[unix.SizeofInotifyEvent+nameBytes:]
		}
	}
}
