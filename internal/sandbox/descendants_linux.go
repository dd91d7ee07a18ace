//go:build linux && (amd64 || arm64) && !portable

package sandbox

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/procfs"
)

// descendants implements family with all descendants of this process, a guard or supervisor. As a
// subreaper, this process inherits all orphans among them, so none is left when it has no child.
//
// In the sandbox, its methods run on a thread that confine.EnterSupervision has confined. A recent
// kernel then refuses every signal to a process outside the family, which also makes the search
// fast.
type descendants struct{ head int } // head is the ID of this process

const (
	initPID  = 1  // the ancestor of all processes
	anyChild = -1 // for wait4
)

func newDescendants() (descendants, error) {
	err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	return descendants{head: os.Getpid()}, os.NewSyscallError("subreaper", err)
}

// isDescendant reports whether a process or thread is a descendant.
func (f descendants) isDescendant(pid int) bool {
	if !maySignal(pid) {
		return false
	}
	// A walk breaks off if an ancestor ends meanwhile. Its children then have another parent, so
	// the walk is repeated. An ancestor that /proc hides may break off every walk, hence the limit.
	const maxWalks = 8
	for range maxWalks {
		reachesHead, last := f.walkParents(pid)
		if reachesHead || last == pid || last == initPID { // no ancestor has vanished on the way
			return reachesHead
		}
	}
	return false
}

// maySignal reports whether a process other than init exists and this thread can signal it.
func maySignal(pid int) bool {
	return pid > initPID && unix.Kill(pid, 0) == nil // signal 0 only tests the permission
}

// walkParents follows the parents of a process. It returns whether they lead to the head of the
// family, and the last process that it has examined.
func (f descendants) walkParents(pid int) (reachesHead bool, last int) {
	for range MaxProcesses {
		// Waitid succeeds only for a child of this process, even one that /proc hides. WNOWAIT
		// leaves the child unreaped.
		if unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT|unix.WALL, nil) == nil {
			return true, pid
		}
		parent, _ := procfs.Stat(pid)
		if parent == f.head || parent == 0 { // 0: /proc does not show the process
			return parent == f.head, pid
		}
		pid = parent
		if pid == initPID {
			break
		}
	}
	return false, pid
}

// containsTarget reports whether the target of a call such as kill belongs to the family. A
// negative number stands for a process group. A group lies within one session, so a group with a
// descendant has only descendants, unless it is the group of this process.
func (f descendants) containsTarget(pid int) bool {
	if pid >= 0 {
		return f.isDescendant(pid)
	}
	group := -pid
	if group == unix.Getpgrp() {
		return false
	}
	inGroup := func(process int) bool {
		id, _ := unix.Getpgid(process)
		return id == group
	}
	// A group has the ID of its leader, which may have ended.
	return f.isDescendant(group) || slices.ContainsFunc(f.processes(), inGroup)
}

// processes returns the descendants that /proc lists.
func (f descendants) processes() (pids []int) {
	for _, pid := range procfs.Numbers("/proc") {
		if f.isDescendant(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// signal sends a signal to a process if it is a descendant. From Linux 5.3, that holds even if
// another process gets its ID meanwhile. It returns the group of the process, or 0 if it has sent
// nothing.
func (f descendants) signal(pid int, s unix.Signal) (group int) {
	if !maySignal(pid) {
		return 0
	}
	send := func() error { return unix.Kill(pid, s) }
	if fd, err := unix.PidfdOpen(pid, 0); err == nil {
		defer func() { _ = unix.Close(fd) }()
		send = func() error { return unix.PidfdSendSignal(fd, s, nil, 0) }
	}
	group, err := unix.Getpgid(pid)
	if err != nil || !f.isDescendant(pid) || send() != nil {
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

// kill kills a descendant and its process group. A signal to a group also reaches the children that
// its members are forking at that moment.
func (f descendants) kill(pid int) {
	if group := f.signal(pid, unix.SIGKILL); group > initPID && group != unix.Getpgrp() {
		_ = unix.Kill(-group, unix.SIGKILL) // it may have ended
	}
}

// killAll implements family. Besides the processes that /proc lists, it tries the newest IDs, and
// now and then all IDs.
func (f descendants) killAll(round int) {
	const (
		newest            = 32 // the number of IDs in one sweep, and the number of sweeps
		roundsPerFullScan = 12
	)
	for _, pid := range procfs.Numbers("/proc") {
		f.kill(pid)
	}
	// A process that keeps forking and exiting escapes that list, but has one of the newest IDs.
	for range newest {
		last := lastNumber("/proc/loadavg") // the ID of the newest process
		for pid := last; pid > last-newest; pid-- {
			f.kill(pid)
		}
	}
	// /proc can be mounted so that it hides some processes of the same user.
	if round > 0 && round%roundsPerFullScan == 0 {
		for pid := range lastNumber("/proc/sys/kernel/pid_max") {
			f.kill(pid)
		}
	}
}

// await implements family.
func (descendants) await(child int, count usageRecorder) syscall.WaitStatus {
	for {
		pid, status, err := reap(anyChild, unix.WALL, count)
		if pid == child || err != nil {
			return status
		}
	}
}

// isEmpty implements family.
func (descendants) isEmpty(count usageRecorder) bool {
	for {
		pid, _, err := reap(anyChild, unix.WALL|unix.WNOHANG, count)
		if pid <= 0 {
			return err != nil // ECHILD: no child is left
		}
	}
}

// awaitEmpty implements family. No child has the ID 0, so await returns only when none is left.
func (f descendants) awaitEmpty(count usageRecorder) { f.await(0, count) }

// sample implements family.
func (f descendants) sample(folders []string, exactAbove int64) sample {
	pids := f.processes()
	deleted := deletedFiles{}
	held := make([]int64, len(pids)) // the memory of each process
	total := sample{processes: len(pids)}
	for i, pid := range pids {
		_, cpu := procfs.Stat(pid)
		held[i] = procfs.StatusOf(pid).Held
		total.cpu += cpu
		total.memory += held[i]
		deleted.addOpen(pid, folders)
	}
	// The sum counts the pages that processes share several times. The exact figure costs much
	// more.
	if len(pids) > 1 && total.memory > exactAbove {
		for i, pid := range pids {
			if share, ok := procfs.ShareOf(pid); ok {
				total.memory += share - held[i]
			} else if procfs.StatusOf(pid).Held == 0 {
				total.memory -= held[i] // it has ended, and the others have its share
			}
		}
	}
	total.hiddenBytes = deleted.total()
	total.binding = firstBinding(pids)
	return total
}

// firstBinding returns the binding of the first process whose main thread can use fewer CPUs than
// this process.
func firstBinding(pids []int) Binding {
	var all, allowed unix.CPUSet
	_ = unix.SchedGetaffinity(0, &all) // after an error, no process has fewer
	for _, pid := range pids {
		if unix.SchedGetaffinity(pid, &allowed) != nil || allowed.Count() == 0 || allowed.Count() >= all.Count() {
			continue
		}
		b := Binding{CPUs: allowed.Count()}
		for !allowed.IsSet(b.First) {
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
