package vm

import (
	"go/token"

	"golang.org/x/tools/go/ssa"
)

// liveness records where a function still needs its values. It covers only the candidates: the phi
// values and their operands, which the register allocator tries to put into the same registers.
type liveness struct {
	compiler        *funcCompiler
	index           map[ssa.Value]int // number of each candidate in the bitsets
	liveIn, liveOut []bitset          // by index of the block
	// For each block: the index of the last instruction that reads a value.
	lastRead  []map[ssa.Value]int
	definedAt map[ssa.Value]int // index of the defining instruction in its block; -1 for phis, -2 for parameters
}

// bitset is a set of candidates or registers.
type bitset []uint64

func (b bitset) has(i int) bool { return b[i>>6]>>(i&63)&1 != 0 }
func (b bitset) add(i int)      { b[i>>6] |= 1 << (i & 63) }
func (b bitset) remove(i int)   { b[i>>6] &^= 1 << (i & 63) }

func (b bitset) addAll(other bitset) {
	for w, x := range other {
		b[w] |= x
	}
}

// eachRead calls yield for each value whose registers the code for an instruction reads. These
// include the operands of instructions that are emitted as a part of it.
func (f *funcCompiler) eachRead(in ssa.Instruction, yield func(ssa.Value)) {
	if c, ok := in.(*ssa.Call); ok {
		if b, ok := c.Call.Value.(*ssa.Builtin); ok && b.Name() == "append" {
			if v, _ := singleAppend(&c.Call); v != nil {
				f.eachReadOf(c.Call.Args[0], yield)
				f.eachReadOf(v, yield)
				return
			}
		}
	}
	var buf [8]*ssa.Value
	for _, v := range in.Operands(buf[:0]) {
		if *v != nil {
			f.eachReadOf(*v, yield)
		}
	}
}

func (f *funcCompiler) eachReadOf(v ssa.Value, yield func(ssa.Value)) {
	switch x := v.(type) {
	case *ssa.Const, *ssa.Global, *ssa.Function, *ssa.Builtin:
		return
	case *ssa.Phi: // counts as fused, but has registers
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
	blocks := f.fn.Blocks
	l := &liveness{compiler: f, index: candidates, liveIn: make([]bitset, len(blocks)), liveOut: make([]bitset, len(blocks)), lastRead: make([]map[ssa.Value]int, len(blocks)), definedAt: map[ssa.Value]int{}}
	words := len(candidates)/64 + 1
	uses, defs := make([]bitset, len(blocks)), make([]bitset, len(blocks))
	for v := range candidates {
		if _, ok := v.(ssa.Instruction); !ok {
			l.definedAt[v] = -2
		}
	}
	for i, b := range blocks {
		l.liveIn[i], l.liveOut[i], uses[i], defs[i] = make(bitset, words), make(bitset, words), make(bitset, words), make(bitset, words)
		l.lastRead[i] = map[ssa.Value]int{}
		l.scanBlock(b, uses[i], defs[i])
	}
	for changed := true; changed; {
		changed = false
		for i := len(f.order.blocks) - 1; i >= 0; i-- {
			changed = l.propagate(f.order.blocks[i], uses, defs) || changed
		}
	}
	return l
}

// scanBlock records which candidates a block reads before it defines them, which ones it defines,
// and the last instruction that reads each value.
func (l *liveness) scanBlock(b *ssa.BasicBlock, uses, defs bitset) {
	for at, in := range b.Instrs {
		if phi, ok := in.(*ssa.Phi); ok {
			l.definedAt[phi] = -1
			if i, ok := l.index[phi]; ok {
				defs.add(i)
			}
			continue
		}
		if !l.compiler.fused[in] {
			l.compiler.eachRead(in, func(v ssa.Value) {
				l.lastRead[b.Index][v] = at
				if i, ok := l.index[v]; ok && !defs.has(i) {
					uses.add(i)
				}
			})
		}
		if v, ok := in.(ssa.Value); ok {
			l.definedAt[v] = at
			if i, ok := l.index[v]; ok {
				defs.add(i)
			}
		}
	}
}

// propagate updates the live values of a block from its successors. It reports whether they have
// changed.
func (l *liveness) propagate(b *ssa.BasicBlock, uses, defs []bitset) bool {
	i := b.Index
	out := l.liveOut[i]
	merge := func(s *ssa.BasicBlock) {
		for w, x := range l.liveIn[s.Index] {
			out[w] |= x
		}
	}
	for _, s := range b.Succs {
		merge(s)
		for _, in := range s.Instrs {
			phi, ok := in.(*ssa.Phi)
			if !ok {
				break
			}
			for k, p := range s.Preds {
				if p == b {
					l.compiler.eachReadOf(phi.Edges[k], func(v ssa.Value) {
						if x, ok := l.index[v]; ok {
							out.add(x)
						}
					})
				}
			}
		}
	}
	if r := l.compiler.fn.Recover; r != nil && r != b {
		merge(r) // a panic may jump there from anywhere
	}
	changed := false
	for w := range out {
		x := uses[i][w] | out[w]&^defs[i][w]
		changed = changed || x != l.liveIn[i][w]
		l.liveIn[i][w] = x
	}
	return changed
}

// definingBlock returns the block that defines a value.
func (l *liveness) definingBlock(v ssa.Value) *ssa.BasicBlock {
	if in, ok := v.(ssa.Instruction); ok {
		return in.Block()
	}
	return l.compiler.fn.Blocks[0]
}

// interfere reports whether two values need different registers, because one of them is live where
// the other one is defined.
func (l *liveness) interfere(a, b ssa.Value) bool {
	// The switch orders the values so that a is defined first. They interfere if a is still live
	// where b is defined.
	ab, bb := l.definingBlock(a), l.definingBlock(b)
	switch {
	case ab == bb && l.definedAt[a] == l.definedAt[b]: // two phis, or two parameters
		return true
	case ab == bb:
		if l.definedAt[a] > l.definedAt[b] {
			a, b = b, a
		}
	case bb.Dominates(ab):
		a, b, bb = b, a, ab
	case !ab.Dominates(bb):
		return false
	}
	at := l.definedAt[b]
	if at < 0 { // b is a phi or a parameter
		return l.liveIn[bb.Index].has(l.index[a])
	}
	last, used := l.lastRead[bb.Index][a]
	return l.liveOut[bb.Index].has(l.index[a]) || used && (last > at || last == at && !l.compiler.readsBeforeWriting(b))
}

// readsBeforeWriting reports whether the code for a value reads all operands before it writes a
// register of the result.
func (f *funcCompiler) readsBeforeWriting(v ssa.Value) bool {
	switch x := v.(type) {
	case *ssa.BinOp:
		return isScalarOp(x) || isStringValue(x)
	case *ssa.UnOp:
		t := f.typeOf(x.Type())
		return x.Op == token.MUL && !t.boxed && len(t.scalars) == 1
	case *ssa.Call:
		b, ok := x.Call.Value.(*ssa.Builtin)
		return !ok || b.Name() == "append"
	case *ssa.Slice:
		return true
	}
	return false
}
