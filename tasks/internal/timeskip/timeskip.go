// Package timeskip lets the farm in memory of package taskstest move the clocks of the workers in
// its process. A worker of package tasks registers itself with Add. Before the farm skips time, it
// finds each worker with Find, and waits until the worker is quiescent: until its quick handlers
// have returned.
package timeskip

import (
	"bytes"
	"runtime"
	"sync"
	"time"
)

// Wait is the real time in which a handler must return, after its start and again after the end of
// its context, to count as one that takes no time. A slower one counts as running throughout the
// skipped time.
const Wait = time.Second

// BusyWait takes the place of Wait for as long as the process is Busy.
const BusyWait = 10 * time.Second

// Busy reports whether another goroutine of the process computes, or waits for a processor or a
// mutex. A handler may then be slow only because the machine is loaded.
func Busy() bool {
	// The dump of all stacks names the state of each goroutine. Grow the buffer until the dump
	// fits.
	stacks := make([]byte, 1<<18)
	n := runtime.Stack(stacks, true)
	for n == len(stacks) {
		stacks = make([]byte, 2*n)
		n = runtime.Stack(stacks, true)
	}
	_, others, _ := bytes.Cut(stacks[:n], []byte("\n\n")) // the first stack is that of the caller
	for _, state := range []string{"running", "runnable", "preempted", "GC assist", "sync.Mutex.Lock"} {
		if bytes.Contains(others, []byte(" ["+state)) {
			return true
		}
	}
	return false
}

// Attempt is an attempt that the farm has assigned to a worker.
type Attempt struct {
	Task   string
	Number uint32
}

// View is what the farm knows about a worker.
type View struct {
	Slots    int
	Attempts map[Attempt]bool // true if the task is cancelled
}

// Worker is a worker with handlers.
type Worker interface {
	// IsQuiescent reports whether the worker has the attempts that the farm expects, and each
	// running handler has had the time Wait to return.
	IsQuiescent(View) bool
	// NextDue returns the time until the worker must next act on a handler. It returns false if it
	// never must.
	NextDue() (time.Duration, bool)
	// Skip does what the worker would do if the given time had passed.
	Skip(time.Duration)
}

// ID identifies one run of a worker.
type ID struct {
	Name        string
	Incarnation uint64
}

var workers sync.Map // from ID to Worker

// Add makes a worker known to Find, until the caller calls remove.
func Add(id ID, w Worker) (remove func()) {
	workers.Store(id, w)
	return func() { workers.CompareAndDelete(id, w) }
}

// Find returns a worker of this process, or nil.
func Find(id ID) Worker {
	found, _ := workers.Load(id)
	w, _ := found.(Worker)
	return w
}
