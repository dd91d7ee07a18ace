package vm

import (
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file tells regalloc.go whether two ssa values can share registers. A value is live where a
// later instruction may still read it. A fused instruction gets no code of its own, because that of
// its user includes it, so its operands are read at the place of that user.

// liveness records where a function still needs its values. It covers only the candidates: the phi
// values and their operands, which the register allocator tries to put into the same registers.
type liveness struct {
	compiler   *funcCompiler
	candidates map[ssa.Value]int // number of each candidate in the bitsets
	definedAt  map[ssa.Value]int // index of the defining instruction in its block, or one of the constants below
	// These slices have an entry for each block, by its index.
	liveIn, liveOut []bitset            // the candidates that are live at its start and at its end
	lastRead        []map[ssa.Value]int // the index of the last instruction that reads a value
}

// Values of liveness.definedAt that come before all instructions of a block.
const (
	definedAsParameter = -2
	definedAsPhi       = -1
)

// bitset is a set of candidates or registers. Number i is bit i%64 of word i/64.
type bitset []uint64

func newBitset(limit int) bitset { return make(bitset, limit/64+1) }

func (b bitset) has(i int) bool { return b[i>>6]>>(i&63)&1 != 0 }
func (b bitset) add(i int)      { b[i>>6] |= 1 << (i & 63) }
func (b bitset) remove(i int)   { b[i>>6] &^= 1 << (i & 63) }

func (b bitset) addAll(other bitset) {
	for i, word := range other {
		b[i] |= word
	}
}

// eachRead calls yield for each value whose registers the code for an instruction reads. These
// include the operands of instructions that are emitted as a part of it.
func (f *funcCompiler) eachRead(ssaInstr ssa.Instruction, yield func(ssa.Value)) {
	// append(s, v) reads v itself, and not the slice in which package ssa has wrapped it.
	if call, ok := ssaInstr.(*ssa.Call); ok && builtinName(&call.Call) == "append" {
		if v, _ := singleAppend(call.Call.Args[1]); v != nil {
			f.eachReadOf(call.Call.Args[0], yield)
			f.eachReadOf(v, yield)
			return
		}
	}
	var buf [8]*ssa.Value
	for _, v := range ssaInstr.Operands(buf[:0]) {
		if *v != nil {
			f.eachReadOf(*v, yield)
		}
	}
}

func (f *funcCompiler) eachReadOf(v ssa.Value, yield func(ssa.Value)) {
	switch x := v.(type) {
	case *ssa.Const, *ssa.Global, *ssa.Function, *ssa.Builtin:
		return // has no registers
	case *ssa.Phi: // counts as fused, but has registers, so it is yielded below
	case ssa.Instruction:
		if f.fused[x] {
			f.eachRead(x, yield)
			return
		}
	}
	yield(v)
}

// analyzeLiveness computes where the candidates are live. The map numbers them.
func (f *funcCompiler) analyzeLiveness(candidates map[ssa.Value]int) *liveness {
	blockCount := len(f.fn.Blocks)
	l := &liveness{
		compiler: f, candidates: candidates, definedAt: map[ssa.Value]int{}, liveIn: make([]bitset, blockCount),
		liveOut: make([]bitset, blockCount), lastRead: make([]map[ssa.Value]int, blockCount),
	}
	for v := range candidates {
		if _, ok := v.(ssa.Instruction); !ok {
			l.definedAt[v] = definedAsParameter
		}
	}
	uses, defs := make([]bitset, blockCount), make([]bitset, blockCount)
	for i, block := range f.fn.Blocks {
		l.liveIn[i], l.liveOut[i] = newBitset(len(candidates)), newBitset(len(candidates))
		uses[i], defs[i] = newBitset(len(candidates)), newBitset(len(candidates))
		l.lastRead[i] = map[ssa.Value]int{}
		l.scanBlock(block, uses[i], defs[i])
	}
	for changed := true; changed; {
		changed = false
		for _, block := range slices.Backward(f.order.blocks) {
			changed = l.propagate(block, uses[block.Index], defs[block.Index]) || changed
		}
	}
	return l
}

// scanBlock records which candidates a block reads before it defines them, which ones it defines,
// and the last instruction that reads each value.
func (l *liveness) scanBlock(block *ssa.BasicBlock, uses, defs bitset) {
	for index, ssaInstr := range block.Instrs {
		if phi, ok := ssaInstr.(*ssa.Phi); ok {
			l.definedAt[phi] = definedAsPhi
			if i, ok := l.candidates[phi]; ok {
				defs.add(i)
			}
			continue
		}
		if !l.compiler.fused[ssaInstr] {
			l.compiler.eachRead(ssaInstr, func(v ssa.Value) {
				l.lastRead[block.Index][v] = index
				if i, ok := l.candidates[v]; ok && !defs.has(i) {
					uses.add(i)
				}
			})
		}
		if v, ok := ssaInstr.(ssa.Value); ok {
			l.definedAt[v] = index
			if i, ok := l.candidates[v]; ok {
				defs.add(i)
			}
		}
	}
}

// propagate updates the live values of a block from its successors. uses and defs are the block's
// sets from scanBlock. propagate reports whether the values at the start of the block have changed.
func (l *liveness) propagate(block *ssa.BasicBlock, uses, defs bitset) (changed bool) {
	liveIn, liveOut := l.liveIn[block.Index], l.liveOut[block.Index]
	for _, succ := range block.Succs {
		liveOut.addAll(l.liveIn[succ.Index])
		l.addPhiOperands(liveOut, block, succ)
	}
	if recovery := l.compiler.fn.Recover; recovery != nil && recovery != block {
		liveOut.addAll(l.liveIn[recovery.Index]) // a panic may jump there from anywhere
	}
	for i := range liveOut {
		word := uses[i] | (liveOut[i] &^ defs[i])
		changed = changed || word != liveIn[i]
		liveIn[i] = word
	}
	return changed
}

// addPhiOperands adds the candidates that the phis of a block read on one edge.
func (l *liveness) addPhiOperands(live bitset, from, to *ssa.BasicBlock) {
	add := func(v ssa.Value) {
		if i, ok := l.candidates[v]; ok {
			live.add(i)
		}
	}
	for _, ssaInstr := range to.Instrs {
		phi, ok := ssaInstr.(*ssa.Phi)
		if !ok { // the phis of a block come first
			break
		}
		for edge, pred := range to.Preds {
			if pred == from {
				l.compiler.eachReadOf(phi.Edges[edge], add)
			}
		}
	}
}

// definingBlock returns the block that defines a value.
func (l *liveness) definingBlock(v ssa.Value) *ssa.BasicBlock {
	if ssaInstr, ok := v.(ssa.Instruction); ok {
		return ssaInstr.Block()
	}
	return l.compiler.fn.Blocks[0]
}

// interfere reports whether two values need different registers, because one of them is live where
// the other one is defined.
func (l *liveness) interfere(a, b ssa.Value) bool {
	blockA, blockB := l.definingBlock(a), l.definingBlock(b)
	switch {
	case blockA == blockB && l.definedAt[a] == l.definedAt[b]: // two phis, or two parameters
		return true
	case blockA == blockB && l.definedAt[a] > l.definedAt[b]:
		return l.isLiveAtDefinition(b, a)
	case blockA == blockB:
		return l.isLiveAtDefinition(a, b)
	case blockB.Dominates(blockA):
		return l.isLiveAtDefinition(b, a)
	case blockA.Dominates(blockB):
		return l.isLiveAtDefinition(a, b)
	}
	return false // a value is live only in blocks that its definition dominates
}

// isLiveAtDefinition reports whether an earlier value is still needed where a later one is defined.
func (l *liveness) isLiveAtDefinition(earlier, later ssa.Value) bool {
	block, definedAt := l.definingBlock(later).Index, l.definedAt[later]
	if definedAt == definedAsPhi || definedAt == definedAsParameter {
		return l.liveIn[block].has(l.candidates[earlier])
	}
	if l.liveOut[block].has(l.candidates[earlier]) {
		return true
	}
	lastRead, isRead := l.lastRead[block][earlier]
	if isRead && lastRead == definedAt { // the earlier value is an operand of the later one
		return !l.compiler.readsBeforeWriting(later)
	}
	return isRead && lastRead > definedAt
}

// readsBeforeWriting reports whether the code for a value reads all operands before it writes a
// register of the result.
func (f *funcCompiler) readsBeforeWriting(v ssa.Value) bool {
	switch x := v.(type) {
	case *ssa.BinOp:
		return isRealNumber(x.Type()) || isBasic(x.Type(), types.IsString)
	case *ssa.UnOp:
		t := f.typeOf(x.Type())
		return x.Op == token.MUL && !t.boxed && len(t.scalars) == 1 // a load in one instruction
	case *ssa.Call:
		builtin, ok := x.Call.Value.(*ssa.Builtin)
		return !ok || builtin.Name() == "append"
	case *ssa.Slice:
		return true
	}
	return false
}
