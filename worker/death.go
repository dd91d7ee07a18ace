package worker

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"time"

	"farm/internal/text"
)

// death describes how a child ended.
type death struct {
	status        syscall.WaitStatus
	statusError   error  // the reason why the status is unknown
	brokeProtocol bool   // the worker killed the child because it broke the protocol
	memoryKill    bool   // the kernel has killed a process for memory during the life of the child
	crashMessage  []byte // crash message at the end of standard error, nil if there is none

	cpu  time.Duration // processor time of the child's whole life
	peak int64         // the kernel's last peak of its resident memory in bytes; 0 if it is unknown
}

// A crash message of the Go runtime begins with one of these.
var (
	panicPrefix   = []byte("panic: ")
	fatalPrefix   = []byte("fatal error: ")
	cgoPrefix     = []byte("runtime/cgo: ") // no memory for the stack of a thread, in a program with cgo
	faultPrefix   = []byte("SIGSEGV: ")     // a fault in the runtime itself, for example without memory
	crashPrefixes = [][]byte{panicPrefix, fatalPrefix, cgoPrefix, faultPrefix}
)

// stackMessage is the crash message if no stack is left.
var stackMessage = []byte("fatal error: stack overflow")

// noMemory matches the crash messages of a runtime to which the kernel has refused memory. The
// garbage collector does not check each of its requests, and then faults in the first page. A nil
// pointer outside of the runtime causes a panic instead.
var noMemory = regexp.MustCompile(`out of memory|(cannot|failed to) (allocate|reserve|map pages)|pthread_create failed| addr=0x[0-9a-f]{1,3}(\s|[g-zA-Z[]|fatal)`)

// lacksMemory reports whether a crash message shows exhausted memory. It searches all lines,
// because several threads can fail and write at the same time.
func lacksMemory(message []byte) bool {
	return !bytes.HasPrefix(message, panicPrefix) && noMemory.Match(message)
}

const maxMessage = 2 << 10 // maximum size of an error message that comes from a child, in bytes

// describe returns the reason why the child died, from its exit status and its crash
// message. A cell can forge the message, but this deceives only its own user.
func (d *death) describe(l Limits) *failure {
	switch {
	case d.statusError != nil:
		return &failure{kind: kindInternal, message: "cannot determine how the cell's process ended: " + d.statusError.Error()}
	case d.brokeProtocol || d.status.Exited() && d.status.ExitStatus() == exitProtocol:
		return &failure{kind: kindCrash, message: "the cell's process broke its connection to the worker"}
	}
	if f := d.runtimeFailure(l); f != nil {
		return f
	}
	switch killed := d.status.Signaled() && d.status.Signal() == syscall.SIGKILL; {
	case killed && d.memoryKill:
		return &failure{kind: kindMemory, message: "out of memory: the kernel killed the cell's process; give the machine more memory or the worker fewer slots, or let tasks ask for their memory with --memory"}
	case killed:
		return &failure{kind: kindCrash, message: "the cell's process was killed (signal 9); the system may be short of memory"}
	case d.status.Signaled():
		return &failure{kind: kindCrash, message: fmt.Sprintf("the cell's process was ended by signal %d (%v)", d.status.Signal(), d.status.Signal())}
	case d.status.Exited():
		return &failure{kind: kindExit, message: fmt.Sprintf("the cell ended its process with exit status %d", d.status.ExitStatus())}
	}
	return &failure{kind: kindCrash, message: "the cell's process ended for an unknown reason"}
}

// exitRuntime is the exit status of a process that the Go runtime ends.
const exitRuntime = 2

// runtimeFailure returns the reason why the Go runtime ended the process: a panic that
// nobody recovered, or a fatal error. It returns nil if the process ended in another way.
func (d *death) runtimeFailure(l Limits) *failure {
	exited := d.status.Exited() && d.status.ExitStatus() == exitRuntime
	// A signal ends the process if it reaches a thread that the runtime has not set up yet.
	aborted := d.status.Signaled() && (d.status.Signal() == syscall.SIGABRT || d.status.Signal() == syscall.SIGSEGV)
	switch {
	case !exited && !aborted || d.crashMessage == nil:
		return nil
	case bytes.HasPrefix(d.crashMessage, stackMessage):
		return &failure{kind: kindCrash, message: "stack overflow: a goroutine's stack exceeded " + formatSize(int64(l.StackBytes))}
	case lacksMemory(d.crashMessage):
		return outOfMemory(l.MemoryBytes)
	}
	return &failure{kind: kindCrash, message: text.Clip(strings.TrimSpace(string(cutTrace(d.crashMessage))), maxMessage)}
}

// formatSize formats a number of bytes for people.
func formatSize(n int64) string {
	for _, u := range []struct {
		shift uint
		name  string
	}{{30, "GiB"}, {20, "MiB"}, {10, "KiB"}} {
		if n >= 1<<u.shift && n%(1<<u.shift) == 0 {
			return fmt.Sprintf("%d %s", n>>u.shift, u.name)
		}
	}
	return fmt.Sprintf("%d bytes", n)
}
