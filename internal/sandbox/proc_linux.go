//go:build linux && (amd64 || arm64)

package sandbox

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// This file reads what /proc shows about a process. Each function returns zeros for one that has ended.

func procPath(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// readSmall returns the beginning of a file in /proc.
func readSmall(path string) []byte {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer func() { _ = unix.Close(fd) }()
	return readStart(fd)
}

func readStart(fd int) []byte {
	for size := 2 << 10; ; size *= 8 { // a user's groups can make a status long
		b := make([]byte, size)
		if n, _ := unix.Pread(fd, b, 0); n < size {
			return b[:max(n, 0)]
		}
	}
}

// fields is a file with lines such as "VmRSS: 12 kB".
type fields []byte

func (f fields) number(name string) (n int64) {
	_, rest, _ := bytes.Cut(f, []byte("\n"+name+":"))
	for _, c := range bytes.TrimLeft(rest, " \t") {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + int64(c-'0')
	}
	return n
}

// bytes returns the sum of some sizes.
func (f fields) bytes(names ...string) (sum int64) {
	for _, name := range names {
		sum += f.number(name) << 10
	}
	return sum
}

// memory returns Usage.Memory from a status.
func (f fields) memory() int64 { return f.bytes("RssAnon", "RssShmem", "VmSwap", "VmPTE") }

// statOf returns the parent of a process, and the processor time of it and of the children that it has reaped.
func statOf(pid int) (parent int, cpu time.Duration) {
	const tick = 10 * time.Millisecond
	b := readSmall(procPath(pid, "stat"))
	words := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:])) // the name can contain anything
	if len(words) < 15 {
		return 0, 0
	}
	parent, _ = strconv.Atoi(words[1])
	for _, word := range words[11:15] {
		n, _ := strconv.ParseInt(word, 10, 64)
		cpu += time.Duration(n) * tick
	}
	return parent, cpu
}

// numbersIn returns the entries of a folder that are numbers.
func numbersIn(folder string) (numbers []int) {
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

// deletedSuffix ends the path of a file without a name.
const deletedSuffix = " (deleted)"

// deletedFiles has the bytes on the disk of files without a name, by their inodes.
type deletedFiles map[uint64]int64

// addOpen adds the deleted files of the folders that a process has open.
func (d deletedFiles) addOpen(pid int, folders []string) {
	for _, fd := range numbersIn(procPath(pid, "fd")) {
		var st unix.Stat_t
		link := procPath(pid, "fd/"+strconv.Itoa(fd))
		path, err := os.Readlink(link)
		// The kernel cannot show a very long path.
		if (err != nil || strings.HasSuffix(path, deletedSuffix) && withinAny(path, folders)) && unix.Stat(link, &st) == nil && st.Nlink == 0 {
			d[st.Ino] = st.Blocks * 512
		}
	}
}

// addMapped adds the deleted files of the folders that a process has only mapped. Without privileges their size is
// unknown, so each one counts with at least the assumed size.
func (d deletedFiles) addMapped(pid int, folders []string, assumed int64) {
	maps, _ := os.ReadFile(procPath(pid, "maps"))
	for line := range strings.Lines(string(maps)) {
		// addresses, permissions, offset, device, inode, path
		before, path, _ := strings.Cut(line, " /")
		words := strings.Fields(before)
		if len(words) != 5 || !strings.HasSuffix(path, deletedSuffix+"\n") || !withinAny("/"+strings.ReplaceAll(path, `\012`, "\n"), folders) {
			continue
		}
		from, to, _ := strings.Cut(words[0], "-")
		start, _ := strconv.ParseInt(from, 16, 64)
		end, _ := strconv.ParseInt(to, 16, 64)
		inode, _ := strconv.ParseUint(words[4], 10, 64)
		if _, known := d[inode]; !known {
			d[inode] = max(end-start, assumed)
		}
	}
}

func (d deletedFiles) total() (sum int64) {
	for _, size := range d {
		sum += size
	}
	return sum
}
