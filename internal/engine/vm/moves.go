package vm

import (
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file copies values between registers, and between registers and memory. That takes one
// instruction for each scalar, such as a field of a struct. A large value is boxed instead: a
// register holds the address of a copy. bytecode.go defines the operands a to d.

// copyInto copies v to the registers dst, which no other value may use.
func (f *funcCompiler) copyInto(dst regs, v ssa.Value) {
	if isConstant(v) {
		f.emitConstant(dst, v)
		return
	}
	f.emitMove(dst, f.operand(v), f.shapeOf(v).size)
}

func (f *funcCompiler) emitMove(dst, src, size regs) {
	for i := range size.ptr {
		if dst.ptr != src.ptr {
			f.emit(instr{op: opMoveP, a: (dst.ptr + i) * regSize, b: (src.ptr + i) * regSize})
		}
	}
	for i := range size.num {
		if dst.num != src.num {
			f.emit(instr{op: opMoveN, a: (dst.num + i) * regSize, b: (src.num + i) * regSize})
		}
	}
}

var loadOps = map[scalarKind]op{
	scalarI8: opLoadI8, scalarI16: opLoadI16, scalarI32: opLoadI32, scalar64: opLoad64, scalarU8: opLoadU8, scalarU16: opLoadU16,
	scalarU32: opLoadU32, scalarF32: opLoadU32, scalarPtr: opLoadPtr, scalarStr: opLoadStr, scalarSlice: opLoadSlice, scalarIface: opLoadIface,
}

var storeOps = map[scalarKind]op{
	scalarI8: opStore8, scalarI16: opStore16, scalarI32: opStore32, scalar64: opStore64, scalarU8: opStore8, scalarU16: opStore16,
	scalarU32: opStore32, scalarF32: opStore32, scalarPtr: opStorePtr, scalarStr: opStoreStr, scalarSlice: opStoreSlice, scalarIface: opStoreIface,
}

// emitNilCheck emits an instruction that panics if a pointer register is nil.
func (f *funcCompiler) emitNilCheck(pointerReg int32) {
	// opFieldAddr checks its pointer. Nobody reads its result.
	f.emit(instr{op: opFieldAddr, a: f.temporary(regs{ptr: 1}).ptr * regSize, b: pointerReg * regSize})
}

// emitLoad emits the load of a value from the address in pointer register base, plus offset bytes.
func (f *funcCompiler) emitLoad(dst regs, base, offset int32, typ *vmType) {
	if typ.boxed {
		f.emit(instr{op: opLoadBoxed, a: dst.ptr * regSize, b: base * regSize, c: offset, d: f.typeIndex(typ)})
		return
	}
	if len(typ.scalars) == 0 { // an empty value has no instruction that would check the address
		f.emitNilCheck(base)
	}
	for _, part := range typ.scalars {
		f.emit(part.loadInstr(dst, base, offset))
	}
}

// loadInstr returns the instruction of emitLoad for one scalar.
func (s scalar) loadInstr(dst regs, base, offset int32) instr {
	at := dst.plus(s.regs)
	inst := instr{op: loadOps[s.kind], a: at.ptr * regSize, b: base * regSize, c: offset + s.offset}
	switch {
	case s.kind.isNumber():
		inst.a = at.num * regSize
	case s.kind == scalarStr || s.kind == scalarSlice:
		inst.d = at.num * regSize
	}
	return inst
}

// emitStore emits the store of a value to the address in pointer register base, plus offset bytes.
func (f *funcCompiler) emitStore(base, offset int32, src regs, typ *vmType) {
	if typ.boxed {
		f.emit(instr{op: opStoreBoxed, a: base * regSize, b: src.ptr * regSize, c: offset, d: f.typeIndex(typ)})
		return
	}
	if len(typ.scalars) == 0 { // an empty value has no instruction that would check the address
		f.emitNilCheck(base)
	}
	for _, part := range typ.scalars {
		at := src.plus(part.regs)
		inst := instr{op: storeOps[part.kind], a: base * regSize, b: at.ptr * regSize, c: offset + part.offset, d: at.num * regSize}
		if part.kind.isNumber() {
			inst.b = at.num * regSize
		}
		f.emit(inst)
	}
}

// regMove copies one register to another of the same kind.
type regMove struct {
	isPtr    bool
	dst, src int32 // numbers of the registers
}

// parallelAssignment collects the parts of an assignment such as "a, b = b, a", each of which must
// read the old values.
type parallelAssignment struct {
	moves     []regMove
	constants []constantLoad
}

type constantLoad struct {
	dst   regs
	value ssa.Value
}

func (f *funcCompiler) addAssignment(assignment *parallelAssignment, dst regs, v ssa.Value) {
	if isConstant(v) {
		assignment.constants = append(assignment.constants, constantLoad{dst: dst, value: v})
		return
	}
	src, size := f.operand(v), f.shapeOf(v).size
	for i := range size.ptr {
		assignment.moves = append(assignment.moves, regMove{isPtr: true, dst: dst.ptr + i, src: src.ptr + i})
	}
	for i := range size.num {
		assignment.moves = append(assignment.moves, regMove{dst: dst.num + i, src: src.num + i})
	}
}

func (f *funcCompiler) emitAssignment(assignment parallelAssignment) {
	f.emitParallelMoves(assignment.moves)
	// Constants are loaded last, because a move may still need the old value of their registers.
	for _, load := range assignment.constants {
		f.emitConstant(load.dst, load.value)
	}
}

// emitParallelMoves emits moves in an order in which each one reads the old value of its source.
func (f *funcCompiler) emitParallelMoves(moves []regMove) {
	for len(moves) > 0 {
		var blocked []regMove
		for i, move := range moves {
			if move.dst == move.src {
				continue
			}
			if isBlocked(move, moves) {
				blocked = append(blocked, move)
				continue
			}
			f.emitRegMove(move)
			moves[i].src = move.dst // the move is done, and no longer blocks others
		}
		if len(blocked) == len(moves) { // only cycles are left
			f.breakCycle(blocked)
		}
		moves = blocked
	}
}

// isBlocked reports whether a move would overwrite a register that a pending move must still read.
// A move is pending if its source is not its destination.
func isBlocked(move regMove, moves []regMove) bool {
	return slices.ContainsFunc(moves, func(other regMove) bool {
		return other.isPtr == move.isPtr && other.src == move.dst && other.dst != other.src
	})
}

// breakCycle makes all moves read the source of the first one from a temporary copy.
func (f *funcCompiler) breakCycle(moves []regMove) {
	first := moves[0]
	var temp int32
	if first.isPtr {
		temp = f.temporary(regs{ptr: 1}).ptr
	} else {
		temp = f.temporary(regs{num: 1}).num
	}
	f.emitRegMove(regMove{isPtr: first.isPtr, dst: temp, src: first.src})
	for i, move := range moves {
		if move.isPtr == first.isPtr && move.src == first.src {
			moves[i].src = temp
		}
	}
}

func (f *funcCompiler) emitRegMove(move regMove) {
	operation := opMoveN
	if move.isPtr {
		operation = opMoveP
	}
	f.emit(instr{op: operation, a: move.dst * regSize, b: move.src * regSize})
}

// edgeIndex returns the index of the edge from one block to another among the predecessors of the
// latter. The operands of phi instructions have the same index.
func edgeIndex(from, to *ssa.BasicBlock) int { return slices.Index(to.Preds, from) }

// emitPhis emits the moves that give the phi values of a block their operands, for the edge between
// the two given blocks.
func (f *funcCompiler) emitPhis(from, to *ssa.BasicBlock) {
	edge := edgeIndex(from, to)
	var assignment parallelAssignment
	for _, ssaInstr := range to.Instrs {
		phi, ok := ssaInstr.(*ssa.Phi)
		if !ok { // the phis of a block come first
			break
		}
		f.addAssignment(&assignment, f.resultOf(phi), phi.Edges[edge])
	}
	f.emitAssignment(assignment)
}
