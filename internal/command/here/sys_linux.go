package here

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/api"
)

const setLock, getLock = unix.F_OFD_SETLK, unix.F_OFD_GETLK

// identify describes the file to which a path leads.
func identify(path string) (*api.FileID, error) {
	var st unix.Statx_t
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &st)
	}
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM) { // an old kernel, or the filter of a container
		return identifyByInode(path)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	id := &api.FileID{Path: path, Inode: st.Ino}
	if st.Mask&unix.STATX_BTIME != 0 {
		id.Created = time.Unix(st.Btime.Sec, int64(st.Btime.Nsec)).UnixNano()
	}
	return id, nil
}

// umask returns the umask of this process, or nil if the system does not show it.
func umask() *uint32 {
	status, _ := os.ReadFile("/proc/self/status") // the system call would change it for all threads
	_, rest, _ := strings.Cut(string(status), "\nUmask:")
	var mask uint32
	if _, err := fmt.Sscanf(rest, "%o", &mask); err != nil {
		return nil
	}
	return &mask
}

// storageCacheTime is the time for which storageOf repeats its last answer. Reading the mounts
// takes longer than a short command.
const storageCacheTime = time.Second

var lastStorage struct {
	sync.Mutex
	device string
	class  storage
	at     time.Time
}

// storageOf returns the class of the file system of a path. If it cannot find out, it assumes the
// worst.
func storageOf(path string) storage {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return unsharedLocks
	}
	device := fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	last := &lastStorage
	last.Lock()
	defer last.Unlock()
	if last.device == device && time.Since(last.at) < storageCacheTime {
		return last.class
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return unsharedLocks
	}
	last.class = classifyDevice(string(mounts), device)
	last.device, last.at = device, time.Now()
	return last.class
}
