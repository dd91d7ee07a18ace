package worker

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"farm/internal/threadstack"
)

const (
	maxFiles = 64 // maximum number of open descriptors in a child
	// processorBytes is the memory that a child gets for each processor, in addition to that of its
	// cells: the stack of a thread, and what the runtime keeps for the thread and the processor.
	processorBytes = threadstack.Bytes + 768<<10
)

// selfCommand returns the command that starts a child. It refers to the file that this
// process executes, even if a new version has replaced it under the same name.
func selfCommand() ([]string, error) {
	const self = "/proc/self/exe"
	if _, err := os.Stat(self); err == nil {
		return []string{self, childTitle}, nil
	}
	exe, err := os.Executable()
	return []string{exe, childTitle}, err
}

// childAttr returns attributes that give a child its own session and process group, and
// kill it when the thread that started it ends.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}

// launchThread contains the resources of the thread that starts children. The thread opens
// them before it is confined.
type launchThread struct{ descriptors *os.File }

// confineThread confines the calling thread and all children that it starts. They cannot
// gain privileges, and can open only the files that are necessary to start the program.
// Children inherit this from the kernel before they run any code. The thread cannot be used
// for anything else afterwards.
//
// After an error, the confinement is incomplete, but the result is usable.
func confineThread(program string) (*launchThread, error) {
	s := &launchThread{}
	s.descriptors, _ = os.Open("/proc/self/fd") // opened now, because the confined thread cannot open it later
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return s, fmt.Errorf("no_new_privs: %w", err)
	}
	return s, landlock(program)
}

func (s *launchThread) close() { _ = s.descriptors.Close() }

// lastInherited returns the highest descriptor that a child would inherit, at least
// responseFD. Files that Go opens are closed in children, but descriptors that this process
// got from its parent are not.
func (s *launchThread) lastInherited() int {
	last := responseFD
	if _, err := s.descriptors.Seek(0, io.SeekStart); err != nil {
		return last
	}
	names, _ := s.descriptors.Readdirnames(-1)
	for _, name := range names {
		fd, err := strconv.Atoi(name)
		if err != nil || fd <= last {
			continue
		}
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
			last = fd
		}
	}
	return last
}

// confine restricts this process further than confineThread did. It is called once, before
// the child reads a request. It returns the measures that the system denied, as "name:
// reason". The others are in force.
//
// Go reserves much more address space than it uses. So memory is limited by RLIMIT_DATA,
// which counts only private writable pages. RLIMIT_NPROC is not useful, because it counts
// all processes of the user, including the node. Instead, the seccomp filter forbids new
// processes.
func confine(memory int64, stack int) (denied []string) {
	limitRuntime(memory, stack)
	unix.CloseOnExec(requestFD)
	unix.CloseOnExec(responseFD)
	for _, l := range []struct {
		name  string
		which int
		max   uint64
	}{
		{"data", unix.RLIMIT_DATA, uint64(memory) + uint64(runtime.GOMAXPROCS(0))*processorBytes},
		{"core", unix.RLIMIT_CORE, 0},
		{"nofile", unix.RLIMIT_NOFILE, maxFiles},
		{"fsize", unix.RLIMIT_FSIZE, 0},
	} {
		if err := unix.Setrlimit(l.which, &unix.Rlimit{Cur: l.max, Max: l.max}); err != nil {
			denied = append(denied, fmt.Sprintf("rlimit %s: %v", l.name, err))
		}
	}
	if on, err := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0); err != nil || on != 1 {
		denied = append(denied, "no_new_privs: not set")
	}
	if !landlocked() {
		denied = append(denied, "landlock: files can be opened")
	}
	if err := installFilter(); err != nil {
		denied = append(denied, err.Error())
	}
	return denied
}

// readNow reads from a non-blocking descriptor. Like the functions below, it hides the
// system call from the Go runtime. Otherwise a call after a short idle time wakes the
// runtime's monitor thread, which then checks for blocked calls every 20 to 70 µs for some
// milliseconds. In a worker with one namespace, this used a third of the processor time.
func readNow(fd int, b []byte) (int, syscall.Errno) { return rawCall(unix.SYS_READ, fd, b) }

// writeNow writes to a non-blocking descriptor.
func writeNow(fd int, b []byte) (int, syscall.Errno) { return rawCall(unix.SYS_WRITE, fd, b) }

func rawCall(call uintptr, fd int, b []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// readStart reads the beginning of a file in /proc.
func readStart(fd int, b []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall6(unix.SYS_PREAD64, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0
}

// allEmpty reports whether none of the descriptors has data or has ended.
func allEmpty(fds []unix.PollFd) bool {
	var at unix.Timespec
	n, _, errno := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(unsafe.SliceData(fds))), uintptr(len(fds)), uintptr(unsafe.Pointer(&at)), 0, 0, 0)
	return n == 0 && errno == 0
}

// endsWithin reports whether a child of this process ends within the timeout. It does not
// reap the child.
func endsWithin(pid int, within time.Duration) bool {
	for deadline := time.Now().Add(within); ; time.Sleep(time.Millisecond) {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, pid, &info, unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, nil)
		if err == nil && info.Signo != 0 {
			return true
		}
		if err != nil && err != unix.EINTR || time.Now().After(deadline) {
			return false
		}
	}
}
