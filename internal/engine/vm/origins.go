package vm

import (
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// The operands of an instruction do not tell where it stands in the source, nor everything that the
// optimiser must know. So the compiler keeps an origin beside each instruction. This file defines
// the origins, and fills them in from the ssa instruction for which the code was emitted.

// sourcePlace is the place of an instruction in stack traces. For an inlined instruction, pos is
// the position of the call, and inlined is the same instruction in the callee's own code.
type sourcePlace struct {
	pos     token.Pos
	inlined *codeLocation
}

// origin has the facts about an instruction that come from the source and not from its operands. It
// must be small, because a long literal has millions of instructions.
type origin struct {
	sourcePlace
	facts *facts // nil unless the optimiser may see the function
}

// facts describes an instruction for the optimiser.
type facts struct {
	variable        ssa.Value   // the variable that a load or store names; see plainVariable
	storesOnlyParts bool        // the instruction can only store to fields and elements
	uses            *opaqueUses // only for opaque instructions
	local           *localRegs  // only for opNew: registers to which the variable may move
}

// opaqueUses lists the registers of an opaque instruction, such as the call of a Go closure, whose
// operands do not show them. It has all registers that the code for the ssa instruction may use.
// The compiler's methods operand, resultOf and temporary record them, so a closure must use no
// other registers of its frame.
type opaqueUses struct{ reads, writes []reg }

// usedValue is an operand or the result of the current ssa instruction.
type usedValue struct {
	value    ssa.Value
	at       regs
	isResult bool
}

// recordFacts completes the origins of an ssa instruction's code, which begins at index first.
func (f *funcCompiler) recordFacts(ssaInstr ssa.Instruction, first int) {
	for i := first; i < len(f.code.instrs); i++ {
		if f.code.origins[i].inlined != nil { // has the facts from the callee
			continue
		}
		recorded := &facts{}
		f.code.origins[i].facts = recorded
		if f.code.instrs[i].isOpaque() {
			recorded.uses = f.opaqueUses()
		}
		recorded.storesOnlyParts = storesOnlyParts(ssaInstr)
		switch x := ssaInstr.(type) {
		case *ssa.UnOp:
			recorded.variable = plainVariable(x.X)
		case *ssa.Store:
			recorded.variable = plainVariable(x.Addr)
		case *ssa.Alloc:
			recorded.local = f.reserveLocal(x)
		}
	}
}

// opaqueUses returns the registers that the current ssa instruction has asked for.
func (f *funcCompiler) opaqueUses() *opaqueUses {
	temporaries := regs{f.frameSize.ptr - f.tempUsed.ptr, f.frameSize.num - f.tempUsed.num} // at the frame's end
	uses := &opaqueUses{writes: appendRegs(nil, temporaries, f.tempUsed)}
	for _, used := range f.usedValues {
		size := regs{ptr: 1} // the iterator of a range statement has no Go type
		if _, isIterator := used.value.(*ssa.Range); !isIterator {
			size = f.sizeOf(used.value.Type())
		}
		if used.isResult {
			uses.writes = appendRegs(uses.writes, used.at, size)
		} else {
			uses.reads = appendRegs(uses.reads, used.at, size)
		}
	}
	uses.reads = append(uses.reads, uses.writes...) // a result may keep its old value
	return uses
}

// plainVariable returns addr if it names a variable that is neither a struct nor an array, and
// otherwise nil. Such an address is never nil. No field, element or other variable shares its
// memory, so "p[i] = x" and "q = y" leave the variable p alone, while "*r = y" may change it.
func plainVariable(addr ssa.Value) ssa.Value {
	switch x := addr.(type) {
	case *ssa.Global, *ssa.Alloc: // always the address of a variable
	case *ssa.FreeVar:
		// Only a function literal captures variables. The wrapper of a method value, which has no
		// parent, captures a receiver, and that can be any pointer.
		if x.Parent().Parent() == nil {
			return nil
		}
	default:
		return nil
	}
	switch deref(addr.Type()).Underlying().(type) {
	case *types.Struct, *types.Array:
		return nil
	}
	return addr
}

// storesOnlyParts reports whether an instruction runs no other code, waits for no goroutine, and
// changes at most fields and elements.
func storesOnlyParts(ssaInstr ssa.Instruction) bool {
	switch x := ssaInstr.(type) {
	case *ssa.Store:
		switch x.Addr.(type) {
		case *ssa.FieldAddr, *ssa.IndexAddr:
			return true
		}
	case *ssa.Call:
		return slices.Contains([]string{"append", "copy", "min", "max"}, builtinName(&x.Call))
	case *ssa.BinOp, *ssa.Convert, *ssa.Lookup, *ssa.MapUpdate, *ssa.MakeSlice, *ssa.Slice:
		return true
	}
	return false
}

// appendCalls appends the calls that are active at an instruction of one frame, innermost first.
// There are several if the instruction was inlined.
func appendCalls(calls []codeLocation, location codeLocation) []codeLocation {
	if location.instr < len(location.code.origins) && location.code.origins[location.instr].inlined != nil {
		calls = appendCalls(calls, *location.code.origins[location.instr].inlined)
	}
	return append(calls, location)
}
