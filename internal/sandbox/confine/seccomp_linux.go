//go:build linux && (amd64 || arm64)

package confine

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/restrict"
)

// This file has the seccomp filter that Self installs in a child. The child can use only the system
// calls that the Go runtime and, in a program with cgo, the threads of the C library need. All
// others fail with EPERM. So it can use its memory and descriptors and create threads. It cannot
// open files, create sockets or processes, execute programs, or reach other processes.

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

// cloneNamespaces contains the flags of clone that create kernel namespaces.
const cloneNamespaces = unix.CLONE_NEWNS | unix.CLONE_NEWCGROUP | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC | unix.CLONE_NEWUSER | unix.CLONE_NEWPID | unix.CLONE_NEWNET

// allowRuntime permits what the Go runtime needs in the process pid, except new threads.
func (f *filter) allowRuntime(pid uint32) {
	f.answer(allow, allowedCalls...)
	// Without clone3, the C library creates threads with clone, whose flags the filter can
	// check.
	f.answer(fail(unix.ENOSYS), unix.SYS_CLONE3)
	f.answerIf(allow, unix.SYS_TGKILL, arg(0).is(pid)) // the runtime interrupts its own threads
	f.answerIf(allow, unix.SYS_KILL, arg(0).is(pid))   // the runtime ends its own process
	// F_SETOWN is missing, because it lets a descriptor send signals to any process.
	f.answerIf(allow, unix.SYS_FCNTL, arg(1).is(unix.F_GETFD, unix.F_SETFD, unix.F_GETFL, unix.F_SETFL))
	f.answerIf(allow, unix.SYS_PRCTL, arg(0).is(unix.PR_SET_VMA)) // the runtime names its memory areas
	// A child may ask whether its standard output or standard error has unread bytes (TIOCINQ, also
	// called FIONREAD).
	f.answerIf(allow, unix.SYS_IOCTL, arg(0).is(1, 2), arg(1).is(unix.TIOCINQ))
}

// childFilter returns the program that the kernel runs at each system call of a child.
func childFilter(pid uint32) filter {
	f := newFilter()
	f.allowRuntime(pid)
	f.answerIf(allow, unix.SYS_CLONE, arg(0).masked(unix.CLONE_THREAD|cloneNamespaces).is(unix.CLONE_THREAD)) // threads, but no processes
	return f.otherwise(fail(unix.EPERM))
}

// installFilter applies the filter to all current and future threads of this process. This
// cannot be undone. The process must have no_new_privs. The kernel itself applies the
// filter to all threads, so this also works in programs with cgo, where
// syscall.AllThreadsSyscall fails.
func installFilter() error {
	failedThread, err := restrict.Install(childFilter(uint32(os.Getpid())), unix.SECCOMP_FILTER_FLAG_TSYNC)
	if failedThread != 0 {
		return fmt.Errorf("seccomp: thread %d already has another filter", failedThread)
	}
	return err
}
