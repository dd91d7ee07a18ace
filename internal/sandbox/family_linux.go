//go:build linux && (amd64 || arm64)

package sandbox

import (
	"bytes"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// family finds and ends the descendants of a guard or supervisor. As a subreaper, that process inherits all
// orphans among them, so none is left when it has no child.
//
// Its methods must run on a thread that confine.EnterSupervision has confined. The kernel then refuses every signal
// to a stranger, also if one has got the ID of a descendant that has just ended.
type family struct{ head, parent int }

func newFamily() (family, error) {
	return family{os.Getpid(), os.Getppid()}, os.NewSyscallError("subreaper", unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
}

// descends reports whether a process or thread descends from ancestor. shown is false if /proc does not tell.
func descends(pid, ancestor int) (yes, shown bool) {
	for range MaxProcesses {
		if pid, _, shown = statOf(pid); !shown || pid == ancestor || pid == 0 {
			break
		}
	}
	return pid == ancestor, shown
}

// has reports whether a process or thread is a descendant.
func (f family) has(pid int) bool {
	if pid <= 1 || unix.Kill(pid, 0) != nil || unix.Tgkill(f.head, pid, 0) == nil || unix.Tgkill(f.parent, pid, 0) == nil {
		return false
	}
	yes, shown := descends(pid, f.head)
	return yes || !shown
}

// members returns the descendants that /proc lists.
func (f family) members() (pids []int) {
	for _, pid := range numbersIn("/proc") {
		if f.has(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// terminate asks each descendant once to end.
func (f family) terminate() {
	for _, pid := range f.members() {
		_ = unix.Kill(pid, unix.SIGTERM) // it may have ended
		_ = unix.Kill(pid, unix.SIGCONT)
	}
}

// kill kills a descendant with its process group, in which no fork can overtake the signal.
func (f family) kill(pid int) {
	if !f.has(pid) {
		return
	}
	group, err := unix.Getpgid(pid)
	_ = unix.Kill(pid, unix.SIGKILL) // it may have ended
	if err == nil && group > 1 && group != unix.Getpgrp() {
		_ = unix.Kill(-group, unix.SIGKILL)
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
		for _, pid := range numbersIn("/proc") {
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
	b := bytes.TrimSpace(readSmall(path))
	n, _ := strconv.Atoi(string(b[bytes.LastIndexByte(b, ' ')+1:]))
	return n
}
