package folder

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// refuseLocks makes flock fail in the calling goroutine. Its thread ends with it.
func refuseLocks(errno unix.Errno) error {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: unix.SYS_FLOCK},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, failure := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))); failure != 0 {
		return failure
	}
	return nil
}

func TestFileSystemWithoutLocksIsNamed(t *testing.T) {
	for name, errno := range map[string]unix.Errno{"Lustre": unix.ENOSYS, "NFS": unix.ENOLCK, "FUSE": unix.EOPNOTSUPP} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := refuseLocks(errno); err != nil {
				t.Skipf("the kernel refuses the filter that imitates the file system: %v", err)
			}
			_, err := lockDir(dir)
			if err == nil || errors.Is(err, ErrDataInUse) || !strings.Contains(err.Error(), "its file system has no locks") {
				t.Errorf("lockDir: %v", err)
			}
			if Locked(dir) {
				t.Error("the folder counts as locked")
			}
		})
	}
}
