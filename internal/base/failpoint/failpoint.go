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
// The actions other than kill also apply to every later pass, as if a disk had failed.
//
// A test whose nodes run in its own process uses Hold instead of the variable.
package failpoint

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Variable is the name of the environment variable that activates a failpoint.
const Variable = "FARM_CRASH"

const slowDelay = 150 * time.Millisecond

// ErrInjected is the error that the action error returns.
var ErrInjected = errors.New("injected failure")

// point is the active failpoint.
type point struct {
	name        string
	triggerPass int64
	action      string
	file        string
	passes      atomic.Int64
}

// armed is nil unless a test has set the variable.
var armed = parseVariable(os.Getenv(Variable))

// parseVariable ends the process if the variable is invalid. Otherwise a test could pass
// without its fault.
func parseVariable(s string) *point {
	if s == "" {
		return nil
	}
	name, rest, _ := strings.Cut(s, ":")
	count, rest, hasAction := strings.Cut(rest, ":")
	action, file, _ := strings.Cut(rest, ":")
	if !hasAction {
		action = "kill"
	}
	n, err := strconv.ParseInt(count, 10, 64)
	if err == nil && n > 0 && slices.Contains([]string{"kill", "error", "full", "stall", "slow"}, action) {
		return &point{name: name, triggerPass: n, action: action, file: file}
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

// pass counts one pass of the failpoint, and carries out the action if it is due.
func (p *point) pass() error {
	if p.file != "" {
		if _, missing := os.Stat(p.file); missing != nil {
			return nil //nolint:nilerr // not armed yet
		}
	}
	n := p.passes.Add(1)
	if n < p.triggerPass {
		return nil
	}
	if n == p.triggerPass {
		fmt.Fprintf(os.Stderr, "failpoint %s, pass %d: %s\n", p.name, n, p.action)
	}
	switch p.action {
	case "error":
		return ErrInjected
	case "full":
		return syscall.ENOSPC
	case "slow":
		time.Sleep(slowDelay)
		return nil
	case "stall":
		select {}
	}
	// The action is kill.
	self, _ := os.FindProcess(os.Getpid()) // it finds each running process
	_ = self.Kill()
	select {} // until the signal arrives
}
