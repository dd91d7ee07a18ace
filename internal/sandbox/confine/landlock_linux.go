package confine

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/restrict"
)

// Rights that each version of Landlock added. Children lose all of them.
const (
	landlockFS1 = unix.LANDLOCK_ACCESS_FS_EXECUTE | unix.LANDLOCK_ACCESS_FS_WRITE_FILE | unix.LANDLOCK_ACCESS_FS_READ_FILE |
		unix.LANDLOCK_ACCESS_FS_READ_DIR | unix.LANDLOCK_ACCESS_FS_REMOVE_DIR | unix.LANDLOCK_ACCESS_FS_REMOVE_FILE |
		unix.LANDLOCK_ACCESS_FS_MAKE_CHAR | unix.LANDLOCK_ACCESS_FS_MAKE_DIR | unix.LANDLOCK_ACCESS_FS_MAKE_REG |
		unix.LANDLOCK_ACCESS_FS_MAKE_SOCK | unix.LANDLOCK_ACCESS_FS_MAKE_FIFO | unix.LANDLOCK_ACCESS_FS_MAKE_BLOCK |
		unix.LANDLOCK_ACCESS_FS_MAKE_SYM
	landlockFS2  = unix.LANDLOCK_ACCESS_FS_REFER
	landlockFS3  = unix.LANDLOCK_ACCESS_FS_TRUNCATE
	landlockNet4 = unix.LANDLOCK_ACCESS_NET_BIND_TCP | unix.LANDLOCK_ACCESS_NET_CONNECT_TCP
	landlockFS5  = unix.LANDLOCK_ACCESS_FS_IOCTL_DEV
)

// startFiles contains the files, other than the program, that a child opens when it starts,
// with the necessary rights.
var startFiles = map[string]uint64{
	// The Go runtime opens these.
	"/sys/kernel/mm/transparent_hugepage/hpage_pmd_size": unix.LANDLOCK_ACCESS_FS_READ_FILE,
	os.DevNull: unix.LANDLOCK_ACCESS_FS_READ_FILE | unix.LANDLOCK_ACCESS_FS_WRITE_FILE,
	// The dynamic linker opens this in a program with cgo.
	"/etc/ld.so.cache": unix.LANDLOCK_ACCESS_FS_READ_FILE,
}

// landlock removes access to TCP and to all files except those of the program. This applies
// to the calling thread and to all threads and processes that it starts from now on. The
// thread must have no_new_privs.
//
// Landlock could also restrict signals. This function does not, because the thread belongs
// to the worker, whose runtime sends signals between all its threads.
func landlock(program string) error {
	version, err := landlockVersion()
	if err != nil {
		return err
	}
	rules, err := restrict.NewRuleset(allRights(version))
	if err != nil {
		return err
	}
	defer rules.Close()
	if err := allowStart(rules, program); err != nil {
		return err
	}
	return rules.Enter()
}

func landlockVersion() (int, error) {
	version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if errno != 0 {
		return 0, fmt.Errorf("landlock: %w", errno)
	}
	return int(version), nil
}

// allRights returns the rights for files and TCP that a version of Landlock knows.
func allRights(version int) restrict.Rights {
	rights := restrict.Rights{Files: landlockFS1}
	if version >= 2 {
		rights.Files |= landlockFS2
	}
	if version >= 3 {
		rights.Files |= landlockFS3
	}
	if version >= 4 {
		rights.Network = landlockNet4
	}
	if version >= 5 {
		rights.Files |= landlockFS5
	}
	return rights
}

// allowStart permits the files that are necessary to start the program: the program itself,
// startFiles, and the libraries of this process, which is the same build. It permits the
// whole folders of the libraries, so that children still start after an update of a
// library.
func allowStart(rules *restrict.Ruleset, program string) error {
	mapped, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("landlock: %w", err)
	}
	self, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return fmt.Errorf("landlock: %w", err)
	}
	const startRights = unix.LANDLOCK_ACCESS_FS_READ_FILE | unix.LANDLOCK_ACCESS_FS_EXECUTE
	allowed := maps.Clone(startFiles)
	for _, folder := range libraryFolders(string(mapped), self) {
		allowed[folder] = startRights
	}
	allowed[program] = startRights
	for path, access := range allowed {
		if err := rules.Allow(path, access); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("landlock: %s: %w", path, err)
		}
	}
	return nil
}

// libraryFolders returns the folders of the files with code in /proc/self/maps, except that of the
// program itself.
func libraryFolders(mapped, self string) (folders []string) {
	const newline = `\012` // the only character that the file escapes
	self = strings.ReplaceAll(self, "\n", newline)
	for line := range strings.SplitSeq(mapped, "\n") {
		// A line has addresses, permissions, offset, device, inode and path.
		const permissionsField, fieldsBeforePath = 1, 5
		before, path, isFile := strings.Cut(line, " /")
		fields := strings.Fields(before)
		hasCode := isFile && len(fields) == fieldsBeforePath && strings.Contains(fields[permissionsField], "x")
		if hasCode && "/"+path != self && !strings.HasSuffix(path, " (deleted)") {
			folders = append(folders, filepath.Dir("/"+strings.ReplaceAll(path, newline, "\n")))
		}
	}
	return folders
}

// landlocked reports whether Landlock is in force. Then this process cannot list the root
// folder, which is otherwise always permitted.
func landlocked() bool {
	fd, err := unix.Open("/", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err == nil {
		_ = unix.Close(fd)
	}
	return errors.Is(err, unix.EACCES)
}
