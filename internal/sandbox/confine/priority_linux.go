package confine

import (
	"errors"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	childNice = 5    // lowers the priority of children, because the node must keep its deadlines
	oomScore  = 1000 // makes the kernel kill children first if memory is short
	// autogroupPause is the time between two attempts to change an autogroup, the kernel's
	// scheduling group for a session. Without privileges, the kernel permits one change in 100 ms
	// on the whole machine.
	autogroupPause = 20 * time.Millisecond
)

// autogroupMu lets one child at a time wait for the kernel's permission.
var autogroupMu sync.Mutex

// LowerPriority gives a child less processor time, and makes it the first process to be
// killed if memory is short. This protects other processes. Errors are ignored, because
// some systems lack these settings and confinement does not depend on them.
func LowerPriority(p *os.Process) {
	ownNice := 0
	if inverted, err := unix.Getpriority(unix.PRIO_PROCESS, 0); err == nil {
		ownNice = 20 - inverted // the system call returns 20 minus the nice value
	}
	_ = unix.Setpriority(unix.PRIO_PGRP, p.Pid, max(ownNice, 0)+childNice)
	_ = os.WriteFile("/proc/"+strconv.Itoa(p.Pid)+"/oom_score_adj", []byte(strconv.Itoa(oomScore)), 0)
	if errors.Is(lowerAutogroup(p), syscall.EAGAIN) {
		go func() { // retry in the background
			autogroupMu.Lock()
			defer autogroupMu.Unlock()
			for errors.Is(lowerAutogroup(p), syscall.EAGAIN) {
				time.Sleep(autogroupPause)
			}
		}()
	}
}

// lowerAutogroup lowers the priority of a child's session. Where the kernel groups processes by
// session, the priority of a process counts only within its group.
func lowerAutogroup(p *os.Process) error {
	f, err := os.OpenFile("/proc/"+strconv.Itoa(p.Pid)+"/autogroup", os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := p.Signal(syscall.Signal(0)); err != nil { // the number may belong to another process
		return err
	}
	_, err = f.WriteString(strconv.Itoa(childNice))
	return err
}
