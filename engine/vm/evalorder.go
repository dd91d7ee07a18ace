package vm

import (
	"cmp"
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file gives the operands of a statement the order of evaluation that they have in compiled Go.
//
// The language fixes only the order of calls and receive operations. Package ssa reads each variable where it appears, but the
// Go compiler first makes the calls. Programs rely on that, as in "return v, json.Unmarshal(b, &v)".

// statements maps the positions of expressions to the simple statement that evaluates them. A condition or another expression in
// a compound statement counts as a statement of its own. The value is nil if several statements have the position.
type statements map[token.Pos]ast.Node

// statementsOf returns the statements of a function, without those of its function literals.
func statementsOf(syntax ast.Node) statements {
	s := statements{}
	ast.Inspect(syntax, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.AssignStmt, *ast.ReturnStmt, *ast.SendStmt, *ast.ValueSpec, ast.Expr:
			if n != syntax {
				s.add(n)
				return false
			}
		}
		return true
	})
	delete(s, token.NoPos)
	return s
}

// add records the positions that package ssa can give to the instructions of a statement.
func (s statements) add(statement ast.Node) {
	record := func(pos token.Pos) {
		if other, ok := s[pos]; ok && other != statement {
			s[pos] = nil
		} else {
			s[pos] = statement
		}
	}
	ast.Inspect(statement, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncLit:
			return false
		case *ast.Ident, *ast.StarExpr, *ast.UnaryExpr, *ast.ParenExpr:
			record(n.Pos())
		case *ast.CallExpr:
			record(n.Lparen)
		case *ast.IndexExpr:
			record(n.Lbrack)
		case *ast.CompositeLit:
			record(n.Lbrace)
		}
		return true
	})
}

// orderOperands reorders the instructions of each statement. It moves none to another block, so operands before && and || keep
// their place.
func orderOperands(fn *ssa.Function) {
	if fn.Syntax() == nil {
		return
	}
	s := statementsOf(fn.Syntax())
	for _, b := range fn.Blocks {
		var current ast.Node
		first, end := 0, 0 // the instructions of the current statement, up to its last call
		for i, in := range b.Instrs {
			statement := s[in.Pos()]
			if _, phi := in.(*ssa.Phi); phi || statement == nil {
				continue
			}
			if statement != current {
				delayReads(b.Instrs[first:end])
				current, first, end = statement, i, i
			}
			if x, ok := in.(*ssa.Index); ok && end > first {
				indexLast(b.Instrs[first:i], x, closingBracket(statement, x.Pos()))
				end = i
			}
			if mayChangeVariables(in) {
				end = i + 1
			}
		}
		delayReads(b.Instrs[first:end])
	}
}

// mayChangeVariables reports whether a part of an expression may change variables, or wait until others have changed them.
func mayChangeVariables(in ssa.Instruction) bool {
	switch x := in.(type) {
	case *ssa.Call:
		b, builtin := x.Call.Value.(*ssa.Builtin)
		return !builtin || b.Name() == "copy"
	case *ssa.UnOp:
		return x.Op == token.ARROW
	}
	return false
}

// closingBracket returns the end of the index that begins at lbrack.
func closingBracket(statement ast.Node, lbrack token.Pos) token.Pos {
	for n := range ast.Preorder(statement) {
		if x, ok := n.(*ast.IndexExpr); ok && x.Lbrack == lbrack {
			return x.Rbrack
		}
	}
	return token.NoPos
}

// indexLast moves the evaluation of a string or array before that of its index. For f()[g()], package ssa calls g first.
// list has the instructions of the statement before x.
func indexLast(list []ssa.Instruction, x *ssa.Index, rbrack token.Pos) {
	index, _ := x.Index.(ssa.Instruction)
	first := slices.IndexFunc(list, func(in ssa.Instruction) bool { return x.Pos() < in.Pos() && in.Pos() < rbrack })
	last := slices.Index(list, index)
	if first >= 0 && first <= last {
		copy(list[first:], slices.Concat(list[last+1:], list[first:last+1]))
	}
}

// delayReads moves each instruction that can wait to the first one that needs it and cannot wait, or else to the end of the list.
func delayReads(list []ssa.Instruction) {
	due := make(map[ssa.Instruction]int, len(list))
	for _, in := range list {
		due[in] = len(list)
	}
	for i, in := range slices.Backward(list) {
		if store, ok := in.(*ssa.Store); ok {
			due[in] = i
			if at, ok := due[literalAt(store.Addr)]; ok {
				due[in] = at
			}
		} else if !canWait(in) {
			due[in] = i
		}
		for _, v := range in.Operands(nil) {
			operand, _ := (*v).(ssa.Instruction)
			if at, ok := due[operand]; ok {
				due[operand] = min(at, due[in])
			}
		}
	}
	slices.SortStableFunc(list, func(a, b ssa.Instruction) int { return cmp.Compare(due[a], due[b]) })
}

// literalAt returns the instruction that allocates a composite literal or a list of variadic arguments, if addr points into it.
// Otherwise it returns nil.
func literalAt(addr ssa.Value) ssa.Instruction {
	switch x := addr.(type) {
	case *ssa.FieldAddr:
		return literalAt(x.X)
	case *ssa.IndexAddr:
		return literalAt(x.X)
	case *ssa.Alloc:
		if x.Comment == "complit" || x.Comment == "slicelit" || x.Comment == "varargs" {
			return x
		}
	}
	return nil
}

// canWait reports whether compiled Go executes an instruction after the calls that do not need its result.
func canWait(in ssa.Instruction) bool {
	switch x := in.(type) {
	case *ssa.FieldAddr, *ssa.IndexAddr, *ssa.Field, *ssa.Index, *ssa.Lookup, *ssa.BinOp, *ssa.ChangeType, *ssa.ChangeInterface, *ssa.MakeInterface:
		return !isCopiedEarly(x.(ssa.Value))
	case *ssa.UnOp:
		isNilCheck := len(*x.Referrers()) == 0 // of &*p
		return x.Op != token.ARROW && !isNilCheck && !isCopiedEarly(x)
	case *ssa.Convert:
		_, toSlice := x.Type().Underlying().(*types.Slice)
		return !toSlice && !isCopiedEarly(x)
	case *ssa.Alloc:
		return literalAt(x) != nil
	case *ssa.Slice:
		return literalAt(x.X) != nil
	}
	return false
}

// isCopiedEarly reports whether compiled Go copies a value where it appears, because the runtime needs its address. A variable
// has an address already.
func isCopiedEarly(v ssa.Value) bool {
	if load, ok := v.(*ssa.UnOp); ok && load.Op == token.MUL {
		if literal := literalAt(load.X); literal == nil || literal.Pos() != load.Pos() {
			return false
		}
	}
	if isPassedByValue(v.Type()) {
		return false
	}
	return slices.ContainsFunc(*v.Referrers(), func(user ssa.Instruction) bool {
		switch user := user.(type) {
		case *ssa.MakeInterface:
			return true
		case *ssa.Lookup:
			return user.Index == v
		case *ssa.MapUpdate:
			return user.Key == v
		}
		return false
	})
}

// isPassedByValue reports whether the runtime makes an interface from a value of type t without its address.
func isPassedByValue(t types.Type) bool {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		return u.Info()&types.IsComplex == 0 && !slices.Contains([]scalarKind{scalarI8, scalarU8}, basicScalar(u))
	case *types.Slice:
		return true
	case *types.Struct:
		return u.NumFields() == 1 && isPassedByValue(u.Field(0).Type())
	case *types.Array:
		return u.Len() == 1 && isPassedByValue(u.Elem())
	}
	return false
}
