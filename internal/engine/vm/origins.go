package vm

import (
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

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
	variable   ssa.Value   // the variable that a load or store names; see plainVariable
	storesPart bool        // the instruction can only store to fields and elements
	uses       *opaqueUses // only for opaque instructions
	local      *local      // only for opNew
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

// describe completes the origins of the code for an ssa instruction, which begins at index first.
func (f *funcCompiler) describe(in ssa.Instruction, first int) {
	for at := first; at < len(f.code.instrs); at++ {
		if f.code.origins[at].inlined != nil { // has the facts from the callee
			continue
		}
		o := &facts{}
		f.code.origins[at].facts = o
		if f.code.instrs[at].isOpaque() {
			o.uses = f.opaqueUses()
		}
		o.storesPart = storesOnlyParts(in)
		switch x := in.(type) {
		case *ssa.UnOp:
			o.variable = plainVariable(x.X)
		case *ssa.Store:
			o.variable = plainVariable(x.Addr)
		case *ssa.Alloc:
			o.local = f.reserveLocal(x)
		}
	}
}

func (f *funcCompiler) opaqueUses() *opaqueUses {
	temporaries := regs{f.frameSize.ptr - f.tempUsed.ptr, f.frameSize.num - f.tempUsed.num}
	u := &opaqueUses{writes: appendRegs(nil, temporaries, f.tempUsed)}
	for _, v := range f.usedValues {
		size := regs{ptr: 1} // of the iterator of a range statement
		if _, isIterator := v.value.(*ssa.Range); !isIterator {
			size = f.sizeOf(v.value.Type())
		}
		if v.isResult {
			u.writes = appendRegs(u.writes, v.at, size)
		} else {
			u.reads = appendRegs(u.reads, v.at, size)
		}
	}
	u.reads = append(u.reads, u.writes...) // a result may keep its old value
	return u
}

// plainVariable returns addr if it names a variable that is neither a struct nor an array, and
// otherwise nil. Such an address is never nil. No field, element or other variable shares its
// memory, so "p[i] = x" and "q = y" leave the variable p alone, while "*r = y" may change it.
func plainVariable(addr ssa.Value) ssa.Value {
	switch x := addr.(type) {
	case *ssa.Global, *ssa.Alloc:
	case *ssa.FreeVar:
		if x.Parent().Parent() == nil { // the receiver of a method value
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
func storesOnlyParts(in ssa.Instruction) bool {
	switch x := in.(type) {
	case *ssa.Store:
		switch x.Addr.(type) {
		case *ssa.FieldAddr, *ssa.IndexAddr:
			return true
		}
	case *ssa.Call:
		b, ok := x.Call.Value.(*ssa.Builtin)
		return ok && slices.Contains([]string{"append", "copy", "min", "max"}, b.Name())
	case *ssa.BinOp, *ssa.Convert, *ssa.Lookup, *ssa.MapUpdate, *ssa.MakeSlice, *ssa.Slice:
		return true
	}
	return false
}

// appendCalls appends the calls that are active at an instruction of one frame, innermost first.
func appendCalls(list []codeLocation, l codeLocation) []codeLocation {
	if l.instr < len(l.code.origins) && l.code.origins[l.instr].inlined != nil {
		list = appendCalls(list, *l.code.origins[l.instr].inlined)
	}
	return append(list, l)
}
