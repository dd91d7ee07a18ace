//go:build linux && (amd64 || arm64)

package sandbox

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/sandbox/procfs"
)

// family finds and ends the descendants of a guard or supervisor. As a subreaper, that process inherits all
// orphans among them, so none is left when it has no child.
//
// Its methods run on a thread that confine.EnterSupervision has confined. A recent kernel then refuses every signal
// to a stranger, which also makes the search fast.
type family struct{ head int }

func newFamily() (family, error) {
	return family{os.Getpid()}, os.NewSyscallError("subreaper", unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
}

// has reports whether a process or thread is a descendant.
func (f family) has(pid int) bool {
	if pid <= 1 || unix.Kill(pid, 0) != nil {
		return false
	}
	const searches = 8 // a stranger whose ancestor /proc hides looks the same each time
	for range searches {
		found, last := f.climb(pid)
		if found || last == pid || last == 1 {
			return found
		}
		// An ancestor has ended meanwhile, so its children have another parent now.
	}
	return false
}

// climb follows the parents of a process. It returns whether they lead to the head, and otherwise the last one.
func (f family) climb(pid int) (found bool, last int) {
	for range MaxProcesses {
		// This test also works for a child that /proc hides.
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

// reaches is like has, but a negative number stands for a process group. A group lies within one session, so one
// with a descendant has no strangers.
func (f family) reaches(pid int) bool {
	if pid >= 0 {
		return f.has(pid)
	}
	inGroup := func(member int) bool { group, _ := unix.Getpgid(member); return group == -pid }
	return -pid != unix.Getpgrp() && (f.has(-pid) || slices.ContainsFunc(f.members(), inGroup))
}

// members returns the descendants that /proc lists.
func (f family) members() (pids []int) {
	for _, pid := range procfs.Numbers("/proc") {
		if f.has(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// signal sends a signal to a process if it is a descendant, even if another process gets its ID meanwhile. It returns the
// group of the process, or 0.
func (f family) signal(pid int, s unix.Signal) (group int) {
	if pid <= 1 || unix.Kill(pid, 0) != nil {
		return 0
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return 0
	}
	defer func() { _ = unix.Close(fd) }()
	if group, err = unix.Getpgid(pid); err != nil || !f.has(pid) || unix.PidfdSendSignal(fd, s, nil, 0) != nil {
		return 0
	}
	return group
}

// terminate asks each descendant once to end.
func (f family) terminate() {
	for _, pid := range f.members() {
		f.signal(pid, unix.SIGTERM)
		f.signal(pid, unix.SIGCONT)
	}
}

// kill kills a descendant with its process group, in which no fork can overtake the signal.
func (f family) kill(pid int) {
	if group := f.signal(pid, unix.SIGKILL); group > 1 && group != unix.Getpgrp() {
		_ = unix.Kill(-group, unix.SIGKILL) // it may have ended
	}
}

// killUntil kills descendants until gone is closed.
func (f family) killUntil(gone <-chan struct{}) {
	const (
		newest       = 32 // a process that keeps moving to a new ID has one of the newest
		longestPause = time.Second
		hiddenAfter  = 12 // rounds
	)
	for round, pause := 0, time.Millisecond; ; round, pause = round+1, min(pause*3/2, longestPause) {
		for _, pid := range procfs.Numbers("/proc") {
			f.kill(pid)
		}
		for range newest {
			last := lastNumber("/proc/loadavg")
			for pid := last; pid > last-newest; pid-- {
				f.kill(pid)
			}
		}
		if round > 0 && round%hiddenAfter == 0 { // /proc can be mounted so that it hides some processes of the same user
			for pid := range lastNumber("/proc/sys/kernel/pid_max") {
				f.kill(pid)
			}
		}
		select {
		case <-gone:
			return
		case <-time.After(pause):
		}
	}
}

// lastNumber returns the number at the end of a file, or 0.
func lastNumber(path string) int {
	b := bytes.TrimSpace(procfs.Read(path))
	n, _ := strconv.Atoi(string(b[bytes.LastIndexByte(b, ' ')+1:]))
	return n
}
