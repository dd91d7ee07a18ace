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

// callMode distinguishes the statements that contain a call.
type callMode int

const (
	callPlain callMode = iota
	callDefer
	callGo
)

// invokeSite is one place in the source that calls a method of an interface. It caches the methods
// that it has called.
type invokeSite struct {
	iface   *vmType // static type of the interface
	name    string
	sig     *types.Signature
	argSize regs // registers of the arguments; the receiver comes after them
	// The first types that occurred are in cached. All others are in overflow, by type word.
	cached   atomic.Pointer[[]invokeTarget]
	overflow sync.Map
}

// invokeTarget is the method that a site calls for one type word.
type invokeTarget struct {
	typeWord rtype.Pointer
	code     *funcCode
	shape    *shape // shape of the receiver
	direct   bool   // the data word is the receiver itself, not its address
	recv     recvKind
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

// findCached returns the cached method for a type word, or nil if it is not in the list.
func (s *invokeSite) findCached(word rtype.Pointer) *invokeTarget {
	if known := s.cached.Load(); known != nil {
		for i := range *known {
			if x := &(*known)[i]; x.typeWord == word {
				return x
			}
		}
	}
	return nil
}

// findUncached returns the method for a type word that is not in the list.
func (s *invokeSite) findUncached(m *Machine, word rtype.Pointer) *invokeTarget {
	if x, ok := s.overflow.Load(word); ok {
		return x.(*invokeTarget)
	}
	x := m.resolveMethod(s, word)
	s.remember(x)
	return x
}

// remember adds a method to the cache.
func (s *invokeSite) remember(x *invokeTarget) {
	old := s.cached.Load()
	var list []invokeTarget
	if old != nil {
		list = *old
	}
	if len(list) == maxCachedTargets {
		s.overflow.Store(x.typeWord, x)
		return
	}
	list = append(slices.Clip(list), *x)
	s.cached.CompareAndSwap(old, &list) // if another thread was faster, the next call tries again
}

// compileCall emits a call, or the call in a defer or go statement. It copies the arguments to the
// first registers of the callee's frame, with the receiver last. The callee leaves its results in
// the same place, from where they move to dst.
func (f *funcCompiler) compileCall(x *ssa.CallCommon, dst regs, mode callMode, stack ssa.Value) {
	if b, ok := x.Value.(*ssa.Builtin); ok {
		f.compileBuiltinCall(b, x, dst, mode, stack)
		return
	}
	if mode == callPlain && f.compileDirectCall(x, dst) {
		return
	}
	args := x.Args
	out := f.calleeRegs()
	fn, static := x.Value.(*ssa.Function)
	var recv ssa.Value
	if static && fn.Signature.Recv() != nil {
		recv, args = args[0], args[1:] // package ssa puts the receiver first
	}
	var funcReg, iface regs
	if !static {
		funcReg = f.operand(x.Value)
		iface = funcReg
	}
	at := regs{}
	for _, a := range args {
		f.copyInto(out.plus(at), a)
		at = at.plus(f.shapeOf(a).size)
	}
	argSize := at
	if recv != nil {
		f.copyInto(out.plus(at), recv)
		at = at.plus(f.shapeOf(recv).size)
	}
	results := f.sizeOf(x.Signature().Results())
	f.code.callSize = f.code.callSize.atLeast(at).atLeast(results)
	i := instr{a: out.ptr, b: out.num}
	switch {
	case static:
		c := f.machine.codeOf(fn)
		i.op, i.c = opCall, int32(len(f.code.callees))
		if mode != callPlain {
			f.compileDeferOrGo(mode, stack, out, at, func(*thread, rtype.Pointer, rtype.Pointer) (target, regs) { return target{code: c}, regs{} })
			return
		}
		if fn.Blocks == nil { // a function without a body is native
			f.compileNativeCall(c, out)
			break
		}
		f.code.callees = append(f.code.callees, c)
		f.emit(i)
	case x.IsInvoke(): // a method of an interface
		s := &invokeSite{iface: f.typeOf(x.Value.Type()), name: x.Method.Name(), sig: x.Method.Signature(), argSize: argSize}
		if mode != callPlain {
			f.compileDeferOrGo(mode, stack, out, at, func(t *thread, pregs, nregs rtype.Pointer) (target, regs) {
				callee, recv := t.methodTarget(s, rtype.Add(pregs, int(iface.ptr)*8), rtype.Add(pregs, int(out.ptr)*8), rtype.Add(nregs, int(out.num)*8))
				return callee, recv.size
			})
			return
		}
		i.op, i.c, i.d, i.e = opInvoke, int32(len(f.code.invokeSites)), iface.ptr*8, (out.ptr+argSize.ptr)*8
		f.code.invokeSites = append(f.code.invokeSites, s)
		f.emit(i)
	default:
		// The callee is a function value.
		ft := f.typeOf(x.Value.Type())
		if mode != callPlain {
			f.compileDeferOrGo(mode, stack, out, at, func(t *thread, pregs, _ rtype.Pointer) (target, regs) {
				p := *rtype.At[rtype.Pointer](pregs, funcReg.ptr*8)
				if p == nil && mode == callDefer {
					return target{code: nilFuncCode}, regs{} // the program must panic when it runs the deferred call, not now
				}
				return t.funcTarget(ft, p), regs{}
			})
			return
		}
		i.op, i.c, i.d = opCallValue, funcReg.ptr*8, f.typeIndex(ft)
		f.emit(i)
	}
	f.emitMove(dst, out, results)
}

// nilFuncCode is the code of a nil function. It panics.
var nilFuncCode = func() *funcCode {
	c := &funcCode{native: func(*thread, rtype.Pointer, rtype.Pointer) { panicNilDereference() }}
	c.ready.Store(true)
	return c
}()

// compileNativeCall emits the call of a native function.
func (f *funcCompiler) compileNativeCall(c *funcCode, out regs) {
	p, n := int(out.ptr)*8, int(out.num)*8
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		c.compiled().native(t, rtype.Add(pregs, p), rtype.Add(nregs, n))
		t.checkStop() // the native function may have called back, and the run may have ended meanwhile
	})
}

// compileDeferOrGo emits a deferred call or the start of a goroutine. The arguments are in the
// registers from out, and have the size args. At run time, the callback find returns the function
// to call and the size of the receiver, which it must store after the arguments. The value stack is
// the list of deferred calls to add to, or nil for that of the current frame.
func (f *funcCompiler) compileDeferOrGo(mode callMode, stack ssa.Value, out, args regs, find func(t *thread, pregs, nregs rtype.Pointer) (target, regs)) {
	var list regs
	if stack != nil {
		list = f.operand(stack)
	}
	caller := f.code
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		callee, recv := find(t, pregs, nregs)
		size := args.plus(recv)
		d := &deferred{target: callee, callSize: caller.callSize}
		d.target.code.compiled()
		if size.ptr > 0 {
			d.ptrs = append(d.ptrs, rtype.Slice[rtype.Pointer](rtype.Add(pregs, int(out.ptr)*8), int(size.ptr))...)
		}
		if size.num > 0 {
			d.nums = append(d.nums, rtype.Slice[uint64](rtype.Add(nregs, int(out.num)*8), int(size.num))...)
		}
		if mode == callGo {
			t.machine.startGoroutine(t.run, d, nil)
			return
		}
		l := t.frames[t.top].deferredCalls()
		if stack != nil {
			l = rtype.As[deferList](*rtype.At[rtype.Pointer](pregs, list.ptr*8))
		}
		d.next, l.top = l.top, d
	})
}

// startGoroutine executes a call in a new goroutine of the program. The goroutine then calls done,
// unless done is nil or the call has failed.
func (m *Machine) startGoroutine(r *run, d *deferred, done func()) {
	r.goroutineStarted()
	go func() {
		defer r.goroutineEnded()
		t := newThread(m, r)
		hasEnded := r.guard(func() {
			t.placeArguments(d)
			t.call(d.target)
		})
		if hasEnded && done != nil {
			r.guard(done)
		}
	}()
}

// guard calls f, and makes its panic the error of the run. It reports whether f has returned or
// called runtime.Goexit.
func (r *run) guard(f func()) (hasEnded bool) {
	defer func() {
		switch x := recover().(type) {
		case nil, goexitPanic:
			hasEnded = true
		case stopPanic: // the run has been stopped, and has its error already
		default:
			r.fail(r.panicToError(x))
		}
	}()
	f()
	return true
}

// funcTarget returns the function that a function value calls.
func (t *thread) funcTarget(ft *vmType, p rtype.Pointer) target {
	if p == nil {
		panicNilDereference()
	}
	if fn := rtype.FuncOf(p); fn != nil {
		if b, ok := fn.Body.(*closureBody); ok {
			return target{b.code().compiled(), fn}
		}
	}
	// The value is a native function.
	sig := ft.goType.Underlying().(*types.Signature)
	stored := p // the address of p itself would move it to the heap in each call
	native := t.machine.nativeCaller(rtype.Value(ft.runtimeType, rtype.PointerTo(&stored)), sig, nil)
	c := &funcCode{machine: t.machine, native: native, isAdapter: rtype.IsAdapter(p)}
	c.ready.Store(true)
	return target{code: c}
}

// methodTarget finds the method that a site calls on the interface value at w. It stores the
// receiver after the arguments, which begin at pregs and nregs. It returns the method and the shape
// of the receiver.
func (t *thread) methodTarget(s *invokeSite, w, pregs, nregs rtype.Pointer) (target, *shape) {
	word, data := *rtype.At[rtype.Pointer](w, 0), *rtype.At[rtype.Pointer](w, 8)
	if word == nil {
		panicNilDereference()
	}
	x := s.findCached(word)
	if x == nil {
		x = s.findUncached(t.machine, word)
	}
	p := rtype.Add(pregs, int(s.argSize.ptr)*8)
	switch {
	// The data word is the value itself, such as an array of one pointer, but the callee expects a
	// box.
	case x.direct && x.shape.boxed:
		box := rtype.New(x.shape.runtimeType)
		*rtype.As[rtype.Pointer](box) = data
		*rtype.As[rtype.Pointer](p) = box
	case x.direct || x.shape.boxed:
		*rtype.As[rtype.Pointer](p) = data
	default:
		x.shape.load(p, rtype.Add(nregs, int(s.argSize.num)*8), data)
	}
	return target{code: x.code}, x.shape
}

// resolveMethod finds the method that a site calls for a type word.
func (m *Machine) resolveMethod(s *invokeSite, word rtype.Pointer) *invokeTarget {
	ty := word
	if s.iface.hasMethods() {
		ty = rtype.ItabType(word)
	}
	out := &invokeTarget{typeWord: word, direct: rtype.IsDirectIface(ty)}
	if set, ok := m.types.methodSets.Load(ty); ok { // the VM has built the type
		set := set.(*methodSet)
		if sel := set.byName[s.name]; sel != nil {
			out.code = m.codeOf(m.prog.MethodValue(sel)).compiled()
			out.shape = m.typeOf(set.recvType).shape
			if out.code.native == nil {
				out.recv = out.receiverKind()
			}
			return out
		}
	}
	rt := rtype.Reflect(ty)
	out.shape = nativeReceiverShape(rt)
	out.code = m.nativeMethodCode(rt, s.name, s.sig, out.shape)
	return out
}

// receiverKind returns the recvKind for a method that the VM executes.
func (x *invokeTarget) receiverKind() recvKind {
	scalars := x.shape.scalars
	isOnly := func(k scalarKind) bool { return len(scalars) == 1 && scalars[0].kind == k }
	switch {
	case x.direct && x.shape.boxed:
		return recvOther
	case x.direct || x.shape.boxed:
		return recvPointer
	case len(scalars) == 0:
		return recvEmpty
	case isOnly(scalar64) && scalars[0].offset == 0:
		return recvNumber
	case x.shape.isWords():
		return recvWords
	case isOnly(scalarStr) || isOnly(scalarSlice):
		return recvPointerFirst
	}
	return recvOther
}

// nativeReceiverShape returns the shape of a receiver whose type belongs to native code. Such a
// receiver stays in memory.
func nativeReceiverShape(rt reflect.Type) *shape {
	t := rtype.TypeOf(rt)
	if rtype.IsDirectIface(t) && rt.Kind() != reflect.Struct && rt.Kind() != reflect.Array {
		s := scalarShape(scalarPtr)
		s.runtimeType = t
		return s
	}
	return boxedShape(t)
}

// callNative calls a native function whose arguments begin at pointer register p and number
// register n of the thread.
func (t *thread) callNative(callee target, p, n int) {
	pregs, nregs := t.registersAt(p, n)
	callee.code.native(t, pregs, nregs)
	t.checkStop()
}
