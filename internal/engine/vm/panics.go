package vm

import (
	"fmt"
	"go/token"
	"strings"
	"sync"
	"sync/atomic"

	"farm/internal/engine/vm/rtype"
)

// panicking is a panic or a call of runtime.Goexit that is in progress.
type panicking struct {
	value        any
	recovered    bool
	goexit       bool
	resumeGoexit bool // the panic has replaced a Goexit, which continues after a recover
	skipDefers   bool // the thread ends without running its deferred calls
	deferFrame   int  // index of the frame whose deferred call is running
	trace        []string
	callStack    []codeLocation // calls at the time of the panic
}

// goexitPanic is the panic value for runtime.Goexit.
type goexitPanic struct{}

// startPanic records a new panic with the value r.
func (t *thread) startPanic(r any) {
	p := &panicking{value: r, deferFrame: -1} // no deferred call runs yet
	switch r.(type) {
	// These end the run, and the program cannot recover them.
	case stopPanic, *ResourceError, *compileError, *ExitError, *PanicError:
		p.skipDefers = true
	case goexitPanic:
		p.goexit = true
	}
	p.trace, p.callStack = t.stackTrace(), t.callStack()
	if e, ok := r.(*ResourceError); ok && e.Stack == nil {
		e.Stack = p.trace
	}
	if e, ok := r.(*compileError); ok && e.pos == "" && len(p.trace) > 0 {
		_, e.pos, _ = strings.Cut(p.trace[0], " at ")
	}
	if t.top >= 0 { // save the position, because deferred functions will change t.pc
		f := &t.frames[t.top]
		f.pc = int(t.pc-f.code.base) + instrSize
	}
	t.panics = append(t.panics, p)
}

// unwind continues the latest panic. It prepares either the next deferred function, or the code
// that follows a recovered panic. If the panic leaves the frame with index base, unwind panics.
func (t *thread) unwind(base int) {
	p := t.panics[len(t.panics)-1]
	for {
		f := &t.frames[t.top]
		if p.recovered && p.deferFrame == t.top {
			if !p.resumeGoexit {
				t.removePanic(p)
				f.pc = f.code.recoverIndex * instrSize
				return
			}
			// Turn the recovered panic back into the Goexit that it had replaced.
			p.recovered, p.resumeGoexit, p.goexit, p.value = false, false, true, goexitPanic{}
		}
		if !p.skipDefers {
			if d := f.popDefer(); d != nil {
				p.deferFrame = t.top
				if t.startPanicDefer(d, p) {
					return
				}
				p = t.panics[len(t.panics)-1] // the native function may have started a new panic
				continue
			}
		}
		// The new panic leaves a deferred call that an older panic has started, and so replaces
		// that panic.
		if old := f.deferPanic; old != nil && old != p && f.flags&flagUnwinding != 0 {
			p.resumeGoexit = p.resumeGoexit || old.goexit || old.resumeGoexit
			t.removePanic(old)
		}
		t.pop()
		if t.top < base {
			t.removePanic(p)
			t.leaveThread(p)
		}
	}
}

// startPanicDefer prepares a deferred call for a panic. It pushes a frame and returns true for a VM
// function. It calls a native function immediately and returns false.
func (t *thread) startPanicDefer(d *deferred, p *panicking) bool {
	firstPtr, firstNum := t.placeArguments(d)
	if d.target.code.native == nil {
		f := t.push(d.target, firstPtr, firstNum)
		f.deferPanic, f.flags = p, flagUnwinding|flagMustClear
		return true
	}
	top := t.top
	defer func() {
		if r := recover(); r != nil {
			t.top = top
			old := t.panics[len(t.panics)-1]
			t.startPanic(r)
			t.removePanic(old)
		}
	}()
	t.inNativeDefer = true
	defer func() { t.inNativeDefer = false }()
	if d.target.code.isAdapter { // it only calls another function, which may recover p
		defer t.machine.callbackPanics.expect(p)()
	}
	pregs, nregs := t.registersAt(firstPtr, firstNum)
	d.target.code.native(t, pregs, nregs)
	return false
}

// callbackPanics contains the panics that have called a native function which in turn will call a
// VM function. That VM function may recover the panic, as if the program had deferred it directly.
type callbackPanics struct {
	count       atomic.Int64
	byGoroutine sync.Map // goroutine ID → *panicking
}

// expect records that the next call from native code into the VM in this goroutine happens because
// of p. The caller must call done afterwards.
func (x *callbackPanics) expect(p *panicking) (done func()) {
	g := rtype.GoroutineID()
	x.count.Add(1)
	old, nested := x.byGoroutine.Swap(g, p)
	return func() {
		x.count.Add(-1)
		if nested {
			x.byGoroutine.Store(g, old)
		} else {
			x.byGoroutine.Delete(g)
		}
	}
}

// take removes and returns the panic for which native code calls the VM in this goroutine, or
// returns nil if there is none. It is slow, so its caller first tests whether count is 0.
func (x *callbackPanics) take() *panicking {
	if p, ok := x.byGoroutine.LoadAndDelete(rtype.GoroutineID()); ok {
		return p.(*panicking)
	}
	return nil
}

func (f *frame) popDefer() *deferred {
	if f.defers == nil || f.defers.top == nil {
		return nil
	}
	d := f.defers.top
	f.defers.top = d.next
	return d
}

// deferredCalls returns the list of the frame's deferred calls.
func (f *frame) deferredCalls() *deferList {
	if f.defers == nil {
		f.defers = &deferList{}
		f.flags |= flagMustClear
	}
	return f.defers
}

func (t *thread) removePanic(p *panicking) {
	for i, x := range t.panics {
		if x == p {
			t.panics = append(t.panics[:i], t.panics[i+1:]...)
			return
		}
	}
}

// leaveThread passes a panic on to the caller of the VM. Native code receives the original panic
// value. If native code has started this goroutine, nobody could recover the panic. Then the panic
// becomes the error of the run, and the function returns zero values.
func (t *thread) leaveThread(p *panicking) {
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
	if t.isCallback && p.skipDefers { // native code such as package fmt may recover the panic, so the run must record it first
		t.run.fail(t.run.panicToError(p.value))
	}
	// nestedCalls is positive while native code such as sort.Slice calls the program in this
	// thread.
	if t.isCallback || t.nestedCalls > 0 || p.skipDefers || p.goexit {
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
	var out []string
	for i := t.top; i >= 0 && len(out) < maxTraceCalls; i-- {
		f := &t.frames[i]
		pc := t.instrIndex(i)
		if pc < 0 || pc >= len(f.code.origins) {
			continue
		}
		for _, l := range appendCalls(nil, codeLocation{f.code, pc}) {
			out = append(out, fmt.Sprintf("%s at %s", l.code.name, t.machine.position(l.code.origins[l.instr].pos)))
		}
	}
	return out[:min(len(out), maxTraceCalls)]
}

// instrIndex returns the index of the current instruction of frame i.
func (t *thread) instrIndex(i int) int {
	f := &t.frames[i]
	if i == t.top {
		return int(t.pc-f.code.base) / instrSize
	}
	if t.frames[i+1].flags&flagDeferred != 0 { // this frame will execute the same instruction again
		return f.pc / instrSize
	}
	return f.pc/instrSize - 1 // f.pc is the instruction after the call
}

// maxTraceCalls is the greatest number of calls in a stack trace.
const maxTraceCalls = 50

func (m *Machine) position(p token.Pos) string {
	if m.options.Fset == nil || !p.IsValid() {
		return "?"
	}
	return m.options.Fset.Position(p).String()
}

// panicNilDereference panics like the Go runtime.
func panicNilDereference() {
	var p *int
	*p = 0
}
