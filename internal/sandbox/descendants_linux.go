//go:build linux && (amd64 || arm64) && !portable

package sandbox

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/procfs"
)

// descendants is the family of all descendants of a guard or supervisor. As a subreaper, that
// process inherits all orphans among them, so none is left when it has no child.
//
// In the sandbox, its methods run on a thread that confine.EnterSupervision has confined. A recent
// kernel then refuses every signal to a process outside the family (a stranger), which also makes
// the search fast.
type descendants struct{ head int } // head is the ID of the guard or supervisor

func newDescendants() (descendants, error) {
	return descendants{os.Getpid()}, os.NewSyscallError("subreaper", unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
}

// has reports whether a process or thread is a descendant.
func (f descendants) has(pid int) bool {
	if pid <= 1 || unix.Kill(pid, 0) != nil { // signal 0 only tests the permission
		return false
	}
	const searches = 8 // a stranger whose ancestor /proc hides looks the same each time
	for range searches {
		found, last := f.climb(pid)
		if found || last == pid || last == 1 { // no ancestor has vanished on the way
			return found
		}
		// An ancestor has ended meanwhile, so its children have another parent now.
	}
	return false
}

// climb follows the parents of a process. It returns whether they lead to the head of the family,
// and the last process that it has examined.
func (f descendants) climb(pid int) (found bool, last int) {
	for range MaxProcesses {
		// Waitid succeeds only for a child of this process, even one that /proc hides. WNOWAIT
		// leaves the child unreaped.
		if unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT|unix.WALL, nil) == nil {
			return true, pid
		}
		parent, _ := procfs.Stat(pid)
		if parent == f.head || parent == 0 {
			return parent == f.head, pid
		}
		pid = parent
		if pid == 1 {
			break
		}
	}
	return false, pid
}

// reaches is like has, but a negative number stands for a process group. A group lies within one
// session, so one with a descendant has no strangers.
func (f descendants) reaches(pid int) bool {
	if pid >= 0 {
		return f.has(pid)
	}
	inGroup := func(process int) bool { group, _ := unix.Getpgid(process); return group == -pid }
	return -pid != unix.Getpgrp() && (f.has(-pid) || slices.ContainsFunc(f.processes(), inGroup))
}

// processes returns the descendants that /proc lists.
func (f descendants) processes() (pids []int) {
	for _, pid := range procfs.Numbers("/proc") {
		if f.has(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// signal sends a signal to a process if it is a descendant. From Linux 5.3, that holds even if
// another process gets its ID meanwhile. It returns the group of the process, or 0.
func (f descendants) signal(pid int, s unix.Signal) int {
	if pid <= 1 || unix.Kill(pid, 0) != nil {
		return 0
	}
	send := func() error { return unix.Kill(pid, s) }
	if fd, err := unix.PidfdOpen(pid, 0); err == nil {
		defer func() { _ = unix.Close(fd) }()
		send = func() error { return unix.PidfdSendSignal(fd, s, nil, 0) }
	}
	group, err := unix.Getpgid(pid)
	if err != nil || !f.has(pid) || send() != nil {
		return 0
	}
	return group
}

// terminate implements family.
func (f descendants) terminate() {
	for _, pid := range f.processes() {
		f.signal(pid, unix.SIGTERM)
		f.signal(pid, unix.SIGCONT) // a stopped process cannot handle SIGTERM
	}
}

// warn implements family.
func (f descendants) warn(s syscall.Signal, to Audience) (found bool) {
	for _, pid := range f.processes() {
		if to.includes(pid, s) {
			f.signal(pid, s)
			found = true
		}
	}
	return found
}

// includes reports whether a process gets a warning.
func (a Audience) includes(pid int, s syscall.Signal) bool {
	if a == AllButSrun {
		return string(procfs.Read(procfs.Path(pid, "comm"))) != "srun\n"
	}
	return Signals(procfs.StatusOf(pid).Caught).expects(s)
}

// kill kills a descendant with its process group, in which no fork can overtake the signal.
func (f descendants) kill(pid int) {
	if group := f.signal(pid, unix.SIGKILL); group > 1 && group != unix.Getpgrp() {
		_ = unix.Kill(-group, unix.SIGKILL) // it may have ended
	}
}

// killAll implements family. Besides the processes that /proc lists, it tries the newest IDs, and
// now and then all IDs.
func (f descendants) killAll(round int) {
	const (
		newest      = 32 // a process that keeps moving to a new ID has one of the newest
		hiddenAfter = 12 // rounds
	)
	for _, pid := range procfs.Numbers("/proc") {
		f.kill(pid)
	}
	for range newest {
		last := lastNumber("/proc/loadavg") // the ID of the newest process
		for pid := last; pid > last-newest; pid-- {
			f.kill(pid)
		}
	}
	if round > 0 && round%hiddenAfter == 0 { // /proc can be mounted so that it hides some processes of the same user
		for pid := range lastNumber("/proc/sys/kernel/pid_max") {
			f.kill(pid)
		}
	}
}

// await implements family.
func (descendants) await(child int, count counter) syscall.WaitStatus {
	for {
		pid, status, err := reap(-1, unix.WALL, count)
		if pid == child || err != nil {
			return status
		}
	}
}

// empty implements family.
func (descendants) empty(count counter) bool {
	for {
		pid, _, err := reap(-1, unix.WALL|unix.WNOHANG, count)
		if pid <= 0 {
			return err != nil // ECHILD: no child is left
		}
	}
}

// awaitEmpty implements family.
// No child has the ID 0, so await returns only when none is left.
func (f descendants) awaitEmpty(count counter) { f.await(0, count) }

// sample implements family.
func (f descendants) sample(folders []string, exactAbove int64) sample {
	processes, deleted := f.processes(), deletedFiles{}
	cpu, memory := time.Duration(0), int64(0)
	each := make([]int64, len(processes))
	for i, pid := range processes {
		_, used := procfs.Stat(pid)
		each[i] = procfs.StatusOf(pid).Held
		cpu, memory = cpu+used, memory+each[i]
		deleted.addOpen(pid, folders)
	}
	// The sum counts the pages that processes share several times. The exact figure costs much
	// more.
	if len(processes) > 1 && memory > exactAbove {
		for i, pid := range processes {
			if share, ok := procfs.ShareOf(pid); ok {
				memory += share - each[i]
			} else if procfs.StatusOf(pid).Held == 0 {
				memory -= each[i] // it has ended, and the others have its share
			}
		}
	}
	return sample{cpu: cpu, memory: memory, hiddenBytes: deleted.total(), processes: len(processes), binding: firstBinding(processes)}
}

// firstBinding returns the binding of the first process whose main thread can use fewer CPUs than
// this process.
func firstBinding(pids []int) Binding {
	var all, own unix.CPUSet
	_ = unix.SchedGetaffinity(0, &all) // after an error, no process has fewer
	for _, pid := range pids {
		if unix.SchedGetaffinity(pid, &own) != nil || own.Count() == 0 || own.Count() >= all.Count() {
			continue
		}
		b := Binding{CPUs: own.Count()}
		for !own.IsSet(b.First) {
			b.First++
		}
		return b
	}
	return Binding{}
}

// lastNumber returns the number at the end of a file, or 0.
func lastNumber(path string) int {
	b := bytes.TrimSpace(procfs.Read(path))
	n, _ := strconv.Atoi(string(b[bytes.LastIndexByte(b, ' ')+1:]))
	return n
}
