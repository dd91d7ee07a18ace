package subprocess

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"time"

	"farm/internal/base/text"
	"farm/internal/sandbox"
	"farm/internal/work/resources"
	"farm/internal/worker/internal/outcome"
)

// Death describes how a child ended.
type Death struct {
	Status        syscall.WaitStatus
	StatusError   error  // the reason why the status is unknown
	BrokeProtocol bool   // the worker killed the child because it broke the protocol
	MemoryKill    bool   // the kernel has killed a process for memory during the life of the child
	TraceCut      bool   // the worker killed the child while it printed the stack trace of its crash
	CrashMessage  []byte // crash message at the end of standard error, nil if there is none

	CPU  time.Duration // processor time of the child's whole life
	Peak int64         // the kernel's last peak of its resident memory in bytes; 0 if it is unknown
}

// Killed reports whether the child has died of one of the sandbox.EndingSignals, although it has
// kept to the protocol and has not crashed.
func (d *Death) Killed() bool {
	return d.StatusError == nil && !d.BrokeProtocol && !d.TraceCut && d.Status.Signaled() && sandbox.EndingSignals.Has(d.Status.Signal())
}

// Panicked reports whether a panic has ended the child.
func (d *Death) Panicked() bool {
	return !d.BrokeProtocol && d.Status.Exited() && bytes.HasPrefix(d.CrashMessage, panicPrefix)
}

// ExitProtocol is the exit status of a child that cannot read the worker's frames. Other code
// hardly uses it.
const ExitProtocol = 121

// A crash message of the Go runtime begins with one of these.
var (
	panicPrefix   = []byte("panic: ")
	fatalPrefix   = []byte("fatal error: ")
	cgoPrefix     = []byte("runtime/cgo: ") // no memory for the stack of a thread, in a program with cgo
	faultPrefix   = []byte("SIGSEGV: ")     // a fault in the runtime itself, for example without memory
	crashPrefixes = [][]byte{panicPrefix, fatalPrefix, cgoPrefix, faultPrefix}
)

// stackOverflowMessage is the crash message if no stack is left.
var stackOverflowMessage = []byte("fatal error: stack overflow")

// outOfMemoryPattern matches the crash messages of a runtime to which the kernel has refused
// memory. The garbage collector does not check each of its requests, and then faults in the first
// page of the address space (an addr below 0x1000). A nil pointer outside of the runtime causes a
// panic instead.
var outOfMemoryPattern = regexp.MustCompile(`out of memory|(cannot|failed to) (allocate|reserve|map pages)|pthread_create failed| addr=0x[0-9a-f]{1,3}(\s|[g-zA-Z[]|fatal)`)

// lacksMemory reports whether a crash message shows exhausted memory. It searches all lines,
// because several threads can fail and write at the same time.
func lacksMemory(message []byte) bool {
	return !bytes.HasPrefix(message, panicPrefix) && outOfMemoryPattern.Match(message)
}

const maxMessage = 2 << 10 // maximum size of an error message that comes from a child, in bytes

// Describe returns the reason why the child died, from its exit status and its crash message. The
// code can forge the message, but this deceives only its own user. subject names the code, such as
// "the cell". The limits are in bytes.
func (d *Death) Describe(subject string, memoryLimit int64, stackLimit int) *outcome.Failure {
	switch {
	case d.StatusError != nil:
		return &outcome.Failure{Kind: outcome.Internal, Message: "cannot determine how " + subject + "'s process ended: " + d.StatusError.Error()}
	case d.BrokeProtocol || (d.Status.Exited() && d.Status.ExitStatus() == ExitProtocol):
		return &outcome.Failure{Kind: outcome.Crash, Message: subject + "'s process broke its connection to the worker"}
	}
	if f := d.runtimeFailure(memoryLimit, stackLimit); f != nil {
		return f
	}
	switch killed := d.Status.Signaled() && d.Status.Signal() == syscall.SIGKILL; {
	case killed && d.MemoryKill:
		return &outcome.Failure{Kind: outcome.Memory, Message: "out of memory: the kernel killed " + subject + "'s process; give the machine more memory or the worker fewer slots, or let tasks ask for their memory with --memory"}
	case killed:
		return &outcome.Failure{Kind: outcome.Crash, Message: subject + "'s process was killed (signal 9); the system may be short of memory"}
	case d.Status.Signaled():
		return &outcome.Failure{Kind: outcome.Crash, Message: fmt.Sprintf("%s's process was ended by signal %d (%v)", subject, d.Status.Signal(), d.Status.Signal())}
	case d.Status.Exited():
		return &outcome.Failure{Kind: outcome.Exit, Message: fmt.Sprintf("%s ended its process with exit status %d", subject, d.Status.ExitStatus())}
	}
	return &outcome.Failure{Kind: outcome.Crash, Message: subject + "'s process ended for an unknown reason"}
}

// tracePosition matches the position of a function in a stack trace.
var tracePosition = regexp.MustCompile(`\n\t(\S+:\d+)`)

// Stack returns the positions of the goroutine that has crashed, innermost first.
func (d *Death) Stack() (stack []string) {
	_, trace, _ := strings.Cut(string(d.CrashMessage), "\n\ngoroutine ")
	trace, _, _ = strings.Cut(trace, "\n\n")
	for _, match := range tracePosition.FindAllStringSubmatch(trace, -1) {
		// Leave out the runtime, reflect, and farm's own packages in the program.
		position := match[1]
		isInternal := strings.HasPrefix(position, "runtime/") || strings.HasPrefix(position, "reflect/") ||
			strings.Contains(position, "/internal/compiled/")
		if !isInternal {
			stack = append(stack, position)
		}
	}
	return stack
}

// exitRuntime is the exit status of a process that the Go runtime ends.
const exitRuntime = 2

// runtimeFailure returns the reason why the Go runtime ended the process: a panic that
// nobody recovered, or a fatal error. It returns nil if the process ended in another way.
func (d *Death) runtimeFailure(memoryLimit int64, stackLimit int) *outcome.Failure {
	exited := d.Status.Exited() && d.Status.ExitStatus() == exitRuntime
	// A signal ends the process if it reaches a thread that the runtime has not set up yet.
	aborted := d.Status.Signaled() && (d.Status.Signal() == syscall.SIGABRT || d.Status.Signal() == syscall.SIGSEGV)
	hasCrashed := exited || aborted || d.TraceCut
	switch {
	case !hasCrashed || d.CrashMessage == nil:
		return nil
	case bytes.HasPrefix(d.CrashMessage, stackOverflowMessage):
		return &outcome.Failure{Kind: outcome.Crash, Message: "stack overflow: a goroutine's stack exceeded " + resources.FormatSize(int64(stackLimit))}
	case lacksMemory(d.CrashMessage):
		return outcome.OutOfMemory(memoryLimit)
	}
	return &outcome.Failure{Kind: outcome.Crash, Message: text.Clip(strings.TrimSpace(string(cutTrace(d.CrashMessage))), maxMessage)}
}
