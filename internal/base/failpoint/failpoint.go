// Package failpoint provides named points at which a test can kill, fail or stop a process.
// The environment variable FARM_CRASH activates one of them when the process starts. An
// inactive failpoint costs one or two comparisons.
//
// FARM_CRASH has the form NAME:N[:ACTION[:FILE]]. When the process passes the failpoint
// NAME for the Nth time, counted from 1, the action happens. If FILE is given, only passes
// while that file exists count. The actions are:
//
//	kill    kill the process with SIGKILL (the default)
//	error   return ErrInjected, if the failpoint can return an error
//	full    return ENOSPC, if the failpoint can return an error
//	stall   block the goroutine forever
//	slow    block the goroutine for 150 ms
//
// The actions error, full and slow also apply to every later pass, as if a disk had failed.
//
// A test whose nodes run in its own process uses Hold instead of the variable.
package failpoint

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Variable is the name of the environment variable that activates a failpoint.
const Variable = "FARM_CRASH"

const slowPass = 150 * time.Millisecond

// ErrInjected is the error that the action error returns.
var ErrInjected = errors.New("injected failure")

// point is the active failpoint.
type point struct {
	name   string
	after  int64
	action string
	file   string
	passes atomic.Int64
}

// armed is nil unless a test has set the variable.
var armed = parseVariable(os.Getenv(Variable))

// parseVariable ends the process if the variable is invalid. Otherwise a test could pass
// without its fault.
func parseVariable(s string) *point {
	if s == "" {
		return nil
	}
	// f becomes NAME, N, ACTION and FILE, with the defaults for the last two.
	f := strings.SplitN(s, ":", 4)
	if len(f) == 2 {
		f = append(f, "kill")
	}
	if len(f) == 3 {
		f = append(f, "")
	}
	if len(f) == 4 {
		n, err := strconv.ParseInt(f[1], 10, 64)
		if err == nil && n > 0 && (f[2] == "kill" || f[2] == "error" || f[2] == "full" || f[2] == "stall" || f[2] == "slow") {
			return &point{name: f[0], after: n, action: f[2], file: f[3]}
		}
	}
	fmt.Fprintf(os.Stderr, "%s=%q must have the form NAME:N[:kill|error|full|stall|slow[:FILE]]\n", Variable, s)
	os.Exit(2)
	return nil
}

// Here marks a failpoint that can kill or stop the process.
func Here(name string) {
	if armed != nil && armed.name == name {
		_ = armed.pass()
	}
}

// Err marks a failpoint that can also fail. Handle the error as if the next operation had
// failed.
func Err(name string) error {
	if armed != nil && armed.name == name {
		return armed.pass()
	}
	return nil
}

func (p *point) pass() error {
	if p.file != "" {
		if _, missing := os.Stat(p.file); missing != nil {
			return nil //nolint:nilerr // not armed yet
		}
	}
	n := p.passes.Add(1)
	if n < p.after {
		return nil
	}
	if n == p.after {
		fmt.Fprintf(os.Stderr, "failpoint %s, pass %d: %s\n", p.name, n, p.action)
	}
	switch p.action {
	case "error":
		return ErrInjected
	case "full":
		return syscall.ENOSPC
	case "slow":
		time.Sleep(slowPass)
		return nil
	case "stall":
		select {}
	}
	self, _ := os.FindProcess(os.Getpid()) // it finds each running process
	_ = self.Kill()
	select {} // until the signal arrives
}
