//go:build linux && (amd64 || arm64)

package confine

import (
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A child can use only the system calls that the Go runtime and, in a program with cgo, the
// threads of the C library need. All others fail with EPERM. So a child can use its memory
// and descriptors and create threads. It cannot open files, create sockets or processes,
// execute programs, or reach other processes.

// allowedCalls are permitted with any arguments. The most frequent ones come first, because
// the filter checks them in this order.
var allowedCalls = append([]uint32{
	unix.SYS_FUTEX, unix.SYS_READ, unix.SYS_WRITE, unix.SYS_EPOLL_PWAIT, unix.SYS_NANOSLEEP, unix.SYS_MADVISE,
	unix.SYS_CLOCK_GETTIME, unix.SYS_CLOCK_NANOSLEEP, unix.SYS_GETTIMEOFDAY, unix.SYS_SCHED_YIELD,
	unix.SYS_RT_SIGPROCMASK, unix.SYS_RT_SIGRETURN, unix.SYS_RT_SIGACTION, unix.SYS_SIGALTSTACK, unix.SYS_RESTART_SYSCALL,
	unix.SYS_MMAP, unix.SYS_MUNMAP, unix.SYS_MPROTECT, unix.SYS_MREMAP, unix.SYS_MINCORE, unix.SYS_BRK,
	unix.SYS_GETPID, unix.SYS_GETTID, unix.SYS_GETRANDOM, unix.SYS_SCHED_GETAFFINITY, unix.SYS_RSEQ, unix.SYS_SET_ROBUST_LIST, unix.SYS_SET_TID_ADDRESS,
	unix.SYS_EPOLL_CREATE1, unix.SYS_EPOLL_CTL, unix.SYS_EPOLL_PWAIT2, unix.SYS_EVENTFD2, unix.SYS_CLOSE, unix.SYS_FSTAT, unix.SYS_WRITEV,
	unix.SYS_EXIT, unix.SYS_EXIT_GROUP,
}, archCalls...)

// callCheck permits a system call only if one of its arguments has one of the values after
// it was combined with the mask. Only the lower 32 bits of the argument count.
type callCheck struct {
	call   uint32
	arg    uint32 // index of the argument
	mask   uint32
	values []uint32
}

const (
	anyBit = ^uint32(0)
	// cloneNamespaces contains the flags of clone that create kernel namespaces.
	cloneNamespaces = unix.CLONE_NEWNS | unix.CLONE_NEWCGROUP | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC | unix.CLONE_NEWUSER | unix.CLONE_NEWPID | unix.CLONE_NEWNET
)

func callChecks(pid uint32) []callCheck {
	return []callCheck{
		{unix.SYS_CLONE, 0, unix.CLONE_THREAD | cloneNamespaces, []uint32{unix.CLONE_THREAD}}, // permits threads, but no processes
		{unix.SYS_TGKILL, 0, anyBit, []uint32{pid}},                                           // the runtime interrupts its own threads
		{unix.SYS_KILL, 0, anyBit, []uint32{pid}},                                             // the runtime ends its own process
		// F_SETOWN is missing, because it lets a descriptor send signals to any process.
		{unix.SYS_FCNTL, 1, anyBit, []uint32{unix.F_GETFD, unix.F_SETFD, unix.F_GETFL, unix.F_SETFL}},
		{unix.SYS_PRCTL, 0, anyBit, []uint32{unix.PR_SET_VMA}}, // the runtime names its memory areas
	}
}

// Offsets in struct seccomp_data, which describes a system call to the filter.
const (
	dataCall = 0
	dataArch = 4
	dataArgs = 16 // 64 bits each; on amd64 and arm64 the lower half comes first
	retErrno = unix.SECCOMP_RET_ERRNO
)

func loadWord(offset uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
}

func returnAction(action uint32) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action}
}

// skipUnless skips n instructions unless the loaded value is k.
func skipUnless(k uint32, n uint8) unix.SockFilter {
	return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: n, K: k}
}

// filterProgram returns the program that the kernel runs at each system call of a child.
func filterProgram(pid uint32) []unix.SockFilter {
	prog := []unix.SockFilter{
		loadWord(dataArch), {Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jt: 1, K: auditArch},
		returnAction(unix.SECCOMP_RET_KILL_PROCESS), // other architectures have other numbers for the calls
		loadWord(dataCall),
	}
	for _, c := range allowedCalls {
		prog = append(prog, skipUnless(c, 1), returnAction(unix.SECCOMP_RET_ALLOW))
	}
	// Without clone3, the C library creates threads with clone, whose flags the filter can
	// check.
	prog = append(prog, skipUnless(unix.SYS_CLONE3, 1), returnAction(retErrno|uint32(unix.ENOSYS)))
	for _, c := range callChecks(pid) {
		check := []unix.SockFilter{loadWord(dataArgs + 8*c.arg), {Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: c.mask}}
		for _, v := range c.values {
			check = append(check, skipUnless(v, 1), returnAction(unix.SECCOMP_RET_ALLOW))
		}
		check = append(check, returnAction(retErrno|uint32(unix.EPERM)))
		prog = append(prog, skipUnless(c.call, uint8(len(check))))
		prog = append(prog, check...)
	}
	return append(prog, returnAction(retErrno|uint32(unix.EPERM)))
}

// installFilter applies the filter to all current and future threads of this process. This
// cannot be undone. The process must have no_new_privs. The kernel itself applies the
// filter to all threads, so this also works in programs with cgo, where
// syscall.AllThreadsSyscall fails.
func installFilter() error {
	prog := filterProgram(uint32(os.Getpid()))
	p := unix.SockFprog{Len: uint16(len(prog)), Filter: &prog[0]}
	other, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&p)))
	runtime.KeepAlive(prog)
	switch {
	case errno != 0:
		return fmt.Errorf("seccomp: %w", errno)
	case other != 0:
		return fmt.Errorf("seccomp: thread %d already has another filter", other)
	}
	return nil
}
