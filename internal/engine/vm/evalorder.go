package vm

import (
	"cmp"
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file gives the operands of a statement the order of evaluation that they have in compiled
// Go.
//
// The language fixes only the order of calls and receive operations. Package ssa reads each
// variable where it appears, but the Go compiler first makes the calls. Programs rely on that, as
// in "return v, json.Unmarshal(b, &v)".

// statements maps the positions that package ssa gives to instructions back to the syntax of a
// function.
type statements struct {
	// at maps the position of an expression to the simple statement that evaluates it. A condition
	// or another expression in a compound statement counts as a statement of its own. The value is
	// nil if several statements have the position.
	at      map[token.Pos]ast.Node
	indexes map[token.Pos]*ast.IndexExpr
}

// statementsOf returns the statements of a function. It skips function literals.
func statementsOf(syntax ast.Node) statements {
	s := statements{at: map[token.Pos]ast.Node{}, indexes: map[token.Pos]*ast.IndexExpr{}}
	var selectedSend *ast.SendStmt // a select statement evaluates the channel completely before the value
	ast.Inspect(syntax, func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.CommClause:
			selectedSend, _ = x.Comm.(*ast.SendStmt)
		case *ast.AssignStmt, *ast.ReturnStmt, *ast.SendStmt, *ast.ValueSpec, ast.Expr:
			if n != syntax && n != selectedSend {
				s.add(n)
				return false
			}
		}
		return true
	})
	delete(s.at, token.NoPos)
	return s
}

// add records the positions that package ssa can give to the instructions of a statement.
func (s statements) add(statement ast.Node) {
	record := func(pos token.Pos) {
		if other, ok := s.at[pos]; ok && other != statement {
			s.at[pos] = nil
		} else {
			s.at[pos] = statement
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
			s.indexes[n.Lbrack] = n
		case *ast.CompositeLit:
			record(n.Lbrace)
		}
		return true
	})
}

// orderOperands reorders the instructions of each statement. It moves none to another block, so
// operands before && and || keep their place.
func orderOperands(fn *ssa.Function) {
	if fn.Syntax() == nil {
		return
	}
	s := statementsOf(fn.Syntax())
	for _, b := range fn.Blocks {
		var current ast.Node
		first, end := 0, 0 // the instructions of the current statement, up to its last call
		for i, in := range b.Instrs {
			statement := s.at[ownPos(in)]
			if statement == nil {
				continue
			}
			if statement != current {
				delayReads(b.Instrs[first:end])
				current, first, end = statement, i, i
			}
			if x, ok := in.(*ssa.Index); ok && end > first && s.indexes[x.Pos()] != nil {
				indexLast(b.Instrs[first:i], x, s.indexes[x.Pos()])
				end = i
			}
			if mayChangeVariables(in) {
				end = i + 1
			}
		}
		delayReads(b.Instrs[first:end])
	}
}

// mayChangeVariables reports whether a part of an expression may change variables, or wait until
// others have changed them.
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

// ownPos returns the position of an instruction, if it is in the expression that the instruction
// belongs to. A phi or the store of a variadic argument can have the position of a declaration.
func ownPos(in ssa.Instruction) token.Pos {
	switch in.(type) {
	case *ssa.Phi, *ssa.Store:
		return token.NoPos
	}
	return in.Pos()
}

// indexLast evaluates a string or array first, and then its index. For f()[g()], package ssa calls
// g first. list has the instructions of the statement before x. Only the instructions of the index
// expression move.
func indexLast(list []ssa.Instruction, x *ssa.Index, e *ast.IndexExpr) {
	index, _ := x.Index.(ssa.Instruction)
	first, last := -1, -1 // the instructions of the index
	start := e.Pos()
	for i, in := range slices.Backward(list) {
		pos := ownPos(in)
		if pos.IsValid() && (pos < start || pos > e.Rbrack) {
			break
		}
		if in == index {
			last = i
		}
		if pos > e.Lbrack {
			first = i
		}
	}
	if first >= 0 && first <= last {
		// Move the instructions of the index to the end of the list.
		copy(list[first:], slices.Concat(list[last+1:], list[first:last+1]))
	}
}

// delayReads reorders the instructions of one statement. An instruction for which canWait is true
// moves down to just before the first instruction that needs its result and cannot wait, or else to
// the end of the list. The map due has the index to which each instruction moves.
func delayReads(list []ssa.Instruction) {
	due := make(map[ssa.Instruction]int, len(list))
	for _, in := range list {
		due[in] = len(list)
	}
	for i, in := range slices.Backward(list) {
		// A store stays in its place, unless it fills a literal: then it moves with the literal.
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

// literalAt returns the instruction that allocates a composite literal or a list of variadic
// arguments, if addr points into it. Otherwise it returns nil.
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

// canWait reports whether compiled Go executes an instruction after the calls that do not need its
// result.
func canWait(in ssa.Instruction) bool {
	switch x := in.(type) {
	case *ssa.FieldAddr, *ssa.IndexAddr, *ssa.Field, *ssa.Index, *ssa.BinOp, *ssa.ChangeType, *ssa.ChangeInterface, *ssa.MakeInterface:
		return !isCopiedEarly(x.(ssa.Value))
	case *ssa.Lookup:
		return !isStringOfBytes(x.Index) && !isCopiedEarly(x)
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

// isCopiedEarly reports whether compiled Go copies a value where it appears, because the runtime
// needs its address. A variable has an address already.
func isCopiedEarly(v ssa.Value) bool {
	if load, ok := v.(*ssa.UnOp); ok && load.Op == token.MUL {
		// The load of a whole composite literal does not count as a variable.
		if literal := literalAt(load.X); literal == nil || literal.Pos() != load.Pos() {
			return false
		}
	}
	return slices.ContainsFunc(*v.Referrers(), func(user ssa.Instruction) bool {
		switch user := user.(type) {
		case *ssa.MakeInterface:
			return !isPassedByValue(v.Type())
		case *ssa.Lookup:
			return user.Index == v && !isKeyByValue(v.Type())
		case *ssa.MapUpdate:
			return user.Key == v && !isKeyByValue(v.Type())
		}
		return false
	})
}

// isPassedByValue reports whether the runtime makes an interface from a value of type t without its
// address.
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

// isKeyByValue reports whether the runtime looks up a key of type t without its address.
func isKeyByValue(t types.Type) bool {
	switch u := t.Underlying().(type) {
	case *types.Basic:
		isSmall := slices.Contains([]types.BasicKind{types.Int8, types.Uint8, types.Int16, types.Uint16}, u.Kind())
		return u.Info()&(types.IsInteger|types.IsString) != 0 && !isSmall
	case *types.Pointer, *types.Chan:
		return true
	case *types.Struct:
		return u.NumFields() == 1 && isKeyByValue(u.Field(0).Type())
	case *types.Array:
		return u.Len() == 1 && isKeyByValue(u.Elem())
	}
	return false
}

// isStringOfBytes reports whether v is string(b). Compiled Go does not copy b for m[string(b)], so
// it reads the map at once.
func isStringOfBytes(v ssa.Value) bool {
	c, ok := v.(*ssa.Convert)
	return ok && types.Identical(c.X.Type().Underlying(), types.NewSlice(types.Typ[types.Byte]))
}
