package vm

import (
	"go/token"
	"reflect"
	"runtime"
	"sync"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file replaces the functions of package runtime that inspect the stack, such as
// runtime.Caller, so that they show the program's calls and not those of the interpreter. They work
// with invented program counters. Each function finds its arguments at the start of pregs and
// nregs, and overwrites them with its results.

// pcTable contains the program counters that runtime.Caller and similar functions have returned.
// Each one denotes an instruction of a VM function.
type pcTable struct {
	mu        sync.Mutex
	locations []codeLocation
	index     map[codeLocation]int
	funcs     map[*funcCode]*funcInfo
}

// codeLocation is a place in a function: an instruction, or entryInstr for its beginning.
type codeLocation struct {
	code  *funcCode
	instr int
}

// entryInstr denotes the beginning of a function.
const entryInstr = -1

// basePC is the smallest program counter in a pcTable. Native code has no such addresses.
const basePC = 1 << 50

// pcOf returns the program counter of an instruction. As in native code, it is one more than the
// address of the call.
func (x *pcTable) pcOf(c codeLocation) uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	i, ok := x.index[c]
	if !ok {
		if x.index == nil {
			x.index = map[codeLocation]int{}
		}
		i = len(x.locations)
		x.index[c] = i
		x.locations = append(x.locations, c)
	}
	return basePC + 2*uint64(i) + 1
}

func (x *pcTable) lookup(pc uint64) (codeLocation, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i := int(pc-basePC) / 2; pc >= basePC && i < len(x.locations) {
		return x.locations[i], true
	}
	return codeLocation{}, false
}

// runtimeFunc returns the memory behind the *runtime.Func of a function. It is always the same for
// one function.
func (x *pcTable) runtimeFunc(c *funcCode) rtype.Pointer {
	x.mu.Lock()
	defer x.mu.Unlock()
	f := x.funcs[c]
	if f == nil {
		if x.funcs == nil {
			x.funcs = map[*funcCode]*funcInfo{}
		}
		f = &funcInfo{code: c}
		x.funcs[c] = f
	}
	return rtype.PointerTo(f)
}

// panicCode represents the Go runtime in a list of calls, between a panic and the deferred
// functions that it runs.
var panicCode = &funcCode{name: "runtime.gopanic"}

// callStack returns the calls of a thread, innermost first. If a panic runs a deferred function,
// the calls that the panic has interrupted come after that function.
func (t *thread) callStack() []codeLocation {
	var out, calls []codeLocation
	for i := t.top; i >= 0; i-- {
		f := &t.frames[i]
		calls = appendCalls(calls[:0], codeLocation{f.code, max(t.instrIndex(i), 0)})
		for _, l := range calls {
			if !l.code.isWrapper { // like Go, hide the functions that only forward a call
				out = append(out, l)
			}
		}
		if f.code.isWrapper {
			continue
		}
		if f.flags&flagUnwinding != 0 && f.deferPanic != nil { // a panic runs this frame
			out = append(out, codeLocation{code: panicCode})
			return append(out, f.deferPanic.callStack...)
		}
	}
	return out
}

func (t *thread) fileLine(c codeLocation) (file string, line int) {
	if c.code == panicCode {
		return "runtime/panic.go", 1
	}
	if c.instr >= len(c.code.origins) || t.machine.options.Fset == nil {
		return "", 0
	}
	var p token.Position
	if c.instr == entryInstr {
		p = t.machine.options.Fset.Position(c.code.fn.Pos())
	} else {
		p = t.machine.options.Fset.Position(c.code.origins[c.instr].pos)
	}
	if p.Filename == "" {
		p.Filename = "??" // the source contains a line directive without a file name
	}
	return p.Filename, p.Line
}

// funcInfo is the memory behind a *runtime.Func of the program.
type funcInfo struct {
	_    [64]byte
	code *funcCode
}

// addRuntimeIntrinsics adds the functions of package runtime that inspect the stack.
func addRuntimeIntrinsics() {
	intrinsics["runtime.Caller"] = sameForAll(func(t *thread, pregs, nregs rtype.Pointer) {
		skip := *rtype.At[int64](nregs, 0)
		list := t.callStack()
		ok := skip >= 0 && skip < int64(len(list))
		var pc uint64
		var file string
		var line int
		if ok {
			pc = t.machine.programCounters.pcOf(list[skip])
			file, line = t.fileLine(list[skip])
		}
		// The results are pc, file, line and ok.
		*rtype.At[uint64](nregs, 0) = pc
		setString(pregs, rtype.Add(nregs, 8), regs{}, file)
		*rtype.At[int64](nregs, 16) = int64(line)
		setBool(nregs, 24, ok)
	})
	intrinsics["runtime.Callers"] = sameForAll(func(t *thread, pregs, nregs rtype.Pointer) {
		pcs := rtype.Slice[uintptr](*rtype.At[rtype.Pointer](pregs, 0), int(*rtype.At[uint64](nregs, 8)))
		n := 0
		list := t.callStack()
		// The argument skip counts runtime.Callers itself, which is not in the list. It has the
		// index -1 here.
		for i := int(*rtype.At[int64](nregs, 0)) - 1; i < len(list) && n < len(pcs); i++ {
			pcs[n] = uintptr(basePC)
			if i >= 0 {
				pcs[n] = uintptr(t.machine.programCounters.pcOf(list[i]))
			}
			n++
		}
		*rtype.At[uint64](nregs, 0) = uint64(n)
	})
	intrinsics["runtime.FuncForPC"] = sameForAll(func(t *thread, pregs, nregs rtype.Pointer) {
		if c, ok := t.machine.programCounters.lookup(*rtype.At[uint64](nregs, 0)); ok {
			*rtype.At[rtype.Pointer](pregs, 0) = t.machine.programCounters.runtimeFunc(c.code)
			return
		}
		*rtype.At[rtype.Pointer](pregs, 0) = nil
	})
	intrinsics["(*runtime.Func).Name"] = sameForAll(func(_ *thread, pregs, nregs rtype.Pointer) {
		name := ""
		if p := *rtype.At[rtype.Pointer](pregs, 0); p != nil {
			name = rtype.As[funcInfo](p).code.name
		}
		setString(pregs, nregs, regs{}, name)
	})
	intrinsics["(*runtime.Func).Entry"] = sameForAll(func(t *thread, pregs, nregs rtype.Pointer) {
		*rtype.At[uint64](nregs, 0) = t.machine.programCounters.pcOf(codeLocation{rtype.As[funcInfo](nonNilReceiver(pregs)).code, entryInstr})
	})
	intrinsics["(reflect.Value).Pointer"] = reflectValuePointer
	intrinsics["(*runtime.Func).FileLine"] = sameForAll(func(t *thread, pregs, nregs rtype.Pointer) {
		c, _ := t.machine.programCounters.lookup(*rtype.At[uint64](nregs, 0))
		file, line := "", 0
		if c.code != nil {
			file, line = t.fileLine(c)
		}
		setString(pregs, nregs, regs{}, file)
		*rtype.At[int64](nregs, 8) = int64(line)
	})
	intrinsics["runtime.CallersFrames"] = sameForAll(func(_ *thread, pregs, nregs rtype.Pointer) {
		pcs := rtype.Slice[uintptr](*rtype.At[rtype.Pointer](pregs, 0), int(*rtype.At[uint64](nregs, 0)))
		*rtype.At[rtype.Pointer](pregs, 0) = rtype.PointerTo(&callersFrames{pcs: pcs})
	})
	intrinsics["(*runtime.Frames).Next"] = sameForAll(nextFrame)
}

// callersFrames is the memory behind a *runtime.Frames of the program.
type callersFrames struct{ pcs []uintptr }

func nextFrame(t *thread, pregs, nregs rtype.Pointer) {
	x := rtype.As[callersFrames](*rtype.At[rtype.Pointer](pregs, 0))
	box := rtype.New(rtype.TypeOf(reflect.TypeFor[runtime.Frame]()))
	if len(x.pcs) > 0 {
		pc := x.pcs[0]
		x.pcs = x.pcs[1:]
		f := rtype.As[runtime.Frame](box)
		f.PC = pc
		if c, ok := t.machine.programCounters.lookup(uint64(pc)); ok {
			f.Function = c.code.name
			f.Func = rtype.As[runtime.Func](t.machine.programCounters.runtimeFunc(c.code))
			f.File, f.Line = t.fileLine(c)
		}
	}
	*rtype.At[rtype.Pointer](pregs, 0) = box
	setBool(nregs, 0, len(x.pcs) > 0)
}

// reflectValuePointer implements the method Pointer of reflect.Value. All function values of the VM
// have the same machine code, so this function returns a different program counter for each of
// them.
func reflectValuePointer(m *Machine, fn *ssa.Function) nativeFunc {
	s := m.typeOf(fn.Signature.Recv().Type()).shape
	rt := reflect.TypeFor[reflect.Value]()
	return func(t *thread, pregs, nregs rtype.Pointer) {
		v := valueFromRegs(rt, s, pregs, nregs, regs{}).Interface().(reflect.Value)
		if v.Kind() == reflect.Func && !v.IsNil() {
			if f := rtype.FuncOf(rtype.PointerWord(v)); f != nil {
				if b, ok := f.Body.(*closureBody); ok {
					*rtype.At[uint64](nregs, 0) = t.machine.programCounters.pcOf(codeLocation{b.code(), entryInstr})
					return
				}
			}
		}
		*rtype.At[uint64](nregs, 0) = uint64(v.Pointer())
	}
}
