// Package procfs reads what the kernel shows about processes. It is the only reader of the memory
// and the processor time of cells, programs and commands.
//
// It enforces no limit, and knows nothing of attempts. Each function returns zeros for a process
// that has ended, and on a system without /proc.
package procfs

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Path returns the path of a file in the folder of a process.
func Path(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// Read returns the content of a small file in /proc.
func Read(path string) []byte {
	fd, err := open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = unix.Close(fd) }()
	return readAll(fd)
}

// open returns the descriptor of a file, or -1 and an error.
func open(path string) (int, error) { return unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0) }

// usualBytes is enough for /proc/PID/status, unless the user has very many groups.
const usualBytes = 2 << 10

// readAll returns the content of a file from a single read, so that its figures belong together.
func readAll(fd int) []byte {
	for size := usualBytes; ; size *= 8 {
		b := make([]byte, size)
		n, _ := unix.Pread(fd, b, 0)
		if n < size {
			return b[:max(n, 0)]
		}
	}
}

// Numbers returns the entries of a folder that are numbers, such as processes or descriptors.
func Numbers(folder string) (numbers []int) {
	f, err := os.Open(folder)
	if err != nil {
		return nil
	}
	defer f.Close()
	names, _ := f.Readdirnames(-1) // the process may end meanwhile
	for _, name := range names {
		if n, err := strconv.Atoi(name); err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// Stat returns the parent of a process, and the processor time of it and of the children that it
// has reaped.
func Stat(pid int) (parent int, cpu time.Duration) {
	const (
		tick = 10 * time.Millisecond // the unit of the times
		// The fields are counted after the name. The four times are the user and system time of the
		// process, and those of its reaped children.
		parentField, timesStart, timesEnd = 1, 11, 15
	)
	b := Read(Path(pid, "stat"))
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:])) // the name in parentheses can contain anything
	if len(fields) < timesEnd {
		return 0, 0
	}
	parent, _ = strconv.Atoi(fields[parentField])
	for _, field := range fields[timesStart:timesEnd] {
		n, _ := strconv.ParseInt(field, 10, 64)
		cpu += time.Duration(n) * tick
	}
	return parent, cpu
}

// Written returns the bytes that a process and the children that it has reaped have written to any
// file, pipe or device.
func Written(pid int) int64 {
	_, value, _ := bytes.Cut(Read(Path(pid, "io")), []byte("wchar:"))
	return number(value)
}
