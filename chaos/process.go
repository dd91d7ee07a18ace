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

// processStat contains some fields of /proc/PID/stat.
type processStat struct {
	state  byte // R, S, D, T, Z, …
	parent int
	rss    int64 // resident memory in bytes
}

func readProcessStat(pid int) (s processStat, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return s, err
	}
	f := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:])) // the process name before the last parenthesis can contain spaces
	// The index of the resident set size among the fields after the name.
	const rss = 21
	if len(f) <= rss {
		return s, fmt.Errorf("/proc/%d/stat has %d fields", pid, len(f))
	}
	s.state = f[0][0]
	s.parent, _ = strconv.Atoi(f[1])
	pages, err := strconv.ParseInt(f[rss], 10, 64)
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
		// The state Z is a zombie.
		if s, err := readProcessStat(child); err == nil && s.parent == pid && s.state != 'Z' {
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
				sum += st.Blocks * 512
			}
		}
		return nil
	})
	return sum
}
