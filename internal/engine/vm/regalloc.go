package vm

import (
	"go/token"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file saves moves. By default each ssa value gets registers of its own, unless it is fused: a
// part of its user's code. Three steps do better. A phi shares registers with its operands. An
// argument is computed where the callee expects it, in the call registers after the frame. A result
// is computed where the caller expects it, in the first registers.

// regGroup is a set of values that share registers, because at most one of them is live at any
// time.
type regGroup struct {
	values       []ssa.Value
	hasParameter bool // the group must use that parameter's registers
}

// allocateRegisters decides which values share registers, and which values are computed directly in
// the registers of a call or of the function's results.
func (f *funcCompiler) allocateRegisters() {
	f.coalescePhis()
	if f.runsDefersAtReturn { // deferred calls run before the return and overwrite the registers of calls
		return
	}
	for _, block := range f.fn.Blocks {
		f.placeCallValues(block)
		f.placeResults(block)
	}
}

// coalescePhis gives each phi and its operands the same registers where possible. Then a variable
// with several assignments needs no moves.
func (f *funcCompiler) coalescePhis() {
	var phis []*ssa.Phi
	candidates := map[ssa.Value]int{} // numbers the phis and their operands
	addCandidate := func(v ssa.Value) {
		if _, ok := candidates[v]; !ok {
			candidates[v] = len(candidates)
		}
	}
	for _, block := range f.order.blocks {
		for _, ssaInstr := range block.Instrs {
			phi, ok := ssaInstr.(*ssa.Phi)
			if !ok {
				break
			}
			phis = append(phis, phi)
			addCandidate(phi)
			for _, operand := range phi.Edges {
				if f.canCoalesce(operand) {
					addCandidate(operand)
				}
			}
		}
	}
	if len(phis) == 0 || len(candidates) > maxCandidates {
		return
	}
	live := f.analyzeLiveness(candidates)
	for _, phi := range phis {
		for _, operand := range phi.Edges {
			if _, ok := candidates[operand]; ok {
				f.coalesce(live, phi, operand)
			}
		}
	}
}

// maxCandidates is the greatest number of candidates, the phis and their operands, for which the
// compiler computes liveness, which takes quadratic time.
const maxCandidates = 2000

// canCoalesce reports whether a value may share registers with a phi. It must be a parameter, or
// the result of an instruction that is not fused.
func (f *funcCompiler) canCoalesce(v ssa.Value) bool {
	switch v.(type) {
	case *ssa.Phi, *ssa.Parameter:
		return true
	case *ssa.Range: // compileRange assigns its register
		return false
	}
	ssaInstr, ok := v.(ssa.Instruction)
	return ok && !f.fused[ssaInstr]
}

func (f *funcCompiler) groupOf(v ssa.Value) *regGroup {
	group := f.groups[v]
	if group == nil {
		_, isParameter := v.(*ssa.Parameter)
		group = &regGroup{values: []ssa.Value{v}, hasParameter: isParameter}
		f.groups[v] = group
	}
	return group
}

// coalesce merges the groups of two values unless their values interfere. It also leaves the groups
// apart if both have a parameter, whose registers are fixed, or if the check would exceed maxPairs.
func (f *funcCompiler) coalesce(live *liveness, x, y ssa.Value) {
	into, from := f.groupOf(x), f.groupOf(y)
	areBothFixed := into.hasParameter && from.hasParameter
	if into == from || areBothFixed || len(into.values)*len(from.values) > maxPairs {
		return
	}
	for _, v := range into.values {
		for _, w := range from.values {
			if live.interfere(v, w) {
				return
			}
		}
	}
	into.values = append(into.values, from.values...)
	into.hasParameter = into.hasParameter || from.hasParameter
	for _, v := range from.values {
		f.groups[v] = into
	}
}

// maxPairs is the greatest number of comparisons between the values of two groups.
const maxPairs = 256

type regRange struct{ first, size regs }

func (r regRange) overlaps(other regRange) bool {
	end, otherEnd := r.first.plus(r.size), other.first.plus(other.size)
	sharesPtrs := r.first.ptr < otherEnd.ptr && other.first.ptr < end.ptr
	sharesNums := r.first.num < otherEnd.num && other.first.num < end.num
	return sharesPtrs || sharesNums
}

// occupancy records that a value holds some call registers, between the instructions with the
// indexes from and to in a block.
type occupancy struct {
	from, to  int
	registers regRange
}

func (o occupancy) overlaps(other occupancy) bool {
	return o.from < other.to && other.from < o.to && o.registers.overlaps(other.registers)
}

type callPlacer struct {
	compiler *funcCompiler
	uses     map[ssa.Value]*valueUses
	occupied []occupancy
}

// placeCallValues places values directly in the call registers: arguments where the callee expects
// them, and results where the callee leaves them. No other call may come between the definition of
// such a value and its last use.
func (f *funcCompiler) placeCallValues(block *ssa.BasicBlock) {
	var callIndexes []int
	for i, ssaInstr := range block.Instrs {
		if f.usesCalleeRegisters(ssaInstr) {
			callIndexes = append(callIndexes, i)
		}
	}
	if len(callIndexes) == 0 {
		return
	}
	placer := &callPlacer{compiler: f, uses: f.usesInBlock(block)}
	for i, index := range callIndexes {
		call, ok := block.Instrs[index].(*ssa.Call)
		if !ok { // a defer or go statement, or the deferred calls
			continue
		}
		previousCall, nextCall := -1, len(block.Instrs) // outside the block, if there is none
		if i > 0 {
			previousCall = callIndexes[i-1]
		}
		if i+1 < len(callIndexes) {
			nextCall = callIndexes[i+1]
		}
		placer.placeArgs(call, index, previousCall)
		placer.placeResult(call, index, nextCall)
	}
}

// placeArgs places the arguments that are computed between the previous call and the call at index.
func (p *callPlacer) placeArgs(call *ssa.Call, index, previousCall int) {
	next := regs{}
	for _, arg := range argsWithReceiverLast(&call.Call) {
		size := p.compiler.shapeOf(arg).size
		uses := p.uses[arg]
		if p.compiler.canPlace(arg, uses) && uses.definedAt > previousCall && uses.definedAt < index {
			p.tryPlace(arg, occupancy{from: uses.definedAt, to: index, registers: regRange{first: next, size: size}})
		}
		next = next.plus(size)
	}
}

// placeResult leaves the result of a call in place, if its last use precedes the next call.
func (p *callPlacer) placeResult(call *ssa.Call, index, nextCall int) {
	f := p.compiler
	if len(*call.Referrers()) == 0 {
		f.callRegs[call] = regs{} // nobody uses the result
		return
	}
	uses := p.uses[call]
	if uses == nil || uses.usedOutside || f.groups[call] != nil || f.fused[call] {
		return
	}
	if index < uses.lastUse && uses.lastUse < nextCall {
		p.tryPlace(call, occupancy{from: index, to: uses.lastUse, registers: regRange{size: f.sizeOf(call.Type())}})
	}
}

// tryPlace gives v the wanted registers, unless another value holds them at the same time.
func (p *callPlacer) tryPlace(v ssa.Value, wanted occupancy) {
	if slices.ContainsFunc(p.occupied, wanted.overlaps) {
		return
	}
	p.occupied = append(p.occupied, wanted)
	p.compiler.callRegs[v] = wanted.registers.first
}

// canPlace reports whether v can be computed right in the registers where its only user needs it.
// uses is nil if another block defines v.
func (f *funcCompiler) canPlace(v ssa.Value, uses *valueUses) bool {
	if uses == nil || uses.count != 1 || uses.usedOutside {
		return false
	}
	_, isPlaced := f.callRegs[v]
	return !isPlaced && f.groups[v] == nil && f.canComputeAnywhere(v)
}

// canComputeAnywhere reports whether the instruction for v works with any result registers. It must
// read its operands before it writes the result.
func (f *funcCompiler) canComputeAnywhere(v ssa.Value) bool {
	ssaInstr, ok := v.(ssa.Instruction)
	if !ok || f.fused[ssaInstr] {
		return false
	}
	switch x := v.(type) {
	case *ssa.BinOp:
		return isRealNumber(x.Type())
	case *ssa.UnOp:
		return x.Op == token.MUL && f.readsBeforeWriting(x) // * is a load
	}
	return false
}

// usesCalleeRegisters reports whether an instruction overwrites the call registers.
func (f *funcCompiler) usesCalleeRegisters(ssaInstr ssa.Instruction) bool {
	switch x := ssaInstr.(type) {
	case *ssa.Call:
		_, isBuiltin := x.Call.Value.(*ssa.Builtin)
		return !isBuiltin && f.frameless[x] == nil
	case *ssa.Defer, *ssa.Go, *ssa.RunDefers:
		return true
	}
	return false
}

// valueUses describes the uses of a value that a block defines.
type valueUses struct {
	definedAt   int  // index of the defining instruction
	count       int  // number of uses in the block
	lastUse     int  // index of the last of them
	usedOutside bool // a phi or another block uses the value
}

// usesInBlock finds the uses of the values that a block defines.
func (f *funcCompiler) usesInBlock(block *ssa.BasicBlock) map[ssa.Value]*valueUses {
	byValue := map[ssa.Value]*valueUses{}
	for i, ssaInstr := range block.Instrs {
		if f.fused[ssaInstr] {
			continue
		}
		if v, ok := ssaInstr.(ssa.Value); ok {
			byValue[v] = &valueUses{definedAt: i, usedOutside: f.isUsedOutside(v, block, 0 /* depth */)}
		}
		f.eachRead(ssaInstr, func(v ssa.Value) {
			if uses := byValue[v]; uses != nil {
				uses.count++
				uses.lastUse = i
			}
		})
	}
	return byValue
}

// isUsedOutside reports whether a phi or another block uses v. It also follows instructions that
// are emitted as a part of their users.
func (f *funcCompiler) isUsedOutside(v ssa.Value, block *ssa.BasicBlock, depth int) bool {
	for _, user := range *v.Referrers() {
		if _, isPhi := user.(*ssa.Phi); isPhi || user.Block() != block || depth > maxAliasDepth {
			return true
		}
		if alias, ok := user.(ssa.Value); ok && f.fused[user] && f.isUsedOutside(alias, block, depth+1) {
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
func (f *funcCompiler) placeResults(block *ssa.BasicBlock) {
	ret, ok := block.Instrs[len(block.Instrs)-1].(*ssa.Return)
	if !ok || len(ret.Results) == 0 {
		return
	}
	byValue := f.usesInBlock(block)
	next := regs{}
	for _, result := range ret.Results {
		wanted := regRange{first: next, size: f.shapeOf(result).size}
		if uses := byValue[result]; f.canPlace(result, uses) && f.registersFreeAfter(block, uses.definedAt, wanted) {
			f.resultRegs[result] = wanted.first
		}
		next = next.plus(wanted.size)
	}
}

// registersFreeAfter reports whether the instruction at index can write a result to the wanted
// registers. Results overwrite the registers of the parameters, so the rest of the block must read
// no parameter, and no other result in the same registers.
func (f *funcCompiler) registersFreeAfter(block *ssa.BasicBlock, index int, wanted regRange) bool {
	free := true
	for _, ssaInstr := range block.Instrs[index+1:] {
		if f.fused[ssaInstr] {
			continue
		}
		f.eachRead(ssaInstr, func(v ssa.Value) {
			if f.inParameterRegisters(v) {
				free = false
			}
			if first, isPlaced := f.resultRegs[v]; isPlaced && wanted.overlaps(regRange{first: first, size: f.shapeOf(v).size}) {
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
