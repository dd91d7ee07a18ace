package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"farm/internal/base/process"
)

// childProcess is one run of a node, a machine, a handler worker or a client.
type childProcess struct {
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // result of Wait, valid after exited is closed
}

func startProcess(cmd *exec.Cmd) (*childProcess, error) {
	cmd.SysProcAttr = process.ChildAttr()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &childProcess{cmd: cmd, exited: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

func (p *childProcess) pid() int { return p.cmd.Process.Pid }

func (p *childProcess) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// signal sends a signal. It returns no error if the process has already ended.
func (p *childProcess) signal(s syscall.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return nil
}

// terminate sends a signal and waits for the process to end. After limit it kills the process and
// returns an error.
func (p *childProcess) terminate(s syscall.Signal, limit time.Duration) error {
	if err := p.signal(s); err != nil {
		return err
	}
	select {
	case <-p.exited:
		return nil
	case <-time.After(limit):
	}
	if err := errors.Join(p.signal(syscall.SIGCONT), p.signal(syscall.SIGKILL)); err != nil {
		return err
	}
	<-p.exited
	return fmt.Errorf("process %d did not end within %v of signal %v", p.pid(), limit, s)
}

// exitStatus returns the exit code of an ended process, or -1 and the signal that killed it.
func (p *childProcess) exitStatus() (code int, sig syscall.Signal) {
	if st, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && st.Signaled() {
		return -1, st.Signal()
	}
	return p.cmd.ProcessState.ExitCode(), 0
}

// outputTail returns the end of a process's output, for an error message.
func outputTail(output []byte) []byte {
	const maxBytes = 2000
	return output[max(len(output)-maxBytes, 0):]
}

// signalProcess sends a signal. It returns no error if the process has already ended.
func signalProcess(pid int, sig syscall.Signal) error {
	if err := syscall.Kill(pid, sig); !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return nil
}

// processIsGone reports whether a process has ended, even if its parent has not reaped it yet.
func processIsGone(pid int) bool {
	s, err := readProcessStat(pid)
	return err != nil || s.state == stateZombie
}

// These are values of processStat.state.
const (
	stateStopped = 'T' // by a signal
	stateZombie  = 'Z'
)

// processStat contains some fields of /proc/PID/stat.
type processStat struct {
	state  byte // a letter, as in proc(5)
	parent int
	rss    int64 // resident memory in bytes
}

func readProcessStat(pid int) (s processStat, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return s, err
	}
	// The name of the process ends at the last parenthesis, and can contain spaces.
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	// These are the indexes of the fields after the name.
	const stateField, parentField, rssField = 0, 1, 21
	if len(fields) <= rssField {
		return s, fmt.Errorf("/proc/%d/stat has %d fields", pid, len(fields))
	}
	s.state = fields[stateField][0]
	s.parent, _ = strconv.Atoi(fields[parentField])
	pages, err := strconv.ParseInt(fields[rssField], 10, 64)
	s.rss = pages * int64(os.Getpagesize())
	return s, err
}

// childProcesses returns the IDs of the running child processes of pid.
func childProcesses(pid int) []int {
	var out []int
	paths, _ := filepath.Glob("/proc/[0-9]*")
	for _, p := range paths {
		child, err := strconv.Atoi(filepath.Base(p))
		if err != nil {
			continue
		}
		if s, err := readProcessStat(child); err == nil && s.parent == pid && s.state != stateZombie {
			out = append(out, child)
		}
	}
	return out
}

// openFiles returns the number of files that a process has open.
func openFiles(pid int) int {
	f, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	return len(f)
}

// diskUsed returns the number of bytes that the files in a folder occupy on disk.
func diskUsed(dir string) int64 {
	var sum int64
	_ = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d == nil {
			return fs.SkipDir // the file was deleted meanwhile
		}
		if info, err := d.Info(); err == nil {
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				sum += st.Blocks * 512 // stat counts blocks of this size on all file systems
			}
		}
		return nil
	})
	return sum
}
