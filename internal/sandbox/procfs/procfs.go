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

// usualBytes is enough for a status, unless its user has very many groups.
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
	const tick = 10 * time.Millisecond
	b := Read(Path(pid, "stat"))
	words := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:])) // the name can contain anything
	if len(words) < 15 {
		return 0, 0
	}
	// Word 1 is the parent. Words 11 to 14 are the user and system time of the process, and of its
	// reaped children.
	parent, _ = strconv.Atoi(words[1])
	for _, word := range words[11:15] {
		n, _ := strconv.ParseInt(word, 10, 64)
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
