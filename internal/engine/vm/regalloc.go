package vm

import (
	"go/token"
	"go/types"

	"golang.org/x/tools/go/ssa"
)

// This file saves moves. By default each ssa value gets registers of its own. Three steps do
// better: a phi shares registers with its operands, an argument is computed right where the callee
// expects it, and a result right where the caller expects it.

// regGroup is a set of values that share registers, because at most one of them is live at any
// time.
type regGroup struct {
	values       []ssa.Value
	hasParameter bool // the registers of a parameter are given
}

// allocateRegisters decides which values share registers, and which values are computed directly in
// the registers of a call or of the function's results.
func (f *funcCompiler) allocateRegisters() {
	f.coalescePhis()
	if f.runsDefersAtReturn { // deferred calls run before the return and overwrite the registers of calls
		return
	}
	for _, b := range f.fn.Blocks {
		f.placeCallValues(b)
		f.placeResults(b)
	}
}

// coalescePhis gives each phi and its operands the same registers where possible. Then a variable
// with several assignments needs no moves.
func (f *funcCompiler) coalescePhis() {
	candidates, phis := map[ssa.Value]int{}, []*ssa.Phi{}
	add := func(v ssa.Value) {
		if _, ok := candidates[v]; !ok {
			candidates[v] = len(candidates)
		}
	}
	for _, b := range f.order.blocks {
		for _, in := range b.Instrs {
			phi, ok := in.(*ssa.Phi)
			if !ok {
				break
			}
			phis = append(phis, phi)
			add(phi)
			for _, e := range phi.Edges {
				if f.canCoalesce(e) {
					add(e)
				}
			}
		}
	}
	if len(phis) == 0 || len(candidates) > maxCandidates {
		return
	}
	live := f.analyzeLiveness(candidates)
	for _, phi := range phis {
		for _, e := range phi.Edges {
			if _, ok := candidates[e]; ok {
				f.coalesce(live, phi, e)
			}
		}
	}
}

// maxCandidates is the greatest number of candidates, the phis and their operands, for which the
// compiler computes liveness, which takes quadratic time.
const maxCandidates = 2000

// canCoalesce reports whether a value has registers of its own.
func (f *funcCompiler) canCoalesce(v ssa.Value) bool {
	switch v.(type) {
	case *ssa.Phi, *ssa.Parameter:
		return true
	case *ssa.Range: // compileRange assigns its register
		return false
	}
	in, ok := v.(ssa.Instruction)
	return ok && !f.fused[in]
}

func (f *funcCompiler) groupOf(v ssa.Value) *regGroup {
	g := f.groups[v]
	if g == nil {
		_, fixed := v.(*ssa.Parameter)
		g = &regGroup{values: []ssa.Value{v}, hasParameter: fixed}
		f.groups[v] = g
	}
	return g
}

// coalesce merges the groups of two values unless their values interfere.
func (f *funcCompiler) coalesce(live *liveness, x, y ssa.Value) {
	a, b := f.groupOf(x), f.groupOf(y)
	if a == b || a.hasParameter && b.hasParameter || len(a.values)*len(b.values) > maxPairs {
		return
	}
	for _, v := range a.values {
		for _, w := range b.values {
			if live.interfere(v, w) {
				return
			}
		}
	}
	a.values, a.hasParameter = append(a.values, b.values...), a.hasParameter || b.hasParameter
	for _, v := range b.values {
		f.groups[v] = a
	}
}

// maxPairs is the greatest number of comparisons between the values of two groups.
const maxPairs = 256

// isScalarOp reports whether the result of an operation is one number register, which the VM writes
// after it has read the operands.
func isScalarOp(v *ssa.BinOp) bool {
	b, ok := v.Type().Underlying().(*types.Basic)
	return ok && b.Info()&(types.IsInteger|types.IsFloat) != 0
}

func isStringValue(v ssa.Value) bool {
	b, ok := v.Type().Underlying().(*types.Basic)
	return ok && b.Info()&types.IsString != 0
}

// occupancy records that a value holds some registers of a call, between the instructions with the
// indexes from and to in a block.
type occupancy struct {
	from, to   int
	regs, size regs
}

func (s occupancy) overlaps(o occupancy) bool {
	return s.from < o.to && o.from < s.to && (s.regs.ptr < o.regs.ptr+o.size.ptr && o.regs.ptr < s.regs.ptr+s.size.ptr || s.regs.num < o.regs.num+o.size.num && o.regs.num < s.regs.num+s.size.num)
}

// placeCallValues places values directly in the registers of calls: arguments where the callee
// expects them, and results where the callee leaves them. This requires that the value has one use
// and that no other call comes in between.
func (f *funcCompiler) placeCallValues(b *ssa.BasicBlock) {
	var calls []int
	for i, in := range b.Instrs {
		if f.usesCalleeRegisters(in) {
			calls = append(calls, i)
		}
	}
	if len(calls) == 0 {
		return
	}
	uses := f.usesInBlock(b)
	// try gives v the registers of s, unless one of the earlier stays needs them at the same time.
	var stays []occupancy
	try := func(v ssa.Value, s occupancy) {
		for _, o := range stays {
			if s.overlaps(o) {
				return
			}
		}
		stays = append(stays, s)
		f.callRegs[v] = s.regs
	}
	for k, at := range calls {
		before, after := -1, len(b.Instrs)
		if k > 0 {
			before = calls[k-1]
		}
		if k+1 < len(calls) {
			after = calls[k+1]
		}
		c, ok := b.Instrs[at].(*ssa.Call)
		if !ok {
			continue
		}
		f.placeArgs(c, at, before, uses, try)
		if len(*c.Referrers()) == 0 {
			f.callRegs[c] = regs{} // nobody uses the result
		} else if f.groups[c] == nil && !f.fused[c] {
			if u, ok := uses[c]; ok && !u.usedOutside && u.lastUse < after && u.lastUse > at {
				try(c, occupancy{at, u.lastUse, regs{}, f.sizeOf(c.Type())})
			}
		}
	}
}

// placeArgs selects the arguments of a call that can be computed in its registers, and passes them
// to the callback try. The parameters at and before are the indexes of this call and of the
// previous one in the block.
func (f *funcCompiler) placeArgs(c *ssa.Call, at, before int, uses map[ssa.Value]*valueUses, try func(ssa.Value, occupancy)) {
	args, recv := c.Call.Args, ssa.Value(nil)
	if fn, ok := c.Call.Value.(*ssa.Function); ok && fn.Signature.Recv() != nil {
		recv, args = args[0], args[1:]
	}
	to := regs{}
	place := func(v ssa.Value) {
		size := f.shapeOf(v).size
		if u := uses[v]; u != nil && u.count == 1 && !u.usedOutside && u.definedAt > before && u.definedAt < at && f.groups[v] == nil && f.canComputeAnywhere(v) {
			if _, taken := f.callRegs[v]; !taken {
				try(v, occupancy{u.definedAt, at, to, size})
			}
		}
		to = to.plus(size)
	}
	for _, a := range args {
		place(a)
	}
	if recv != nil {
		place(recv)
	}
}

// canComputeAnywhere reports whether the instruction for v works with any result registers. It must
// read its operands before it writes the result.
func (f *funcCompiler) canComputeAnywhere(v ssa.Value) bool {
	in, ok := v.(ssa.Instruction)
	if !ok || f.fused[in] {
		return false
	}
	switch x := v.(type) {
	case *ssa.BinOp:
		return isScalarOp(x)
	case *ssa.UnOp:
		return x.Op == token.MUL && f.readsBeforeWriting(x)
	}
	return false
}

// usesCalleeRegisters reports whether an instruction overwrites the registers of calls.
func (f *funcCompiler) usesCalleeRegisters(in ssa.Instruction) bool {
	switch x := in.(type) {
	case *ssa.Call:
		_, builtin := x.Call.Value.(*ssa.Builtin)
		return !builtin && f.frameless[x] == nil
	case *ssa.Defer, *ssa.Go, *ssa.RunDefers:
		return true
	}
	return false
}

// valueUses describes the uses of a value that a block defines.
type valueUses struct {
	definedAt   int // index of the defining instruction
	count       int // number of uses in the block
	lastUse     int
	usedOutside bool
}

// usesInBlock finds the uses of the values that a block defines.
func (f *funcCompiler) usesInBlock(b *ssa.BasicBlock) map[ssa.Value]*valueUses {
	uses := map[ssa.Value]*valueUses{}
	for i, in := range b.Instrs {
		if v, ok := in.(ssa.Value); ok && !f.fused[in] {
			u := &valueUses{definedAt: i}
			uses[v] = u
			u.usedOutside = f.isUsedOutside(v, b, 0)
		}
		if f.fused[in] {
			continue
		}
		f.eachRead(in, func(v ssa.Value) {
			if u := uses[v]; u != nil {
				u.count++
				u.lastUse = i
			}
		})
	}
	return uses
}

// isUsedOutside reports whether a phi or another block uses v. It also follows instructions that
// are emitted as a part of their users.
func (f *funcCompiler) isUsedOutside(v ssa.Value, b *ssa.BasicBlock, deep int) bool {
	for _, r := range *v.Referrers() {
		if _, phi := r.(*ssa.Phi); phi || r.Block() != b || deep > maxAliasDepth {
			return true
		}
		if x, ok := r.(ssa.Value); ok && f.fused[r] && f.isUsedOutside(x, b, deep+1) {
			return true
		}
	}
	return false
}

// maxAliasDepth is the longest chain of fused instructions that isUsedOutside follows. A value with
// a longer chain counts as used outside.
const maxAliasDepth = 8

// placeResults computes the results of a function directly in the registers where the caller
// expects them, if these registers are free.
func (f *funcCompiler) placeResults(b *ssa.BasicBlock) {
	ret, ok := b.Instrs[len(b.Instrs)-1].(*ssa.Return)
	if !ok || len(ret.Results) == 0 {
		return
	}
	uses := f.usesInBlock(b)
	at := regs{}
	for _, v := range ret.Results {
		size := f.shapeOf(v).size
		u := uses[v]
		_, taken := f.callRegs[v]
		if u != nil && u.count == 1 && !u.usedOutside && !taken && f.groups[v] == nil && f.canComputeAnywhere(v) && f.registersFreeAfter(b, u.definedAt, at, size) {
			f.resultRegs[v] = at
		}
		at = at.plus(size)
	}
}

// registersFreeAfter reports whether a result can be written to the given registers at the
// instruction with index place. Results overwrite the registers of the parameters, so the rest of
// the block must read no parameter, and no other result in the same registers.
func (f *funcCompiler) registersFreeAfter(b *ssa.BasicBlock, place int, at, size regs) bool {
	free := true
	for _, in := range b.Instrs[place+1:] {
		if f.fused[in] {
			continue
		}
		f.eachRead(in, func(v ssa.Value) {
			if f.inParameterRegisters(v) {
				free = false
			}
			// Both occupancies get the same time, 0 to 1, so that only their registers are
			// compared.
			if x, ok := f.resultRegs[v]; ok && (occupancy{0, 1, x, f.shapeOf(v).size}).overlaps(occupancy{0, 1, at, size}) {
				free = false
			}
		})
	}
	return free
}

// inParameterRegisters reports whether a value is in the registers of a parameter or a captured
// variable.
func (f *funcCompiler) inParameterRegisters(v ssa.Value) bool {
	switch v.(type) {
	case *ssa.Parameter, *ssa.FreeVar:
		return true
	}
	g := f.groups[v]
	return g != nil && g.hasParameter
}
