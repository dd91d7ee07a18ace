package lineedit

import "golang.org/x/sys/unix"

// disableEcho stops the terminal from showing input, and keeps the input until it is read.
// Ctrl-C still sends a signal and discards the input.
func disableEcho(fd int) error {
	t, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return err
	}
	t.Lflag &^= unix.ECHO | unix.ICANON // no echo, and no line editing by the kernel
	t.Lflag |= unix.ISIG
	t.Cc[unix.VMIN], t.Cc[unix.VTIME] = 1, 0 // a read waits for one byte, without a timeout
	return unix.IoctlSetTermios(fd, unix.TCSETS, t)
}
