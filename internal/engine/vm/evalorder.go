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
	// byPos maps the position of an expression to the simple statement that evaluates it. A
	// condition or another expression in a compound statement counts as a statement of its own. The
	// value is nil if several statements have the position.
	byPos   map[token.Pos]ast.Node
	indexes map[token.Pos]*ast.IndexExpr // by the position of the left bracket
}

// statementsOf returns the statements of a function. It skips function literals.
func statementsOf(syntax ast.Node) statements {
	s := statements{byPos: map[token.Pos]ast.Node{}, indexes: map[token.Pos]*ast.IndexExpr{}}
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
	delete(s.byPos, token.NoPos)
	return s
}

// add records the positions that package ssa can give to the instructions of a statement.
func (s statements) add(statement ast.Node) {
	record := func(pos token.Pos) {
		if other, ok := s.byPos[pos]; ok && other != statement {
			s.byPos[pos] = nil
		} else {
			s.byPos[pos] = statement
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
	stmts := statementsOf(fn.Syntax())
	for _, block := range fn.Blocks {
		var current ast.Node
		first, end := 0, 0 // the instructions of the current statement, up to its last call
		for i, ssaInstr := range block.Instrs {
			statement := stmts.byPos[ownPos(ssaInstr)]
			if statement == nil {
				continue
			}
			if statement != current {
				delayReads(block.Instrs[first:end]) // the previous statement is complete
				current = statement
				first, end = i, i
			}
			followsCall := end > first
			if index, ok := ssaInstr.(*ssa.Index); ok && followsCall && stmts.indexes[index.Pos()] != nil {
				moveIndexLast(block.Instrs[first:i], index, stmts.indexes[index.Pos()])
				end = i // a call in the index may now come directly before the indexing
			}
			if mayChangeVariables(ssaInstr) {
				end = i + 1
			}
		}
		delayReads(block.Instrs[first:end])
	}
}

// mayChangeVariables reports whether a part of an expression may change variables, or wait until
// others have changed them.
func mayChangeVariables(ssaInstr ssa.Instruction) bool {
	switch x := ssaInstr.(type) {
	case *ssa.Call:
		builtin, isBuiltin := x.Call.Value.(*ssa.Builtin)
		return !isBuiltin || builtin.Name() == "copy"
	case *ssa.UnOp:
		return x.Op == token.ARROW
	}
	return false
}

// ownPos returns the position of an instruction, if it is in the expression that the instruction
// belongs to. A phi or the store of a variadic argument can have the position of a declaration.
func ownPos(ssaInstr ssa.Instruction) token.Pos {
	switch ssaInstr.(type) {
	case *ssa.Phi, *ssa.Store:
		return token.NoPos
	}
	return ssaInstr.Pos()
}

// moveIndexLast makes the code evaluate a string or array first, and then its index. For f()[g()],
// package ssa calls g first. instrs has the instructions of the statement before the indexing. Only
// the instructions of the index expression move.
func moveIndexLast(instrs []ssa.Instruction, indexing *ssa.Index, expr *ast.IndexExpr) {
	index, _ := indexing.Index.(ssa.Instruction)
	first, last := -1, -1 // the range of the index's instructions; -1 until they are found
	start := expr.Pos()
	for i, ssaInstr := range slices.Backward(instrs) {
		pos := ownPos(ssaInstr)
		if pos.IsValid() && (pos < start || pos > expr.Rbrack) {
			break
		}
		if ssaInstr == index {
			last = i
		}
		if pos > expr.Lbrack {
			first = i
		}
	}
	if first >= 0 && first <= last {
		// Move the instructions of the index to the end of the list.
		copy(instrs[first:], slices.Concat(instrs[last+1:], instrs[first:last+1]))
	}
}

// delayReads reorders the instructions of one statement. An instruction for which runsAfterCalls is
// true moves down to just before the first instruction that needs its result and stays in its
// place, or else to the end.
func delayReads(instrs []ssa.Instruction) {
	newIndex := make(map[ssa.Instruction]int, len(instrs))
	for _, ssaInstr := range instrs {
		newIndex[ssaInstr] = len(instrs)
	}
	// The loop goes backwards, so it has seen all users of an instruction before the instruction.
	for i, ssaInstr := range slices.Backward(instrs) {
		// A store stays in its place, unless it fills a literal: then it moves with the literal.
		if store, ok := ssaInstr.(*ssa.Store); ok {
			newIndex[ssaInstr] = i
			if literalIndex, ok := newIndex[literalAt(store.Addr)]; ok {
				newIndex[ssaInstr] = literalIndex
			}
		} else if !runsAfterCalls(ssaInstr) {
			newIndex[ssaInstr] = i
		}
		// An operand must not move past its user.
		for _, v := range ssaInstr.Operands(nil) {
			operand, _ := (*v).(ssa.Instruction)
			if operandIndex, ok := newIndex[operand]; ok {
				newIndex[operand] = min(operandIndex, newIndex[ssaInstr])
			}
		}
	}
	slices.SortStableFunc(instrs, func(a, b ssa.Instruction) int { return cmp.Compare(newIndex[a], newIndex[b]) })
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

// runsAfterCalls reports whether compiled Go executes an instruction after the calls that do not
// need its result.
func runsAfterCalls(ssaInstr ssa.Instruction) bool {
	switch x := ssaInstr.(type) {
	case *ssa.FieldAddr, *ssa.IndexAddr, *ssa.Field, *ssa.Index, *ssa.BinOp, *ssa.ChangeType, *ssa.ChangeInterface, *ssa.MakeInterface:
		return !isCopiedEarly(x.(ssa.Value))
	case *ssa.Lookup:
		return !isStringOfBytes(x.Index) && !isCopiedEarly(x)
	case *ssa.UnOp:
		isNilCheck := len(*x.Referrers()) == 0 // &*p leaves an unused load, which only checks p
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
		literal := literalAt(load.X)
		loadsWholeLiteral := literal != nil && literal.Pos() == load.Pos()
		if !loadsWholeLiteral { // it loads a variable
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
		isOneByte := slices.Contains([]scalarKind{scalarI8, scalarU8}, basicScalar(u))
		return u.Info()&types.IsComplex == 0 && !isOneByte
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
	conversion, ok := v.(*ssa.Convert)
	return ok && types.Identical(conversion.X.Type().Underlying(), types.NewSlice(types.Typ[types.Byte]))
}
