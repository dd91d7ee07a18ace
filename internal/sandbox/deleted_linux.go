//go:build linux && (amd64 || arm64) && !portable

package sandbox

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/procfs"
)

// A deleted file takes disk space as long as a process has it open or mapped, but no walk of a
// folder finds it. This file measures such files through /proc.

// deletedSuffix ends the path of a file without a name.
const deletedSuffix = " (deleted)"

// deletedFiles has the bytes on the disk of files without a name, by their inodes.
type deletedFiles map[uint64]int64

// addOpen adds the deleted files of the folders that a process has open.
func (d deletedFiles) addOpen(pid int, folders []string) {
	for _, fd := range procfs.Numbers(procfs.Path(pid, "fd")) {
		var st unix.Stat_t
		link := procfs.Path(pid, "fd/"+strconv.Itoa(fd))
		path, err := os.Readlink(link)
		// Readlink fails for a very long path. Such a file counts too, because it may lie in the
		// folders.
		mayCount := err != nil || (strings.HasSuffix(path, deletedSuffix) && withinAny(path, folders))
		if mayCount && unix.Stat(link, &st) == nil && st.Nlink == 0 { // no name links to the file
			d[st.Ino] = st.Blocks * 512 // stat counts blocks of 512 bytes
		}
	}
}

// addMapped adds the deleted files of the folders that a process has only mapped. Without
// privileges their size is unknown, so each one counts with at least the assumed size.
func (d deletedFiles) addMapped(pid int, folders []string, assumed int64) {
	maps, _ := os.ReadFile(procfs.Path(pid, "maps"))
	for line := range strings.Lines(string(maps)) {
		// A line has addresses, permissions, offset, device, inode and path. The path has \012 for
		// a newline.
		const addressesField, inodeField, fieldsBeforePath = 0, 4, 5
		before, path, _ := strings.Cut(line, " /")
		fields := strings.Fields(before)
		isDeleted := len(fields) == fieldsBeforePath && strings.HasSuffix(path, deletedSuffix+"\n")
		if !isDeleted || !withinAny("/"+strings.ReplaceAll(path, `\012`, "\n"), folders) {
			continue
		}
		from, to, _ := strings.Cut(fields[addressesField], "-")
		start, _ := strconv.ParseInt(from, 16, 64)
		end, _ := strconv.ParseInt(to, 16, 64)
		inode, _ := strconv.ParseUint(fields[inodeField], 10, 64)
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
