package vm

import (
	"go/types"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles calls, and the defer and go statements. At run time, it starts goroutines and
// finds the function behind a function value or a method of an interface. A caller copies the
// arguments to the registers after its own frame, with the receiver last. The callee's frame begins
// there, and the callee leaves its results in the same place.

// callMode distinguishes the statements that contain a call.
type callMode int

const (
	callPlain callMode = iota
	callDefer
	callGo
)

// compileCall emits a call whose results go to dst, or the call in a defer or go statement.
// deferStack is the list of deferred calls to add to, or nil for that of the current frame.
func (f *funcCompiler) compileCall(call *ssa.CallCommon, dst regs, mode callMode, deferStack ssa.Value) {
	if builtin, ok := call.Value.(*ssa.Builtin); ok {
		f.compileBuiltinCall(builtin, call, dst, mode, deferStack)
		return
	}
	if mode == callPlain && f.compileDirectCall(call, dst) {
		return
	}
	fn, isStatic := call.Value.(*ssa.Function)
	var calledValue regs // the interface or the function value
	if !isStatic {
		calledValue = f.operand(call.Value)
	}
	argRegs := f.calleeRegs()
	argSize := f.emitArguments(call)
	resultSize := f.sizeOf(call.Signature().Results())
	f.code.callSize = f.code.callSize.atLeast(argSize).atLeast(resultSize)
	if mode != callPlain {
		f.compileDeferOrGo(mode, deferStack, argSize, f.targetFinderFor(call, mode, calledValue, argSize))
		return
	}
	inst := instr{a: argRegs.ptr, b: argRegs.num}
	switch {
	case isStatic && fn.Blocks == nil: // a function without a body is native
		f.compileNativeCall(f.machine.codeOf(fn), argRegs)
	case isStatic:
		inst.op, inst.c = opCall, int32(len(f.code.callees))
		f.code.callees = append(f.code.callees, f.machine.codeOf(fn))
		f.emit(inst)
	case call.IsInvoke(): // a method of an interface
		inst.op, inst.c = opInvoke, int32(len(f.code.invokeSites))
		inst.d = calledValue.ptr * regSize
		inst.e = (argRegs.ptr + argSize.ptr) * regSize // the place of the receiver
		f.code.invokeSites = append(f.code.invokeSites, f.newInvokeSite(call, argSize))
		f.emit(inst)
	default: // a function value
		inst.op, inst.c = opCallValue, calledValue.ptr*regSize
		inst.d = f.typeIndex(f.typeOf(call.Value.Type()))
		f.emit(inst)
	}
	f.emitMove(dst, argRegs, resultSize)
}

// emitArguments copies the arguments of a call to the registers after the frame, and returns their
// size. The receiver in an interface is left out, because its size is known only at run time.
func (f *funcCompiler) emitArguments(call *ssa.CallCommon) (size regs) {
	for _, arg := range argsWithReceiverLast(call) {
		f.copyInto(f.calleeRegs().plus(size), arg)
		size = size.plus(f.shapeOf(arg).size)
	}
	return size
}

// argsWithReceiverLast returns the arguments of a call in the order of their registers. Package ssa
// puts the receiver of a declared method first.
func argsWithReceiverLast(call *ssa.CallCommon) []ssa.Value {
	if fn, ok := call.Value.(*ssa.Function); ok && fn.Signature.Recv() != nil {
		return slices.Concat(call.Args[1:], call.Args[:1])
	}
	return call.Args
}

// targetFinder returns the function that a defer or go statement calls. It runs when the program
// reaches that statement. For a method of an interface, it stores the receiver after the arguments.
type targetFinder func(t *thread, ptrRegs, numRegs rtype.Pointer) (callee callTarget, recvSize regs)

func fixedTarget(code *funcCode) targetFinder {
	return func(*thread, rtype.Pointer, rtype.Pointer) (callTarget, regs) {
		return callTarget{code: code}, regs{}
	}
}

// targetFinderFor returns the targetFinder for a call. calledValue holds the interface or the
// function value, if the call has one.
func (f *funcCompiler) targetFinderFor(call *ssa.CallCommon, mode callMode, calledValue, argSize regs) targetFinder {
	if fn, ok := call.Value.(*ssa.Function); ok {
		return fixedTarget(f.machine.codeOf(fn))
	}
	if call.IsInvoke() {
		site, argRegs := f.newInvokeSite(call, argSize), f.calleeRegs()
		return func(t *thread, ptrRegs, numRegs rtype.Pointer) (callTarget, regs) {
			callee, recv := t.methodTarget(site, calledValue.ptrAddr(ptrRegs), argRegs.ptrAddr(ptrRegs), argRegs.numAddr(numRegs))
			return callee, recv.size
		}
	}
	funcType := f.typeOf(call.Value.Type())
	return func(t *thread, ptrRegs, _ rtype.Pointer) (callTarget, regs) {
		funcValue := pointerAt(ptrRegs, calledValue)
		if funcValue == nil && mode == callDefer {
			// The program must panic when it runs the deferred call, not now.
			return callTarget{code: nilFuncCode}, regs{}
		}
		return t.funcTarget(funcType, funcValue), regs{}
	}
}

// nilFuncCode is the code of a nil function. It panics.
var nilFuncCode = func() *funcCode {
	code := &funcCode{native: func(*thread, rtype.Pointer, rtype.Pointer) { panicNilDereference() }}
	code.ready.Store(true)
	return code
}()

// compileNativeCall emits the call of a native function.
func (f *funcCompiler) compileNativeCall(callee *funcCode, argRegs regs) {
	ptrOffset, numOffset := int(argRegs.ptr)*regSize, int(argRegs.num)*regSize
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		callee.compiled().native(t, rtype.Add(ptrRegs, ptrOffset), rtype.Add(numRegs, numOffset))
		t.checkStop() // the native function may have called back, and the run may have ended meanwhile
	})
}

// callNative calls a native function whose arguments begin at pointer register firstPtr and number
// register firstNum of the thread.
func (t *thread) callNative(callee callTarget, firstPtr, firstNum int) {
	ptrRegs, numRegs := t.registersAt(firstPtr, firstNum)
	callee.code.native(t, ptrRegs, numRegs)
	t.checkStop()
}

// compileDeferOrGo emits a deferred call or the start of a goroutine. The arguments are in the
// registers after the frame already. deferStack is as in compileCall.
func (f *funcCompiler) compileDeferOrGo(mode callMode, deferStack ssa.Value, argSize regs, findTarget targetFinder) {
	var deferStackRegs regs
	if deferStack != nil {
		deferStackRegs = f.operand(deferStack)
	}
	caller, argRegs := f.code, f.calleeRegs()
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		callee, recvSize := findTarget(t, ptrRegs, numRegs)
		size := argSize.plus(recvSize)
		call := &savedCall{target: callee, callSize: caller.callSize}
		callee.code.compiled() // those who run the call expect finished code
		if size.ptr > 0 {
			call.ptrs = append(call.ptrs, rtype.Slice[rtype.Pointer](argRegs.ptrAddr(ptrRegs), int(size.ptr))...)
		}
		if size.num > 0 {
			call.nums = append(call.nums, rtype.Slice[uint64](argRegs.numAddr(numRegs), int(size.num))...)
		}
		if mode == callGo {
			t.machine.startGoroutine(t.run, call, nil /* done */)
			return
		}
		defers := t.frames[t.top].deferredCalls()
		if deferStack != nil {
			defers = rtype.As[deferList](pointerAt(ptrRegs, deferStackRegs))
		}
		call.next = defers.top
		defers.top = call
	})
}

// startGoroutine executes a call in a new goroutine of the program. The goroutine then calls done,
// unless done is nil or the call has failed.
func (m *Machine) startGoroutine(run *run, call *savedCall, done func()) {
	run.goroutineStarted()
	go func() {
		defer run.goroutineEnded()
		t := newThread(m, run)
		hasEnded := run.callAndRecover(func() {
			t.placeArguments(call)
			t.call(call.target)
		})
		if hasEnded && done != nil {
			run.callAndRecover(done)
		}
	}()
}

// callAndRecover calls f, and makes its panic the error of the run. It reports whether f has
// returned or called runtime.Goexit.
func (r *run) callAndRecover(f func()) (hasEnded bool) {
	defer func() {
		switch panicValue := recover().(type) {
		case nil, goexitPanic:
			hasEnded = true
		case stopPanic: // the run has been stopped, and has its error already
		default:
			r.fail(r.panicToError(panicValue))
		}
	}()
	f()
	return true
}

// funcTarget returns the function that a function value calls.
func (t *thread) funcTarget(funcType *vmType, funcValue rtype.Pointer) callTarget {
	if funcValue == nil {
		panicNilDereference()
	}
	if closure := rtype.FuncOf(funcValue); closure != nil {
		if body, ok := closure.Body.(*closureBody); ok {
			return callTarget{body.code().compiled(), closure}
		}
	}
	// The value is a native function.
	sig := funcType.goType.Underlying().(*types.Signature)
	stored := funcValue // taking the parameter's address would move it to the heap in each call
	native := t.machine.nativeCaller(rtype.Value(funcType.runtimeType, rtype.PointerTo(&stored)), sig, nil /* recv */)
	code := &funcCode{machine: t.machine, native: native, isAdapter: rtype.IsAdapter(funcValue)}
	code.ready.Store(true)
	return callTarget{code: code}
}

// invokeSite is one place in the source that calls a method of an interface. It caches the methods
// that it has called, by type word. An interface value consists of a type word, which identifies
// the dynamic type, and a data word.
type invokeSite struct {
	iface   *vmType // static type of the interface
	name    string
	sig     *types.Signature
	argSize regs // registers of the arguments; the receiver comes after them
	// The first types that occurred are in cached. All others are in overflow, by type word.
	cached   atomic.Pointer[[]invokeTarget]
	overflow sync.Map
}

func (f *funcCompiler) newInvokeSite(call *ssa.CallCommon, argSize regs) *invokeSite {
	return &invokeSite{iface: f.typeOf(call.Value.Type()), name: call.Method.Name(), sig: call.Method.Signature(), argSize: argSize}
}

// invokeTarget is the method that a site calls for one type word.
type invokeTarget struct {
	typeWord      rtype.Pointer
	code          *funcCode
	shape         *shape // shape of the receiver
	isDirectIface bool   // the data word is the receiver itself, not its address
	recv          recvKind
}

// recvKind selects how the interpreter copies the receiver from an interface to registers.
type recvKind uint8

const (
	recvOther        recvKind = iota // all other cases, and native methods
	recvPointer                      // the receiver is the data word of the interface
	recvNumber                       // the receiver is one number of 64 bits in memory
	recvEmpty                        // the receiver needs no registers
	recvWords                        // the receiver is several numbers of 64 bits
	recvPointerFirst                 // the receiver is a string or a slice
)

// maxCachedTargets is the number of types that a site compares one by one.
const maxCachedTargets = 8

// findCached returns the method for a type word in s.cached, or nil.
func (s *invokeSite) findCached(typeWord rtype.Pointer) *invokeTarget {
	if cached := s.cached.Load(); cached != nil {
		for i := range *cached {
			if method := &(*cached)[i]; method.typeWord == typeWord {
				return method
			}
		}
	}
	return nil
}

// findUncached returns the method for a type word that s.cached lacks.
func (s *invokeSite) findUncached(m *Machine, typeWord rtype.Pointer) *invokeTarget {
	if method, ok := s.overflow.Load(typeWord); ok {
		return method.(*invokeTarget)
	}
	method := m.resolveMethod(s, typeWord)
	s.addToCache(method)
	return method
}

func (s *invokeSite) addToCache(method *invokeTarget) {
	old := s.cached.Load()
	var methods []invokeTarget
	if old != nil {
		methods = *old
	}
	if len(methods) == maxCachedTargets {
		s.overflow.Store(method.typeWord, method)
		return
	}
	methods = append(slices.Clip(methods), *method)
	s.cached.CompareAndSwap(old, &methods) // if another thread was faster, the next call tries again
}

// methodTarget finds the method that a site calls on the interface value at the address iface. It
// stores the receiver after the arguments, which begin at ptrRegs and numRegs. It returns the
// method and the shape of the receiver.
func (t *thread) methodTarget(site *invokeSite, iface, ptrRegs, numRegs rtype.Pointer) (callTarget, *shape) {
	typeWord, dataWord := *rtype.At[rtype.Pointer](iface, 0), *rtype.At[rtype.Pointer](iface, regSize)
	if typeWord == nil {
		panicNilDereference()
	}
	method := site.findCached(typeWord)
	if method == nil {
		method = site.findUncached(t.machine, typeWord)
	}
	recvPtrs := site.argSize.ptrAddr(ptrRegs)
	switch {
	case method.isDirectIface && method.shape.boxed:
		// The data word is the value itself, such as an array of one pointer, but the callee
		// expects a box: the address of a copy.
		box := rtype.New(method.shape.runtimeType)
		*rtype.As[rtype.Pointer](box) = dataWord
		*rtype.As[rtype.Pointer](recvPtrs) = box
	case method.isDirectIface || method.shape.boxed:
		*rtype.As[rtype.Pointer](recvPtrs) = dataWord
	default:
		method.shape.load(recvPtrs, site.argSize.numAddr(numRegs), dataWord)
	}
	return callTarget{code: method.code}, method.shape
}

// resolveMethod finds the method that a site calls for a type word.
func (m *Machine) resolveMethod(site *invokeSite, typeWord rtype.Pointer) *invokeTarget {
	dynType := typeWord
	if site.iface.hasMethods() {
		dynType = rtype.ItabType(typeWord)
	}
	method := &invokeTarget{typeWord: typeWord, isDirectIface: rtype.IsDirectIface(dynType)}
	if set, ok := m.types.methodSets.Load(dynType); ok { // the VM has built the type
		set := set.(*methodSet)
		if sel := set.byName[site.name]; sel != nil {
			method.code = m.codeOf(m.prog.MethodValue(sel)).compiled()
			method.shape = m.typeOf(set.recvType).shape
			if method.code.native == nil {
				method.recv = method.receiverKind()
			}
			return method
		}
	}
	rt := rtype.Reflect(dynType) // the type belongs to native code
	method.shape = nativeReceiverShape(rt)
	method.code = m.nativeMethodCode(rt, site.name, site.sig, method.shape)
	return method
}

// receiverKind returns the recvKind for a method that the VM executes.
func (t *invokeTarget) receiverKind() recvKind {
	scalars := t.shape.scalars
	isOnly := func(k scalarKind) bool { return len(scalars) == 1 && scalars[0].kind == k }
	switch {
	case t.isDirectIface && t.shape.boxed:
		return recvOther
	case t.isDirectIface || t.shape.boxed:
		return recvPointer
	case len(scalars) == 0:
		return recvEmpty
	case isOnly(scalar64) && scalars[0].offset == 0:
		return recvNumber
	case t.shape.isWords():
		return recvWords
	case isOnly(scalarStr) || isOnly(scalarSlice):
		return recvPointerFirst
	}
	return recvOther
}

// nativeReceiverShape returns the shape of a receiver whose type belongs to native code. Unless
// such a receiver is a plain pointer, it stays in memory as a box.
func nativeReceiverShape(rt reflect.Type) *shape {
	t := rtype.TypeOf(rt)
	if rtype.IsDirectIface(t) && rt.Kind() != reflect.Struct && rt.Kind() != reflect.Array {
		s := scalarShape(scalarPtr)
		s.runtimeType = t
		return s
	}
	return boxedShape(t)
}
