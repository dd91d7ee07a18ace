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
// with invented program counters. Each finds its arguments in the first pointer registers and
// number registers, counted separately, and overwrites them with its results.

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

// pcOf returns the program counter of a location. Location i has the invented address basePC+2*i.
// As in native code, the program counter is one more than the address of the call.
func (t *pcTable) pcOf(location codeLocation) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	i, ok := t.index[location]
	if !ok {
		if t.index == nil {
			t.index = map[codeLocation]int{}
		}
		i = len(t.locations)
		t.index[location] = i
		t.locations = append(t.locations, location)
	}
	return basePC + 2*uint64(i) + 1
}

// lookup returns the location of a program counter, or of the address before it.
func (t *pcTable) lookup(pc uint64) (codeLocation, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := int(pc-basePC) / 2; pc >= basePC && i < len(t.locations) {
		return t.locations[i], true
	}
	return codeLocation{}, false
}

// funcInfo is the memory behind a *runtime.Func of the program.
type funcInfo struct {
	_    [64]byte // zeros in the place where native code would look for the runtime's fields
	code *funcCode
}

// runtimeFunc returns the memory behind the *runtime.Func of a function. It is always the same for
// one function.
func (t *pcTable) runtimeFunc(code *funcCode) rtype.Pointer {
	t.mu.Lock()
	defer t.mu.Unlock()
	info := t.funcs[code]
	if info == nil {
		if t.funcs == nil {
			t.funcs = map[*funcCode]*funcInfo{}
		}
		info = &funcInfo{code: code}
		t.funcs[code] = info
	}
	return rtype.PointerTo(info)
}

// panicCode represents the Go runtime in a list of calls, between a panic and the deferred
// functions that it runs.
var panicCode = &funcCode{name: "runtime.gopanic"}

// callStack returns the calls of a thread, innermost first. If a panic runs a deferred function,
// the calls that the panic has interrupted come after that function.
func (t *thread) callStack() []codeLocation {
	var stack, calls []codeLocation
	for i := t.top; i >= 0; i-- {
		fr := &t.frames[i]
		calls = appendCalls(calls[:0], codeLocation{fr.code, max(t.instrIndex(i), 0)})
		for _, call := range calls {
			if !call.code.isWrapper { // like Go, hide the functions that only forward a call
				stack = append(stack, call)
			}
		}
		if fr.code.isWrapper {
			continue
		}
		if fr.flags&flagUnwinding != 0 && fr.deferPanic != nil { // a panic runs this frame
			stack = append(stack, codeLocation{code: panicCode})
			return append(stack, fr.deferPanic.callStack...)
		}
	}
	return stack
}

func (t *thread) fileLine(location codeLocation) (file string, line int) {
	if location.code == panicCode {
		return "runtime/panic.go", 1
	}
	if location.instr >= len(location.code.origins) || t.machine.options.Fset == nil {
		return "", 0
	}
	var position token.Position
	if location.instr == entryInstr {
		position = t.machine.options.Fset.Position(location.code.fn.Pos())
	} else {
		position = t.machine.options.Fset.Position(location.code.origins[location.instr].pos)
	}
	if position.Filename == "" {
		position.Filename = "??" // the source contains a line directive without a file name
	}
	return position.Filename, position.Line
}

// addRuntimeIntrinsics adds the functions of package runtime that inspect the stack.
func addRuntimeIntrinsics() {
	intrinsics["runtime.Caller"] = fixedIntrinsic(runtimeCaller)
	intrinsics["runtime.Callers"] = fixedIntrinsic(runtimeCallers)
	intrinsics["runtime.FuncForPC"] = fixedIntrinsic(funcForPC)
	intrinsics["(*runtime.Func).Name"] = fixedIntrinsic(funcName)
	intrinsics["(*runtime.Func).Entry"] = fixedIntrinsic(funcEntry)
	intrinsics["(*runtime.Func).FileLine"] = fixedIntrinsic(funcFileLine)
	intrinsics["runtime.CallersFrames"] = fixedIntrinsic(newCallersFrames)
	intrinsics["(*runtime.Frames).Next"] = fixedIntrinsic(nextFrame)
	intrinsics["(reflect.Value).Pointer"] = reflectValuePointer
}

// runtimeCaller implements Caller(skip int) (pc uintptr, file string, line int, ok bool).
func runtimeCaller(t *thread, ptrRegs, numRegs rtype.Pointer) {
	skip := intAt(numRegs, regs{})
	stack := t.callStack()
	ok := skip >= 0 && skip < len(stack)
	var pc uint64
	var file string
	var line int
	if ok {
		pc = t.machine.programCounters.pcOf(stack[skip])
		file, line = t.fileLine(stack[skip])
	}
	*rtype.At[uint64](numRegs, 0) = pc
	setString(ptrRegs, numRegs, regs{num: 1}, file)
	setInt(numRegs, regs{num: 2}, line)
	setBool(numRegs, 3*regSize, ok)
}

// runtimeCallers implements Callers(skip int, pcs []uintptr) int.
func runtimeCallers(t *thread, ptrRegs, numRegs rtype.Pointer) {
	skip, pcs := intAt(numRegs, regs{}), sliceAt[uintptr](ptrRegs, numRegs, regs{num: 1})
	stack := t.callStack()
	count := 0
	// skip counts runtime.Callers itself, which is not on the stack. It has the index -1 here.
	for i := skip - 1; i < len(stack) && count < len(pcs); i++ {
		pcs[count] = uintptr(basePC) // a placeholder, which stays only for runtime.Callers itself
		if i >= 0 {
			pcs[count] = uintptr(t.machine.programCounters.pcOf(stack[i]))
		}
		count++
	}
	setInt(numRegs, regs{}, count)
}

// funcForPC implements FuncForPC(pc uintptr) *Func.
func funcForPC(t *thread, ptrRegs, numRegs rtype.Pointer) {
	var result rtype.Pointer
	if location, ok := t.machine.programCounters.lookup(uint64At(numRegs, regs{})); ok {
		result = t.machine.programCounters.runtimeFunc(location.code)
	}
	*rtype.At[rtype.Pointer](ptrRegs, 0) = result
}

// funcName implements (*Func).Name() string, which allows a nil receiver.
func funcName(_ *thread, ptrRegs, numRegs rtype.Pointer) {
	name := ""
	if recv := pointerAt(ptrRegs, regs{}); recv != nil {
		name = rtype.As[funcInfo](recv).code.name
	}
	setString(ptrRegs, numRegs, regs{}, name)
}

// funcEntry implements (*Func).Entry() uintptr.
func funcEntry(t *thread, ptrRegs, numRegs rtype.Pointer) {
	code := rtype.As[funcInfo](nonNilReceiver(ptrRegs)).code
	*rtype.At[uint64](numRegs, 0) = t.machine.programCounters.pcOf(codeLocation{code: code, instr: entryInstr})
}

// funcFileLine implements (*Func).FileLine(pc uintptr) (file string, line int).
func funcFileLine(t *thread, ptrRegs, numRegs rtype.Pointer) {
	location, _ := t.machine.programCounters.lookup(uint64At(numRegs, regs{}))
	file, line := "", 0
	if location.code != nil {
		file, line = t.fileLine(location)
	}
	setString(ptrRegs, numRegs, regs{}, file)
	setInt(numRegs, regs{num: 1}, line)
}

// callersFrames is the memory behind a *runtime.Frames of the program.
type callersFrames struct{ pcs []uintptr }

// newCallersFrames implements CallersFrames(pcs []uintptr) *Frames.
func newCallersFrames(_ *thread, ptrRegs, numRegs rtype.Pointer) {
	pcs := sliceAt[uintptr](ptrRegs, numRegs, regs{})
	*rtype.At[rtype.Pointer](ptrRegs, 0) = rtype.PointerTo(&callersFrames{pcs: pcs})
}

// nextFrame implements (*Frames).Next() (frame Frame, more bool). A Frame is too large for
// registers, so the result is the address of a copy, its box.
func nextFrame(t *thread, ptrRegs, numRegs rtype.Pointer) {
	frames := rtype.As[callersFrames](*rtype.At[rtype.Pointer](ptrRegs, 0))
	box := rtype.New(rtype.TypeOf(reflect.TypeFor[runtime.Frame]()))
	if len(frames.pcs) > 0 {
		pc := frames.pcs[0]
		frames.pcs = frames.pcs[1:]
		result := rtype.As[runtime.Frame](box)
		result.PC = pc
		if location, ok := t.machine.programCounters.lookup(uint64(pc)); ok {
			result.Function = location.code.name
			result.Func = rtype.As[runtime.Func](t.machine.programCounters.runtimeFunc(location.code))
			result.File, result.Line = t.fileLine(location)
		}
	}
	*rtype.At[rtype.Pointer](ptrRegs, 0) = box
	setBool(numRegs, 0, len(frames.pcs) > 0)
}

// reflectValuePointer implements the method Pointer of reflect.Value. All function values of the VM
// have the same machine code, so the real method could not tell them apart. This one returns the
// invented program counter of the function's entry.
func reflectValuePointer(m *Machine, fn *ssa.Function) nativeFunc {
	recvShape := m.typeOf(fn.Signature.Recv().Type()).shape
	rt := reflect.TypeFor[reflect.Value]()
	return func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		v := valueFromRegs(rt, recvShape, ptrRegs, numRegs, regs{}).Interface().(reflect.Value)
		if v.Kind() == reflect.Func && !v.IsNil() {
			if closure := rtype.FuncOf(rtype.PointerWord(v)); closure != nil {
				if body, ok := closure.Body.(*closureBody); ok {
					*rtype.At[uint64](numRegs, 0) = t.machine.programCounters.pcOf(codeLocation{body.code(), entryInstr})
					return
				}
			}
		}
		*rtype.At[uint64](numRegs, 0) = uint64(v.Pointer())
	}
}
