package vm

import (
	"go/types"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"

	"farm/internal/engine/vm/rtype"
)

// A callback is a call from native code, which is compiled into the farm binary, to a function
// value (closureBody) or a method (methodBody) of the program. It takes a thread of the
// interpreter, copies the arguments to its first registers, runs the function, and copies the
// results back.
//
// It enters through CallWithWords, with its operands as registers of the VM. If they do not fit
// into the registers of the processor, it enters through CallFromGo, with values of package
// reflect. isCallbackEntry looks for these two names on the stack.

// callback has the facts that all calls of one function from native code need.
type callback struct {
	code            *funcCode
	params, results []*shape
	recv            *shape // nil for a function value
	indirect        bool   // native code passes the address of the receiver
	argSize         regs   // registers of the parameters, without the receiver
	passedSize      regs   // the same, with the receiver or its address
	resultSize      regs
	resultTypes     []reflect.Type // for withValues
	neededRegs      regs           // registers that must exist before the call
}

func (m *Machine) newCallback(code *funcCode, sig *types.Signature, recv *shape, indirect bool) *callback {
	cb := &callback{code: code.compiled(), recv: recv, indirect: indirect}
	cb.params, cb.results = m.tupleShapes(sig.Params()), m.tupleShapes(sig.Results())
	_, cb.argSize = operandsFrom(regs{}, cb.params)
	_, cb.resultSize = operandsFrom(regs{}, cb.results)
	cb.passedSize = cb.argSize
	if indirect {
		cb.passedSize.ptr++
	} else if recv != nil {
		cb.passedSize = cb.argSize.plus(recv.size)
	}
	// The receiver needs up to maxValueRegisters after the arguments. One more register gives an
	// operand of size 0 at the very end an address.
	cb.neededRegs = cb.argSize.atLeast(cb.resultSize).plus(regs{maxValueRegisters + 1, maxValueRegisters + 1})
	return cb
}

// closureBody executes the function values of one VM function when native code calls them. It is a
// funcCode under another name, not a pointer to one, which saves the interpreter a load in each
// call of a function value.
type closureBody funcCode

func (b *closureBody) code() *funcCode { return (*funcCode)(b) }

func (b *closureBody) callback() *callback {
	if b.asCallback.Load() == nil {
		cb := b.machine.newCallback(b.code(), b.fn.Signature, nil /* recv */, false /* indirect */)
		for v := range b.fn.Signature.Results().Variables() {
			cb.resultTypes = append(cb.resultTypes, b.machine.reflectOf(v.Type()))
		}
		b.asCallback.Store(cb)
	}
	return b.asCallback.Load()
}

// CallFromGo implements rtype.Caller.
func (b *closureBody) CallFromGo(closure *rtype.Func, args []reflect.Value) []reflect.Value {
	return b.callback().withValues(closure, args)
}

// CallWithWords implements rtype.WordCaller.
func (b *closureBody) CallWithWords(closure *rtype.Func, words *rtype.Words) {
	b.callback().withWords(closure, words)
}

// methodBody executes one method of a type of the program when native code calls it.
type methodBody struct {
	machine     *Machine
	method      *types.Selection
	recvType    types.Type
	indirect    bool // the first argument is the address of the receiver
	resultTypes []reflect.Type
	cached      atomic.Pointer[callback]
}

func (b *methodBody) callback() *callback {
	if b.cached.Load() == nil {
		m := b.machine
		code := m.codeOf(m.prog.MethodValue(b.method))
		sig := b.method.Obj().(*types.Func).Signature()
		cb := m.newCallback(code, sig, m.typeOf(b.recvType).shape, b.indirect)
		cb.resultTypes = b.resultTypes
		b.cached.Store(cb)
	}
	return b.cached.Load()
}

// CallFromGo implements rtype.Caller.
func (b *methodBody) CallFromGo(_ *rtype.Func, args []reflect.Value) []reflect.Value {
	return b.callback().withValues(nil /* closure */, args)
}

// CallWithWords implements rtype.WordCaller.
func (b *methodBody) CallWithWords(_ *rtype.Func, words *rtype.Words) {
	b.callback().withWords(nil /* closure */, words)
}

// withWords calls the function with the arguments in words, and replaces them by the results.
func (c *callback) withWords(closure *rtype.Func, words *rtype.Words) {
	t := c.newThread()
	copyFew(t.ptrs, words.Ptrs[:c.passedSize.ptr])
	copyFew(t.nums, words.Nums[:c.passedSize.num])
	if c.indirect { // replace the address of the receiver by its value
		ptrRegs, numRegs := t.registersAt(int(c.argSize.ptr), int(c.argSize.num))
		c.recv.load(ptrRegs, numRegs, t.ptrs[c.argSize.ptr])
	}
	if !c.call(t, closure) {
		*words = rtype.Words{}
		return
	}
	copyFew(words.Ptrs[:], t.ptrs[:c.resultSize.ptr])
	copyFew(words.Nums[:], t.nums[:c.resultSize.num])
	t.finishCallback()
}

// withValues calls the function with values of package reflect. The arguments begin with the
// receiver, if there is one.
func (c *callback) withValues(closure *rtype.Func, args []reflect.Value) []reflect.Value {
	t := c.newThread()
	loadArg := func(s *shape, next regs, mem rtype.Pointer) {
		ptrRegs, numRegs := t.registersAt(int(next.ptr), int(next.num))
		s.load(ptrRegs, numRegs, mem)
	}
	if c.indirect {
		loadArg(c.recv, c.argSize, args[0].UnsafePointer())
	} else if c.recv != nil {
		loadArg(c.recv, c.argSize, copyToMemory(args[0]))
	}
	next := regs{}
	for i, v := range args[len(args)-len(c.params):] {
		loadArg(c.params[i], next, copyToMemory(v))
		next = next.plus(c.params[i].size)
	}
	results := make([]reflect.Value, len(c.results))
	if !c.call(t, closure) {
		for i := range results {
			results[i] = reflect.Zero(c.resultTypes[i])
		}
		return results
	}
	next = regs{}
	for i, s := range c.results {
		ptrRegs, numRegs := t.registersAt(int(next.ptr), int(next.num))
		results[i] = valueFromRegs(c.resultTypes[i], s, ptrRegs, numRegs, regs{})
		next = next.plus(s.size)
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
func (c *callback) newThread() (t *thread) {
	m := c.code.machine
	number := m.activeCallbacks.Add(1)
	if number == 1 {
		t, m.spareThread = m.spareThread, nil
	}
	if t == nil {
		t = m.threadPool.Get().(*thread)
	}
	t.isCallback, t.callbackNumber = true, number
	t.run = m.currentRun.Load()
	if int(c.neededRegs.ptr) > t.ptrEnd || int(c.neededRegs.num) > t.numEnd {
		t.ensureRegisters(int(c.neededRegs.ptr), int(c.neededRegs.num))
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
	m.activeCallbacks.Add(-1)
}

// call runs the function, whose arguments are in the first registers of t. It returns false if the
// function did not return, and native code must get zero values instead of a panic. The caller must
// call finishCallback only if the result is true.
func (c *callback) call(t *thread, closure *rtype.Func) (returned bool) {
	m := t.machine
	defer func() {
		if returned {
			return
		}
		m.activeCallbacks.Add(-1)
		switch panicValue := recover().(type) {
		case nil, noCallerPanic: // call returns false
		default:
			panic(panicValue) // native code may recover it
		}
	}()
	if t.run.stop.Load() {
		if inForeignGoroutine() { // nobody would recover the panic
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
	var deferPanic *activePanic
	if m.callbackPanics.count.Load() != 0 {
		deferPanic = m.callbackPanics.take()
	}
	if c.code.native != nil {
		t.call(callTarget{c.code, closure})
		return true
	}
	fr := t.push(callTarget{c.code, closure}, 0 /* firstPtr */, 0 /* firstNum */)
	fr.deferPanic, fr.flags = deferPanic, flagReturnsToGo|flagMustClear
	t.interpret(0 /* bottomFrame */)
	return true
}

// noCallerPanic is the panic value that returns from a thread to callback.call if no caller could
// recover the original panic. The panic has already become the error of the run.
type noCallerPanic struct{}

const ownFuncPrefix = "farm/internal/engine/vm."

// inForeignGoroutine reports whether native code has started this goroutine. For example, a
// parallel algorithm does so for the function that it receives. A panic that leaves such a
// goroutine would end the process. The function inspects the stack, which is slow, so only failed
// calls and long waits use it.
func inForeignGoroutine() bool {
	outermost := ""
	for name := range callerNames {
		if strings.HasPrefix(name, ownFuncPrefix) {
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
	return isEntry && strings.HasPrefix(name, ownFuncPrefix)
}

// callerNames yields the functions on the stack of this goroutine, the innermost first.
func callerNames(yield func(string) bool) {
	const skip = 2 // runtime.Callers and callerNames
	pcs := make([]uintptr, 256)
	n := runtime.Callers(skip, pcs)
	for n == len(pcs) {
		pcs = make([]uintptr, 4*len(pcs))
		n = runtime.Callers(skip, pcs)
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
