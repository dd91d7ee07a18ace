package vm

import (
	"go/types"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"

	"farm/internal/engine/vm/rtype"
)

// A callback is a call from native code into the program. It enters through CallWithWords, with its
// operands as registers of the VM. If they do not fit into the registers of the processor, it
// enters through CallFromGo, with values of package reflect. isCallbackEntry looks for these two
// names on the stack.

// callback has the facts that all calls of one function need.
type callback struct {
	code            *funcCode
	params, results []*shape
	recv            *shape // nil for a function value
	indirect        bool   // native code passes the address of the receiver
	argSize         regs   // registers of the parameters, without the receiver
	passedSize      regs   // the same, with the receiver or its address
	resultSize      regs
	resultTypes     []reflect.Type // for withValues
	need            regs           // registers that must exist before the call
}

func (m *Machine) newCallback(code *funcCode, sig *types.Signature, recv *shape, indirect bool) *callback {
	b := &callback{code: code.compiled(), recv: recv, indirect: indirect}
	b.params, b.results = m.tupleShapes(sig.Params()), m.tupleShapes(sig.Results())
	_, b.argSize = operandsFrom(regs{}, b.params)
	_, b.resultSize = operandsFrom(regs{}, b.results)
	b.passedSize = b.argSize
	if indirect {
		b.passedSize.ptr++
	} else if recv != nil {
		b.passedSize = b.argSize.plus(recv.size)
	}
	// The further registers hold the receiver, and give an empty last operand an address.
	b.need = b.argSize.atLeast(b.resultSize).plus(regs{maxValueRegisters + 1, maxValueRegisters + 1})
	return b
}

// closureBody executes the function values of one VM function when native code calls them. It is a
// funcCode under another name, not a pointer to one, which saves the interpreter a load in each
// call of a function value.
type closureBody funcCode

func (b *closureBody) code() *funcCode { return (*funcCode)(b) }

func (b *closureBody) callback() *callback {
	if b.asCallback.Load() == nil {
		x := b.machine.newCallback(b.code(), b.fn.Signature, nil, false)
		for v := range b.fn.Signature.Results().Variables() {
			x.resultTypes = append(x.resultTypes, b.machine.reflectOf(v.Type()))
		}
		b.asCallback.Store(x)
	}
	return b.asCallback.Load()
}

// CallFromGo implements rtype.Caller.
func (b *closureBody) CallFromGo(f *rtype.Func, in []reflect.Value) []reflect.Value {
	return b.callback().withValues(f, in)
}

// CallWithWords implements rtype.WordCaller.
func (b *closureBody) CallWithWords(f *rtype.Func, w *rtype.Words) { b.callback().withWords(f, w) }

// methodBody executes one method of a type of the program when native code calls it.
type methodBody struct {
	machine     *Machine
	method      *types.Selection
	recvType    types.Type
	indirect    bool // the first argument is the address of the receiver
	resultTypes []reflect.Type
	known       atomic.Pointer[callback]
}

func (b *methodBody) callback() *callback {
	if m := b.machine; b.known.Load() == nil {
		code, sig := m.codeOf(m.prog.MethodValue(b.method)), b.method.Obj().(*types.Func).Signature()
		x := m.newCallback(code, sig, m.typeOf(b.recvType).shape, b.indirect)
		x.resultTypes = b.resultTypes
		b.known.Store(x)
	}
	return b.known.Load()
}

// CallFromGo implements rtype.Caller.
func (b *methodBody) CallFromGo(_ *rtype.Func, in []reflect.Value) []reflect.Value {
	return b.callback().withValues(nil, in)
}

// CallWithWords implements rtype.WordCaller.
func (b *methodBody) CallWithWords(_ *rtype.Func, w *rtype.Words) { b.callback().withWords(nil, w) }

// withWords calls the function with the arguments in w, and replaces them by the results.
func (b *callback) withWords(closure *rtype.Func, w *rtype.Words) {
	t := b.newThread()
	copyFew(t.ptrs, w.Ptrs[:b.passedSize.ptr])
	copyFew(t.nums, w.Nums[:b.passedSize.num])
	if b.indirect {
		pregs, nregs := t.registersAt(int(b.argSize.ptr), int(b.argSize.num))
		b.recv.load(pregs, nregs, t.ptrs[b.argSize.ptr])
	}
	if !b.call(t, closure) {
		*w = rtype.Words{}
		return
	}
	copyFew(w.Ptrs[:], t.ptrs[:b.resultSize.ptr])
	copyFew(w.Nums[:], t.nums[:b.resultSize.num])
	t.finishCallback()
}

// withValues calls the function with values of package reflect. The list in begins with the
// receiver, if there is one.
func (b *callback) withValues(closure *rtype.Func, in []reflect.Value) []reflect.Value {
	t := b.newThread()
	put := func(s *shape, at regs, mem rtype.Pointer) {
		pregs, nregs := t.registersAt(int(at.ptr), int(at.num))
		s.load(pregs, nregs, mem)
	}
	if b.indirect {
		put(b.recv, b.argSize, in[0].UnsafePointer())
	} else if b.recv != nil {
		put(b.recv, b.argSize, copyToMemory(in[0]))
	}
	at := regs{}
	for i, v := range in[len(in)-len(b.params):] {
		put(b.params[i], at, copyToMemory(v))
		at = at.plus(b.params[i].size)
	}
	results := make([]reflect.Value, len(b.results))
	if !b.call(t, closure) {
		for i := range results {
			results[i] = reflect.Zero(b.resultTypes[i])
		}
		return results
	}
	at = regs{}
	for i, s := range b.results {
		pregs, nregs := t.registersAt(int(at.ptr), int(at.num))
		results[i] = valueFromRegs(b.resultTypes[i], s, pregs, nregs, regs{})
		at = at.plus(s.size)
	}
	t.finishCallback()
	return results
}

// copyToMemory returns the address of a copy of v.
func copyToMemory(v reflect.Value) rtype.Pointer {
	t := rtype.TypeOf(v.Type())
	p := rtype.New(t)
	rtype.Value(t, p).Set(v)
	return p
}

// newThread counts one more callback, and returns its thread.
//
// Most callbacks are short and run alone, and a sync.Pool would take a tenth of their time. So the
// callback that raises the count from 0 to 1 owns Machine.spareThread until it lowers the count. No
// other callback can find the count at 0 in that time.
func (b *callback) newThread() (t *thread) {
	m := b.code.machine
	number := m.callbacks.Add(1)
	if number == 1 {
		t, m.spareThread = m.spareThread, nil
	}
	if t == nil {
		t = m.threads.Get().(*thread)
	}
	t.isCallback, t.callbackNumber, t.run = true, number, m.currentRun.Load()
	if int(b.need.ptr) > t.ptrEnd || int(b.need.num) > t.numEnd {
		t.ensureRegisters(int(b.need.ptr), int(b.need.num))
	}
	return t
}

// finishCallback ends a callback that has returned, and keeps its thread for reuse.
func (t *thread) finishCallback() {
	m := t.machine
	if t.callbackNumber > 1 { // only callback number 1 owns spareThread
		t.release()
	} else if t.reset() {
		m.spareThread = t
	}
	m.callbacks.Add(-1)
}

// call runs the function, whose arguments are in the first registers of t. It returns false if the
// function did not return, and native code must get zero values instead of a panic. The caller must
// call finishCallback only if the result is true.
func (b *callback) call(t *thread, closure *rtype.Func) (returned bool) {
	m := t.machine
	defer func() {
		if returned {
			return
		}
		m.callbacks.Add(-1)
		switch x := recover().(type) {
		case nil, noCallerPanic: // return false
		default:
			panic(x) // native code may recover it
		}
	}()
	if t.run.stop.Load() {
		if inForeignGoroutine() {
			return false
		}
		panic(stopPanic{})
	}
	if limit := m.limits.Callbacks; t.callbackNumber > int64(limit) && isNestedDeeperThan(limit) {
		t.run.fail(&ResourceError{What: "nested calls from compiled code into the program", Limit: int64(limit)})
		panic(stopPanic{})
	}
	// If a panic runs a deferred native function that only forwards to this callback, the callback
	// may recover that panic.
	var deferPanic *panicking
	if m.callbackPanics.count.Load() != 0 {
		deferPanic = m.callbackPanics.take()
	}
	if b.code.native != nil {
		t.call(target{b.code, closure})
		return true
	}
	f := t.push(target{b.code, closure}, 0, 0)
	f.deferPanic, f.flags = deferPanic, flagReturnsToGo|flagMustClear
	t.interpret(0) // until the first frame has returned
	return true
}

// noCallerPanic is the panic value that returns from a thread to callback.call if no caller could
// recover the original panic. The panic has already become the error of the run.
type noCallerPanic struct{}

// inForeignGoroutine reports whether native code has started this goroutine. For example, a
// parallel algorithm does so for the function that it receives. A panic that leaves such a
// goroutine would end the process. The function inspects the stack, which is slow, so only failed
// calls and long waits use it.
func inForeignGoroutine() bool {
	outermost := ""
	for name := range callerNames {
		if strings.HasPrefix(name, "farm/internal/engine/vm.") {
			outermost = name
		}
	}
	// In a goroutine that the VM has started, the outermost function of this package is not the
	// entry of a callback.
	return isCallbackEntry(outermost)
}

// isNestedDeeperThan reports whether this goroutine is inside more callbacks than the limit. The
// machine counts only the callbacks of all goroutines together, so the answer comes from the stack.
func isNestedDeeperThan(limit int) bool {
	var beyond [1]uintptr
	if runtime.Callers(limit, beyond[:]) == 0 { // most stacks have too few frames
		return false
	}
	depth := 0
	for name := range callerNames {
		if isCallbackEntry(name) {
			depth++
		}
	}
	return depth > limit
}

// isCallbackEntry reports whether native code enters the VM through the function with this name.
func isCallbackEntry(name string) bool {
	isEntry := strings.HasSuffix(name, ".CallFromGo") || strings.HasSuffix(name, ".CallWithWords")
	return isEntry && strings.HasPrefix(name, "farm/internal/engine/vm.")
}

// callerNames yields the functions on the stack of this goroutine, the innermost first.
func callerNames(yield func(string) bool) {
	pcs := make([]uintptr, 256)
	n := runtime.Callers(2, pcs)
	for n == len(pcs) {
		pcs = make([]uintptr, 4*len(pcs))
		n = runtime.Callers(2, pcs)
	}
	frames := runtime.CallersFrames(pcs[:n])
	for more := n > 0; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if !yield(f.Function) {
			return
		}
	}
}
