package vm

import (
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// A value that is too large for registers is boxed: a register holds the address of an immutable
// copy on the heap, its box. Package ssa copies it again into each variable whose elements the
// program names. This file finds the copies that can be left out without the program noticing. For
// example, "pose = pose.Mul(turn)" with matrices of 3 by 3 numbers would allocate six times: two
// arguments, two parameters, the variable for the result, and the result. Only one copy is needed.

// planBoxes marks the instructions of a block that can use an existing box instead of a copy.
func (f *funcCompiler) planBoxes(block *ssa.BasicBlock) {
	for index, ssaInstr := range block.Instrs {
		switch x := ssaInstr.(type) {
		case *ssa.Alloc:
			if store := f.onlyStore(x, block.Instrs[index+1:]); store != nil {
				f.sharesBox[x], f.sharesBox[store] = true, true
			}
		case *ssa.UnOp:
			if x.Op == token.MUL && f.shapeOf(x).boxed { // * is a load
				rest := block.Instrs[index+1:]
				f.sharesBox[x] = f.canReturnWithoutCopy(x, rest) || f.canPassWithoutCopy(x, rest)
			}
		}
	}
}

// variableUses describes all uses of the address of a variable, or of its parts.
type variableUses struct {
	stores     []*ssa.Store
	loadsBox   bool // a load has a boxed result
	escapes    bool // something other than a load or a store gets an address
	needMemory bool // a computed index selects something other than a 64-bit number, so registers will not do
}

func (f *funcCompiler) usesOf(variable *ssa.Alloc) (uses variableUses) {
	f.addUses(&uses, variable)
	return uses
}

func (f *funcCompiler) addUses(uses *variableUses, address ssa.Value) {
	for _, user := range *address.Referrers() {
		switch x := user.(type) {
		case *ssa.UnOp:
			uses.loadsBox = uses.loadsBox || f.shapeOf(x).boxed
		case *ssa.Store:
			uses.stores = append(uses.stores, x)
			uses.escapes = uses.escapes || x.Val == address
		case *ssa.FieldAddr:
			f.addUses(uses, x)
		case *ssa.IndexAddr:
			_, isConst := x.Index.(*ssa.Const)
			fitsRegisters := isConst || isWord(deref(x.Type()))
			uses.needMemory = uses.needMemory || !fitsRegisters
			f.addUses(uses, x)
		default:
			uses.escapes = true
		}
	}
}

// isWord reports whether t is an integer or floating-point type of 64 bits.
func isWord(t types.Type) bool {
	basic, ok := t.Underlying().(*types.Basic)
	return ok && isRealNumber(basic) && basicScalar(basic) == scalar64
}

// onlyStore returns the store of a boxed value to a new variable, if the variable can be that box
// because it never changes again. rest has the instructions after the variable's allocation.
// onlyStore returns nil for a variable that the optimiser (promoteLocals) may move to registers,
// which is faster still.
func (f *funcCompiler) onlyStore(variable *ssa.Alloc, rest []ssa.Instruction) *ssa.Store {
	typ := deref(variable.Type())
	if !f.typeOf(typ).boxed {
		return nil
	}
	uses := f.usesOf(variable)
	staysInMemory := uses.needMemory || sizes.Sizeof(typ) > maxLocalRegisters*regSize
	isSetOnce := len(uses.stores) == 1 && uses.stores[0].Addr == variable
	if uses.escapes || !staysInMemory || !isSetOnce {
		return nil
	}
	// A recovered panic returns the variable of a result, perhaps before the store has given it a
	// box.
	if slices.ContainsFunc(*variable.Referrers(), func(ssaInstr ssa.Instruction) bool { return ssaInstr.Block() == f.fn.Recover }) {
		return nil
	}
	// The store must be the first use of the variable, which has no memory before it.
	firstUse := slices.IndexFunc(rest, func(ssaInstr ssa.Instruction) bool { return slices.Contains(*variable.Referrers(), ssaInstr) })
	if firstUse < 0 || rest[firstUse] != uses.stores[0] {
		return nil
	}
	return uses.stores[0]
}

// firstNonRead skips the instructions that only read, and returns the first one that may change
// memory, run other code or leave the block.
func firstNonRead(instrs []ssa.Instruction) ssa.Instruction {
	for _, ssaInstr := range instrs {
		if !onlyReads(ssaInstr) {
			return ssaInstr
		}
	}
	return nil
}

func onlyReads(ssaInstr ssa.Instruction) bool {
	switch x := ssaInstr.(type) {
	case *ssa.UnOp:
		return x.Op != token.ARROW
	case *ssa.Call:
		return slices.Contains([]string{"len", "min", "max"}, builtinName(&x.Call))
	case *ssa.Alloc, *ssa.BinOp, *ssa.Convert, *ssa.Field, *ssa.FieldAddr, *ssa.Index, *ssa.IndexAddr, *ssa.Phi:
		return true
	}
	return false
}

// canReturnWithoutCopy reports whether a load reads a local variable just before its function
// returns. The variable itself can then be the box. rest has the instructions after the load.
func (f *funcCompiler) canReturnWithoutCopy(load *ssa.UnOp, rest []ssa.Instruction) bool {
	variable, isLocal := load.X.(*ssa.Alloc)
	_, returns := firstNonRead(rest).(*ssa.Return)
	return isLocal && returns && !f.usesOf(variable).escapes
}

// canPassWithoutCopy reports whether a load reads an argument for a callee that can use the
// original, because it neither changes nor keeps it. rest has the instructions after the load.
func (f *funcCompiler) canPassWithoutCopy(load *ssa.UnOp, rest []ssa.Instruction) bool {
	call, ok := firstNonRead(rest).(*ssa.Call)
	onlyCallUsesIt := ok && slices.Equal(*load.Referrers(), []ssa.Instruction{call})
	if !onlyCallUsesIt {
		return false
	}
	callee, ok := call.Call.Value.(*ssa.Function)
	hasShortSource := ok && callee.Blocks != nil && countInstrs(callee) <= maxOptimizedInstrs
	if !hasShortSource || !changesOnlyLocals(callee) {
		return false
	}
	param := callee.Params[slices.Index(call.Call.Args, ssa.Value(load))]
	return !f.keepsBox(param)
}

// changesOnlyLocals reports whether a function stores only to its own variables, and calls nothing.
func changesOnlyLocals(fn *ssa.Function) bool {
	for _, block := range fn.Blocks {
		for _, ssaInstr := range block.Instrs {
			switch x := ssaInstr.(type) {
			case *ssa.If, *ssa.Jump, *ssa.Return: // these change no memory
			case *ssa.Store:
				if !isInNewVariable(x.Addr) {
					return false
				}
			default:
				if !onlyReads(ssaInstr) {
					return false
				}
			}
		}
	}
	return true
}

// isInNewVariable reports whether an address lies in a variable that its function has created.
func isInNewVariable(address ssa.Value) bool {
	switch x := address.(type) {
	case *ssa.Alloc:
		return true
	case *ssa.FieldAddr:
		return isInNewVariable(x.X)
	case *ssa.IndexAddr:
		return isInNewVariable(x.X)
	}
	return false
}

// keepsBox reports whether the box of a parameter may still be in use after its function has
// returned.
func (f *funcCompiler) keepsBox(param *ssa.Parameter) bool {
	for _, user := range *param.Referrers() {
		switch x := user.(type) {
		case *ssa.Field, *ssa.Index: // these copy the part
		case *ssa.Store:
			// The variable may share the box, and a load of the whole variable may pass it on.
			if variable, ok := x.Addr.(*ssa.Alloc); ok && f.usesOf(variable).loadsBox {
				return true
			}
		default:
			return true
		}
	}
	return false
}

// compileSharedBox emits an instruction of plan.sharesBox. The allocation of a variable needs no
// code, because its store gives it the box.
func (f *funcCompiler) compileSharedBox(ssaInstr ssa.Instruction) {
	switch x := ssaInstr.(type) {
	case *ssa.Store: // the address of the variable becomes that of the box
		f.copyInto(f.resultOf(x.Addr), x.Val)
	case *ssa.UnOp: // the load only checks the address for nil, and takes it as the box
		base, offset := f.addressOf(x.X)
		f.emit(instr{op: opFieldAddr, a: f.resultOf(x).ptr * regSize, b: base * regSize, c: offset})
	}
}
