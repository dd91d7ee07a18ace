package confine

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/threadstack"
)

const (
	maxFiles = 64 // maximum number of open descriptors in a child
	// processorBytes is the memory that a child gets for each processor, in addition to that of its
	// work: the stack of a thread, and what the runtime keeps for the thread and the processor.
	processorBytes = threadstack.Bytes + 768<<10
)

// ChildAttr returns attributes that give a child its own session and process group, and
// kill it when the thread that started it ends.
func ChildAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}

// Thread contains the resources of the thread that starts children. The thread opens
// them before it is confined.
type Thread struct {
	descriptors *os.File // the folder /proc/self/fd
}

// EnterThread confines the calling thread and all children that it starts. They cannot
// gain privileges, and can open only the files that are necessary to start the program.
// Children inherit this from the kernel before they run any code. The thread cannot be used
// for anything else afterwards.
//
// After an error, the confinement is incomplete, but the result is usable.
func EnterThread(program string) (*Thread, error) {
	t := &Thread{}
	t.descriptors, _ = os.Open("/proc/self/fd") // opened now, because the confined thread cannot open it later
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return t, fmt.Errorf("no_new_privs: %w", err)
	}
	return t, landlock(program)
}

// Close releases the resources. The thread stays confined.
func (t *Thread) Close() { _ = t.descriptors.Close() }

// LastInherited returns the highest descriptor that a child would inherit, or the parameter last if
// that is higher. Files that Go opens are closed in children, but descriptors that this process got
// from its parent are not.
func (t *Thread) LastInherited(last int) int {
	if _, err := t.descriptors.Seek(0, io.SeekStart); err != nil {
		return last
	}
	names, _ := t.descriptors.Readdirnames(-1)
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

// Self restricts this process further than EnterThread did. A child calls it once, before it runs
// foreign code. The parameter memory is its limit in bytes. The parent can raise the limit with
// SetDataLimit, up to the given ceiling. Self returns the measures that the system denied, as
// "name: reason". The others are in force.
//
// Go reserves much more address space than it uses. So memory is limited by RLIMIT_DATA,
// which counts only private writable pages. RLIMIT_NPROC is not useful, because it counts
// all processes of the user, including the node. Instead, the seccomp filter forbids new
// processes.
func Self(memory, ceiling int64) (denied []string) {
	data := DataLimit(memory, runtime.GOMAXPROCS(0))
	var inherited unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_DATA, &inherited) // after an error, the limit cannot rise
	dataCeiling := min(DataLimit(ceiling, runtime.NumCPU()), inherited.Max)
	for _, l := range []struct {
		name       string
		resource   int
		soft, hard uint64
	}{
		{name: "data", resource: unix.RLIMIT_DATA, soft: data, hard: max(data, dataCeiling)},
		{name: "core", resource: unix.RLIMIT_CORE, soft: 0, hard: 0},
		{name: "nofile", resource: unix.RLIMIT_NOFILE, soft: maxFiles, hard: maxFiles},
		{name: "fsize", resource: unix.RLIMIT_FSIZE, soft: 0, hard: 0},
	} {
		if err := unix.Setrlimit(l.resource, &unix.Rlimit{Cur: l.soft, Max: l.hard}); err != nil {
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

// DataLimit returns the RLIMIT_DATA for a child with the given memory and number of processors. The
// limit is not exact: where the child has reserved the addresses before, as Go does for its heap,
// the kernel refuses mappings only after the child has exceeded the limit.
func DataLimit(memory int64, processors int) uint64 {
	return uint64(memory) + uint64(processors)*processorBytes
}

// SetDataLimit changes the limit of a child that has called Self, but not beyond its ceiling. It
// needs no privileges. The child keeps the memory that it has mapped, even above the limit.
func SetDataLimit(p *os.Process, bytes uint64) error {
	var l unix.Rlimit
	if err := unix.Prlimit(p.Pid, unix.RLIMIT_DATA, nil, &l); err != nil {
		return err
	}
	l.Cur = min(bytes, l.Max)
	return unix.Prlimit(p.Pid, unix.RLIMIT_DATA, &l, nil)
}
