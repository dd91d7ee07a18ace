package vm

import (
	"fmt"
	"go/token"
	"strings"
	"sync"
	"sync/atomic"

	"farm/internal/engine/vm/rtype"
)

// This file implements panic, recover and runtime.Goexit for the program. A panic begins as a Go
// panic in the interpreter, which recovers it and calls startPanic. unwind then removes frames
// until it finds a deferred call, which the interpreter executes, and so on. If no deferred call
// recovers the panic, leaveThread turns it into a Go panic again.

// activePanic is a panic or a call of runtime.Goexit that is in progress.
type activePanic struct {
	value        any
	recovered    bool
	goexit       bool
	resumeGoexit bool           // the panic has replaced a Goexit, which continues after a recover
	skipDefers   bool           // the thread ends without running its deferred calls
	deferFrame   int            // index of the frame whose deferred call is running, or -1
	trace        []string       // calls at the time of the panic, for an error
	callStack    []codeLocation // the same, for runtime.Callers in a deferred function
}

// goexitPanic is the panic value for runtime.Goexit.
type goexitPanic struct{}

// startPanic records a new panic.
func (t *thread) startPanic(value any) {
	p := &activePanic{value: value, deferFrame: -1} // no deferred call runs yet
	switch value.(type) {
	// These end the run, and the program cannot recover them.
	case stopPanic, *ResourceError, *compileError, *ExitError, *PanicError:
		p.skipDefers = true
	case goexitPanic:
		p.goexit = true
	}
	p.trace, p.callStack = t.stackTrace(), t.callStack()
	if e, ok := value.(*ResourceError); ok && e.Stack == nil {
		e.Stack = p.trace
	}
	if e, ok := value.(*compileError); ok && e.pos == "" && len(p.trace) > 0 {
		_, e.pos, _ = strings.Cut(p.trace[0], " at ") // a line of the trace is "function at position"
	}
	if t.top >= 0 { // save the position, because deferred functions will change t.pc
		fr := &t.frames[t.top]
		fr.pc = int(t.pc-fr.code.startAddr) + instrSize
	}
	t.panics = append(t.panics, p)
}

// unwind continues the latest panic. It prepares either the next deferred function, or the code
// that follows a recovered panic. If the panic leaves bottomFrame, unwind panics.
func (t *thread) unwind(bottomFrame int) {
	p := t.latestPanic()
	for {
		fr := &t.frames[t.top]
		if p.recovered && p.deferFrame == t.top { // a deferred call of this frame has recovered p
			if !p.resumeGoexit {
				t.removePanic(p)
				fr.pc = fr.code.recoverIndex * instrSize
				return
			}
			// Turn the recovered panic back into the Goexit that it has replaced.
			p.recovered, p.resumeGoexit = false, false
			p.goexit, p.value = true, goexitPanic{}
		}
		if !p.skipDefers {
			if call := fr.popDefer(); call != nil {
				p.deferFrame = t.top
				if pushedFrame := t.startPanicDefer(call, p); pushedFrame {
					return
				}
				p = t.latestPanic() // the native function may have started a new panic
				continue
			}
		}
		// If p leaves a deferred call that an older panic has started, it replaces that panic.
		if older := fr.deferPanic; older != nil && older != p && fr.flags&flagUnwinding != 0 {
			p.resumeGoexit = p.resumeGoexit || older.goexit || older.resumeGoexit
			t.removePanic(older)
		}
		t.pop()
		if t.top < bottomFrame {
			t.removePanic(p)
			t.leaveThread(p) // does not return
		}
	}
}

func (t *thread) latestPanic() *activePanic { return t.panics[len(t.panics)-1] }

// startPanicDefer prepares a deferred call for a panic. It pushes a frame and returns true for a VM
// function. It calls a native function immediately and returns false.
func (t *thread) startPanicDefer(call *savedCall, p *activePanic) (pushedFrame bool) {
	firstPtr, firstNum := t.placeArguments(call)
	if call.target.code.native == nil {
		fr := t.push(call.target, firstPtr, firstNum)
		fr.deferPanic, fr.flags = p, flagUnwinding|flagMustClear
		return true
	}
	top := t.top
	defer func() {
		if value := recover(); value != nil { // a panic of the native function replaces the latest one
			t.top = top
			older := t.latestPanic()
			t.startPanic(value)
			t.removePanic(older)
		}
	}()
	t.inNativeDefer = true
	defer func() { t.inNativeDefer = false }()
	if call.target.code.isAdapter { // it only calls another function, which may recover p
		unregister := t.machine.callbackPanics.register(p)
		defer unregister()
	}
	ptrRegs, numRegs := t.registersAt(firstPtr, firstNum)
	call.target.code.native(t, ptrRegs, numRegs)
	return false
}

// callbackPanics contains the panics that have called a native function which in turn will call a
// VM function. That VM function may recover the panic, as if the program had deferred it directly.
type callbackPanics struct {
	count       atomic.Int64
	byGoroutine sync.Map // goroutine ID → *activePanic
}

// register records that the next call from native code into the VM in this goroutine happens
// because of p. The caller must call done afterwards.
func (c *callbackPanics) register(p *activePanic) (done func()) {
	goroutine := rtype.GoroutineID()
	c.count.Add(1)
	outer, nested := c.byGoroutine.Swap(goroutine, p)
	return func() {
		c.count.Add(-1)
		if nested {
			c.byGoroutine.Store(goroutine, outer)
		} else {
			c.byGoroutine.Delete(goroutine)
		}
	}
}

// take removes and returns the panic for which native code calls the VM in this goroutine, or
// returns nil if there is none. It is slow, so its caller first tests whether count is 0.
func (c *callbackPanics) take() *activePanic {
	if p, ok := c.byGoroutine.LoadAndDelete(rtype.GoroutineID()); ok {
		return p.(*activePanic)
	}
	return nil
}

func (f *frame) popDefer() *savedCall {
	if f.defers == nil || f.defers.top == nil {
		return nil
	}
	call := f.defers.top
	f.defers.top = call.next
	return call
}

// deferredCalls returns the list of the frame's deferred calls.
func (f *frame) deferredCalls() *deferList {
	if f.defers == nil {
		f.defers = &deferList{}
		f.flags |= flagMustClear
	}
	return f.defers
}

func (t *thread) removePanic(p *activePanic) {
	for i, other := range t.panics {
		if other == p {
			t.panics = append(t.panics[:i], t.panics[i+1:]...)
			return
		}
	}
}

// leaveThread passes a panic on to the caller of the VM. Native code that has called the program
// receives the original panic value, and the VM's own callers receive a *PanicError. If native code
// has started this goroutine, nobody could recover the panic. Then the panic becomes the error of
// the run, and noCallerPanic makes the called function return zero values.
func (t *thread) leaveThread(p *activePanic) {
	if t.isCallback && inForeignGoroutine() {
		switch {
		case p.goexit:
			t.run.fail(ErrGoexit)
		case p.skipDefers:
			t.run.fail(t.run.panicToError(p.value))
		default:
			t.run.fail(newPanicError(p.value, p.trace))
		}
		panic(noCallerPanic{})
	}
	// Native code such as package fmt may recover the panic, so the run must record it first.
	if t.isCallback && p.skipDefers {
		t.run.fail(t.run.panicToError(p.value))
	}
	// nestedCalls is positive while native code such as sort.Slice calls the program in this
	// thread.
	callerIsNative := t.isCallback || t.nestedCalls > 0
	if callerIsNative || p.skipDefers || p.goexit {
		panic(p.value)
	}
	panic(newPanicError(p.value, p.trace))
}

// recoverValue implements the builtin function recover for the innermost frame.
func (t *thread) recoverValue() any {
	p := t.frames[t.top].deferPanic
	if p == nil || p.recovered || p.goexit || t.inNativeDefer {
		return nil
	}
	p.recovered = true
	return p.value
}

// stackTrace describes the calls of the thread, innermost first.
func (t *thread) stackTrace() []string {
	var trace []string
	for i := t.top; i >= 0 && len(trace) < maxTraceCalls; i-- {
		fr := &t.frames[i]
		instrIndex := t.instrIndex(i)
		if instrIndex < 0 || instrIndex >= len(fr.code.origins) {
			continue
		}
		// One frame stands for several calls if the compiler has inlined some.
		for _, call := range appendCalls(nil, codeLocation{fr.code, instrIndex}) {
			trace = append(trace, fmt.Sprintf("%s at %s", call.code.name, t.machine.position(call.code.origins[call.instr].pos)))
		}
	}
	return trace[:min(len(trace), maxTraceCalls)]
}

// instrIndex returns the index of the current instruction of a frame.
func (t *thread) instrIndex(frameIndex int) int {
	fr := &t.frames[frameIndex]
	if frameIndex == t.top {
		return int(t.pc-fr.code.startAddr) / instrSize
	}
	if t.frames[frameIndex+1].flags&flagDeferred != 0 { // this frame will execute the same instruction again
		return fr.pc / instrSize
	}
	return fr.pc/instrSize - 1 // fr.pc is the instruction after the call
}

// maxTraceCalls is the greatest number of calls in a stack trace.
const maxTraceCalls = 50

func (m *Machine) position(pos token.Pos) string {
	if m.options.Fset == nil || !pos.IsValid() {
		return "?"
	}
	return m.options.Fset.Position(pos).String()
}

// panicNilDereference panics like the Go runtime.
func panicNilDereference() {
	var p *int
	*p = 0
}
