package vm

import (
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// A boxed value is an immutable copy on the heap, and package ssa copies it again into each
// variable whose elements the program names. This file finds the copies that can be left out
// without the program noticing. For example, "pose = pose.Mul(turn)" with matrices of 3 by 3
// numbers would allocate six times: two arguments, two parameters, the variable for the result, and
// the result. Only the variable for the result is necessary.

// variableUses describes all uses of the address of a variable, or of its parts.
type variableUses struct {
	stores     []*ssa.Store
	loadsBox   bool // a load has a boxed result
	escapes    bool // something other than a load or a store gets an address
	needMemory bool // a variable index selects something other than a word, which registers do not allow
}

func (f *funcCompiler) addUses(u *variableUses, address ssa.Value) {
	for _, user := range *address.Referrers() {
		switch x := user.(type) {
		case *ssa.UnOp:
			u.loadsBox = u.loadsBox || f.shapeOf(x).boxed
		case *ssa.Store:
			u.stores, u.escapes = append(u.stores, x), u.escapes || x.Val == address
		case *ssa.FieldAddr:
			f.addUses(u, x)
		case *ssa.IndexAddr:
			_, isConst := x.Index.(*ssa.Const)
			fitsRegisters := isConst || isWord(deref(x.Type()))
			u.needMemory = u.needMemory || !fitsRegisters
			f.addUses(u, x)
		default:
			u.escapes = true
		}
	}
}

// isWord reports whether t is an integer or floating-point type of 64 bits.
func isWord(t types.Type) bool {
	b, ok := t.Underlying().(*types.Basic)
	return ok && isRealNumber(b) && basicScalar(b) == scalar64
}

func (f *funcCompiler) usesOf(x *ssa.Alloc) (u variableUses) {
	f.addUses(&u, x)
	return u
}

// planBoxes marks the instructions of a block that can use an existing box instead of a copy, in
// plan.sharesBox.
func (f *funcCompiler) planBoxes(b *ssa.BasicBlock) {
	for at, in := range b.Instrs {
		switch x := in.(type) {
		case *ssa.Alloc:
			if store := f.onlyStore(x, b.Instrs[at+1:]); store != nil {
				f.sharesBox[x], f.sharesBox[store] = true, true
			}
		case *ssa.UnOp:
			if x.Op == token.MUL && f.shapeOf(x).boxed { // * is a load
				rest := b.Instrs[at+1:]
				f.sharesBox[x] = f.returnsVariable(x, rest) || f.lendsVariable(x, rest)
			}
		}
	}
}

// onlyStore returns the store of a boxed value to a new variable, if the variable can be that box
// because it never changes again. rest has the instructions after x. onlyStore returns nil for a
// variable that the optimiser (promoteLocals) may move to registers, which is faster still.
func (f *funcCompiler) onlyStore(x *ssa.Alloc, rest []ssa.Instruction) *ssa.Store {
	t := deref(x.Type())
	if !f.typeOf(t).boxed {
		return nil
	}
	u := f.usesOf(x)
	staysInMemory := u.needMemory || sizes.Sizeof(t) > maxLocalRegisters*8
	isSetOnce := len(u.stores) == 1 && u.stores[0].Addr == x
	if u.escapes || !staysInMemory || !isSetOnce {
		return nil
	}
	// A recovered panic returns the variable of a result, perhaps before the store has given it a
	// box.
	if slices.ContainsFunc(*x.Referrers(), func(in ssa.Instruction) bool { return in.Block() == f.fn.Recover }) {
		return nil
	}
	// The store must be the first use of the variable, which has no memory before it.
	first := slices.IndexFunc(rest, func(in ssa.Instruction) bool { return slices.Contains(*x.Referrers(), in) })
	if first < 0 || rest[first] != u.stores[0] {
		return nil
	}
	return u.stores[0]
}

// afterReads skips the instructions that only read, and returns the first one that may change
// memory, run other code or leave the block.
func afterReads(list []ssa.Instruction) ssa.Instruction {
	for _, in := range list {
		if !onlyReads(in) {
			return in
		}
	}
	return nil
}

func onlyReads(in ssa.Instruction) bool {
	switch x := in.(type) {
	case *ssa.UnOp:
		return x.Op != token.ARROW
	case *ssa.Call:
		b, ok := x.Call.Value.(*ssa.Builtin)
		return ok && slices.Contains([]string{"len", "min", "max"}, b.Name())
	case *ssa.Alloc, *ssa.BinOp, *ssa.Convert, *ssa.Field, *ssa.FieldAddr, *ssa.Index, *ssa.IndexAddr, *ssa.Phi:
		return true
	}
	return false
}

// returnsVariable reports whether x loads a local variable just before its function returns. The
// variable itself can then be the box.
func (f *funcCompiler) returnsVariable(x *ssa.UnOp, rest []ssa.Instruction) bool {
	variable, isLocal := x.X.(*ssa.Alloc)
	_, returns := afterReads(rest).(*ssa.Return)
	return isLocal && returns && !f.usesOf(variable).escapes
}

// lendsVariable reports whether x loads an argument for a call that can read the original instead.
func (f *funcCompiler) lendsVariable(x *ssa.UnOp, rest []ssa.Instruction) bool {
	call, ok := afterReads(rest).(*ssa.Call)
	onlyCallUsesIt := ok && slices.Equal(*x.Referrers(), []ssa.Instruction{call})
	if !onlyCallUsesIt {
		return false
	}
	fn, ok := call.Call.Value.(*ssa.Function)
	hasShortSource := ok && fn.Blocks != nil && countInstrs(fn) <= maxOptimizedInstrs
	if !hasShortSource || !changesOnlyLocals(fn) {
		return false
	}
	return !f.keepsBox(fn.Params[slices.Index(call.Call.Args, ssa.Value(x))])
}

// changesOnlyLocals reports whether a function stores only to its own variables, and calls nothing.
func changesOnlyLocals(fn *ssa.Function) bool {
	for _, b := range fn.Blocks {
		for _, in := range b.Instrs {
			switch x := in.(type) {
			case *ssa.If, *ssa.Jump, *ssa.Return:
			case *ssa.Store:
				if !isInNewVariable(x.Addr) {
					return false
				}
			default:
				if !onlyReads(in) {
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
func (f *funcCompiler) keepsBox(p *ssa.Parameter) bool {
	for _, user := range *p.Referrers() {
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

// compileSharedBox emits an instruction of plan.sharesBox.
func (f *funcCompiler) compileSharedBox(in ssa.Instruction) {
	switch x := in.(type) {
	case *ssa.Store:
		f.copyInto(f.resultOf(x.Addr), x.Val)
	case *ssa.UnOp:
		base, offset := f.addressOf(x.X)
		f.emit(instr{op: opFieldAddr, a: f.resultOf(x).ptr * 8, b: base * 8, c: offset})
	}
}
