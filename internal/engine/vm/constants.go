package vm

import (
	"go/constant"
	"go/types"
	"math"
	"unicode/utf8"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file loads constants into registers. A number of 32 bits fits into the instruction. Larger
// numbers, pointers and types go into tables of the funcCode, and the instruction has their index.

// isConstant reports whether v is known at compile time: a constant, or the address of a package
// variable or a function. No ssa instruction computes such a value, so it has no registers yet.
func isConstant(v ssa.Value) bool {
	switch v.(type) {
	case *ssa.Const, *ssa.Global, *ssa.Function:
		return true
	}
	return false
}

// constantOperand returns registers that hold a constant for the instruction being compiled.
// Outside loops, it emits the load at this place.
func (f *funcCompiler) constantOperand(v ssa.Value) regs {
	if f.order.loopDepth[f.block.Index] > 0 {
		return f.loopConstant(v)
	}
	var dst regs
	if size := f.shapeOf(v).size; f.constantsKeepRegs {
		dst = f.newRegisters(size)
	} else {
		dst = f.temporary(size)
	}
	f.emitConstant(dst, v)
	return dst
}

// loopConstant returns the registers of a constant in a loop. The prologue loads it only once.
func (f *funcCompiler) loopConstant(v ssa.Value) regs {
	key := f.constKeyOf(v)
	if at, ok := f.constRegs[key]; ok {
		return at
	}
	dst := f.newRegisters(f.shapeOf(v).size)
	// emitConstant appends to f.code, so the prologue takes the place of the body meanwhile.
	body, bodyOrigins := f.code.instrs, f.code.origins
	f.code.instrs, f.code.origins = f.prologue, nil
	f.emitConstant(dst, v)
	f.prologue = f.code.instrs
	f.code.instrs, f.code.origins = body, bodyOrigins
	f.constRegs[key] = dst
	return dst
}

// constKey identifies a constant by its type and value.
type constKey struct {
	typ   *vmType
	value string
}

func (f *funcCompiler) constKeyOf(v ssa.Value) any {
	c, ok := v.(*ssa.Const)
	if !ok {
		return v
	}
	key := constKey{typ: f.typeOf(c.Type())}
	if c.Value != nil {
		key.value = c.Value.ExactString()
	}
	return key
}

// emitConstant emits instructions that load a constant, or the address of a variable or function.
func (f *funcCompiler) emitConstant(dst regs, v ssa.Value) {
	switch v := v.(type) {
	case *ssa.Global:
		f.emitPtr(dst.ptr, f.machine.globalAddr(v))
	case *ssa.Function:
		f.emitPtr(dst.ptr, f.machine.funcValue(v))
	case *ssa.Const:
		f.emitSSAConst(dst, v)
	}
}

func (f *funcCompiler) emitSSAConst(dst regs, c *ssa.Const) {
	s := f.shapeOf(c)
	if c.Value == nil { // the zero value of any type
		f.emitZero(dst, s)
		return
	}
	basic, ok := c.Type().Underlying().(*types.Basic)
	if !ok {
		f.fail("the vm engine does not support the constant %s", c)
	}
	switch {
	case basic.Info()&types.IsString != 0:
		text := constString(c)
		f.emitPtr(dst.ptr, rtype.StringData(text))
		f.emitNum(dst.num, uint64(len(text)))
	case basic.Info()&types.IsComplex != 0:
		z := c.Complex128()
		re, im := math.Float64bits(real(z)), math.Float64bits(imag(z))
		if basic.Kind() == types.Complex64 {
			re, im = uint64(math.Float32bits(float32(real(z)))), uint64(math.Float32bits(float32(imag(z))))
		}
		f.emitNum(dst.num, re)
		f.emitNum(dst.num+1, im)
	case basic.Kind() == types.UnsafePointer:
		f.emitPtr(dst.ptr, rtype.ToPointer(c.Uint64()))
	default:
		n, _ := f.constBits(c)
		f.emitNum(dst.num, n)
	}
}

func (f *funcCompiler) emitZero(dst regs, s *shape) {
	if s.boxed { // the register holds the address of the value, which nobody changes
		f.emitPtr(dst.ptr, rtype.New(s.runtimeType))
		return
	}
	for i := range s.size.ptr {
		f.emit(instr{op: opNil, a: (dst.ptr + i) * regSize})
	}
	for i := range s.size.num {
		f.emitNum(dst.num+i, 0)
	}
}

// emitPtr emits the load of a pointer into the pointer register with the number dst.
func (f *funcCompiler) emitPtr(dst int32, p rtype.Pointer) {
	if p == nil {
		f.emit(instr{op: opNil, a: dst * regSize})
		return
	}
	f.emit(instr{op: opConstPtr, a: dst * regSize, b: f.ptrIndex(p)})
}

// emitNum emits the load of 64 bits into the number register with the number dst.
func (f *funcCompiler) emitNum(dst int32, bits uint64) {
	if fitsOperand(int64(bits)) {
		f.emit(instr{op: opConstInt32, a: dst * regSize, b: int32(bits)})
		return
	}
	f.emit(instr{op: opConstNum, a: dst * regSize, b: f.numIndex(bits)})
}

// constBits returns the value of a constant as it appears in a number register. It returns false
// for values that are not constants of one number register.
func (f *funcCompiler) constBits(v ssa.Value) (uint64, bool) {
	c, ok := v.(*ssa.Const)
	if !ok {
		return 0, false
	}
	basic, ok := c.Type().Underlying().(*types.Basic)
	if !ok {
		return 0, false
	}
	info := basic.Info()
	if c.Value == nil { // the zero value
		return 0, info&(types.IsBoolean|types.IsInteger|types.IsFloat) != 0
	}
	switch {
	case info&types.IsBoolean != 0:
		if c.Value.String() == "true" {
			return 1, true
		}
		return 0, true
	case info&types.IsUnsigned != 0:
		return c.Uint64(), true
	case info&types.IsInteger != 0:
		return uint64(c.Int64()), true
	case basic.Kind() == types.Float32:
		return uint64(math.Float32bits(constFloat32(c))), true
	case info&types.IsFloat != 0:
		return math.Float64bits(c.Float64()), true
	}
	return 0, false
}

// smallConst returns an integer constant. It returns false if v is not one, or if it does not fit
// into an operand of an instruction.
func (f *funcCompiler) smallConst(v ssa.Value) (int32, bool) {
	basic, ok := v.Type().Underlying().(*types.Basic)
	if !ok || basic.Info()&types.IsInteger == 0 {
		return 0, false
	}
	bits, ok := f.constBits(v)
	return int32(bits), ok && fitsOperand(int64(bits))
}

// constString returns the value of a constant of a string type. Package ssa can leave an integer
// there, as for string(rune(65)), which stands for its character.
func constString(c *ssa.Const) string {
	if c.Value.Kind() == constant.Int {
		n, ok := constant.Int64Val(c.Value)
		if !ok || n < 0 || n > utf8.MaxRune {
			n = utf8.RuneError
		}
		return string(rune(n))
	}
	return constant.StringVal(c.Value)
}

func constFloat32(c *ssa.Const) float32 {
	v, _ := constant.Float32Val(constant.ToFloat(c.Value))
	return v
}

// ptrIndex returns the index of a pointer in its table, and adds it if necessary. numIndex and
// typeIndex do the same for their tables.
func (f *funcCompiler) ptrIndex(p rtype.Pointer) int32 {
	i, ok := f.ptrIndexes[p]
	if !ok {
		i = int32(len(f.code.ptrs))
		f.ptrIndexes[p] = i
		f.code.ptrs = append(f.code.ptrs, p)
	}
	return i
}

func (f *funcCompiler) numIndex(n uint64) int32 {
	i, ok := f.numIndexes[n]
	if !ok {
		i = int32(len(f.code.nums))
		f.numIndexes[n] = i
		f.code.nums = append(f.code.nums, n)
	}
	return i
}

func (f *funcCompiler) typeIndex(t *vmType) int32 {
	i, ok := f.typeIndexes[t]
	if !ok {
		i = int32(len(f.code.types))
		f.typeIndexes[t] = i
		f.code.types = append(f.code.types, t)
	}
	return i
}
