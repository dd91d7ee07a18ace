package vm

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"

	"golang.org/x/tools/go/ssa"
)

// This file finds facts about a program in its syntax tree that package ssa lacks, through source
// positions, so that the VM behaves like compiled Go. Its independent parts begin with
// unevaluatedInstrs, dereferencedReceivers, isImpliedField, closingBrace and runtimeName.

// unevaluatedInstrs returns the instructions of fn that a compiled program would not execute. They
// load the array in "for i := range *p", of which Go needs only the length. Package ssa emits the
// load even if p is nil.
func unevaluatedInstrs(fn *ssa.Function) map[ssa.Instruction]bool {
	var unevaluated map[ssa.Instruction]bool
	for _, block := range fn.Blocks {
		for _, ssaInstr := range block.Instrs {
			load, ok := ssaInstr.(*ssa.UnOp)
			if !ok || load.Op != token.MUL || len(*load.Referrers()) > 0 { // not an unused load
				continue
			}
			if _, ok := load.Type().Underlying().(*types.Array); !ok {
				continue
			}
			operand := rangeOperand(fn.Syntax(), load.Pos())
			if operand == nil {
				continue
			}
			if unevaluated == nil {
				unevaluated = map[ssa.Instruction]bool{}
			}
			addInstrsWithin(unevaluated, fn, operand)
		}
	}
	return unevaluated
}

// addInstrsWithin adds the instructions of an expression to set.
func addInstrsWithin(set map[ssa.Instruction]bool, fn *ssa.Function, expr ast.Expr) {
	for _, block := range fn.Blocks {
		for _, ssaInstr := range block.Instrs {
			if pos := ssaInstr.Pos(); pos.IsValid() && expr.Pos() <= pos && pos < expr.End() {
				set[ssaInstr] = true
			}
		}
	}
}

// rangeOperand returns the operand at pos of a range statement that has no second variable. It
// returns nil if there is none, or if the operand contains a call or a receive operation, because
// Go evaluates such an operand. A composite or function literal in the operand also gives nil.
func rangeOperand(syntax ast.Node, pos token.Pos) (operand ast.Expr) {
	if syntax == nil {
		return nil
	}
	ast.Inspect(syntax, func(n ast.Node) bool {
		stmt, ok := n.(*ast.RangeStmt)
		if ok && stmt.Value == nil && stmt.X.Pos() <= pos && pos < stmt.X.End() && !hasEffects(stmt.X) {
			operand = stmt.X
		}
		return operand == nil
	})
	return operand
}

// hasEffects reports whether evaluating an expression may do more than compute a value.
func hasEffects(x ast.Expr) (found bool) {
	ast.Inspect(x, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr, *ast.CompositeLit, *ast.FuncLit:
			found = true
		case *ast.UnaryExpr:
			found = found || n.Op == token.ARROW
		}
		return !found
	})
	return found
}

// dereferencedReceivers returns the calls and method values of the form (*p).M whose receiver is p,
// each with that pointer. Go panics if it is nil, but package ssa treats the expression as p.M.
func dereferencedReceivers(fn *ssa.Function) map[ssa.Instruction]ssa.Value {
	if fn.Syntax() == nil {
		return nil
	}
	selectors := map[token.Pos]*ast.SelectorExpr{} // by the position of the call or method value
	add := func(pos token.Pos, expr ast.Expr) {
		if selector, ok := ast.Unparen(expr).(*ast.SelectorExpr); ok {
			if star, ok := ast.Unparen(selector.X).(*ast.StarExpr); ok && !isAddress(star.X) {
				selectors[pos] = selector
			}
		}
	}
	ast.Inspect(fn.Syntax(), func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			add(n.Lparen, withoutIndex(n.Fun))
		case *ast.SelectorExpr:
			add(n.Sel.Pos(), n)
		}
		return true
	})
	receivers := map[ssa.Instruction]ssa.Value{}
	for _, block := range fn.Blocks {
		for _, ssaInstr := range block.Instrs {
			pos, recv := receiverOf(ssaInstr)
			if selector := selectors[pos]; selector != nil && recv != nil && isOperandOfStar(recv, selector) {
				receivers[ssaInstr] = recv
			}
		}
	}
	return receivers
}

// isAddress reports whether x has the form &v or new(T). Such a pointer is never nil, and package
// ssa can replace *x by its value.
func isAddress(x ast.Expr) bool {
	switch x := ast.Unparen(x).(type) {
	case *ast.UnaryExpr:
		return x.Op == token.AND
	case *ast.CallExpr:
		name, ok := ast.Unparen(x.Fun).(*ast.Ident)
		return ok && name.Name == "new"
	}
	return false
}

// receiverOf returns the position and the receiver of a call of a declared method, or of a method
// value. For other instructions the receiver is nil or the position is invalid.
func receiverOf(ssaInstr ssa.Instruction) (token.Pos, ssa.Value) {
	switch x := ssaInstr.(type) {
	case ssa.CallInstruction:
		if fn, ok := x.Common().Value.(*ssa.Function); ok && fn.Signature.Recv() != nil {
			return x.Common().Pos(), x.Common().Args[0]
		}
	case *ssa.MakeClosure:
		if len(x.Bindings) == 1 { // a method value captures only its receiver
			return x.Pos(), x.Bindings[0]
		}
	}
	return token.NoPos, nil
}

// isOperandOfStar reports whether the receiver of a selector (*p).M is p itself. Instead, the
// receiver can be a value that is loaded from *p, or from an embedded field.
func isOperandOfStar(recv ssa.Value, selector *ast.SelectorExpr) bool {
	if _, ok := recv.Type().Underlying().(*types.Pointer); !ok {
		return false
	}
	// Only its position shows whether a load or a field is p itself, or was derived from *p.
	switch x := recv.(type) {
	case *ssa.UnOp: // the load of *p has the position of the star, and an implicit load has none
		return x.Pos().IsValid() && x.Pos() != ast.Unparen(selector.X).Pos()
	case *ssa.Field: // an embedded field has the position of the whole selector
		return x.Pos() != selector.Pos()
	}
	return true
}

// isImpliedField reports whether outer is an embedded field that the source leaves out on the way
// to the selected field. Package ssa gives such a field the position of the whole selector.
func isImpliedField(fn *ssa.Function, outer, selected *ssa.FieldAddr) (implied bool) {
	if fn.Syntax() == nil {
		return false
	}
	ast.Inspect(fn.Syntax(), func(n ast.Node) bool {
		if selector, ok := n.(*ast.SelectorExpr); ok && selector.Sel.Pos() == selected.Pos() {
			implied = outer.Pos() == selector.Pos()
		}
		return !implied
	})
	return implied
}

// closingBrace returns the position of a function's closing brace, or NoPos if it is unknown.
func closingBrace(fn *ssa.Function) token.Pos {
	switch x := fn.Syntax().(type) {
	case *ast.FuncDecl:
		return x.End() - 1
	case *ast.FuncLit:
		return x.End() - 1
	}
	return token.NoPos
}

// returnsAtEnd reports whether a block ends with the implicit return at the closing brace of its
// function.
func returnsAtEnd(block *ssa.BasicBlock) bool {
	r, ok := block.Instrs[len(block.Instrs)-1].(*ssa.Return)
	return ok && !r.Pos().IsValid()
}

// runtimeName returns the name that package runtime gives a function.
func runtimeName(fn *ssa.Function) string {
	if parent := fn.Parent(); parent != nil {
		return runtimeName(parent) + literalSuffix(fn, parent)
	}
	// Package ssa marks a method expression with "$thunk", and a method value with "$bound".
	name := strings.TrimSuffix(fn.RelString(nil), "$thunk")
	name = strings.Replace(name, "$bound", "-fm", 1)
	if strings.HasPrefix(name, "(") { // a method, such as "(*main.T).M", which becomes "main.(*T).M"
		recv, method, _ := strings.Cut(name[1:], ").")
		isPointer := strings.HasPrefix(recv, "*")
		path, typ := cutPackagePath(strings.TrimPrefix(recv, "*"))
		if isPointer {
			typ = "(*" + typ + ")"
		}
		return path + "." + typ + "." + method
	}
	// The first init function is "main.init#1" in package ssa, and "main.init.0" in Go.
	if pkg, digits, ok := strings.Cut(name, "init#"); ok && strings.HasSuffix(pkg, ".") {
		number := 0
		_, _ = fmt.Sscan(digits, &number)
		return fmt.Sprintf("%sinit.%d", pkg, number-1)
	}
	if len(fn.TypeArgs()) > 0 {
		name, _, _ = strings.Cut(name, "[")
		name += "[...]"
	}
	return name
}

// cutPackagePath splits a qualified type name at the last period before its type arguments.
func cutPackagePath(qualified string) (path, name string) {
	withoutArgs, _, _ := strings.Cut(qualified, "[")
	period := strings.LastIndexByte(withoutArgs, '.')
	if period < 0 {
		return "", qualified
	}
	return qualified[:period], qualified[period+1:]
}

// literalSuffix returns the part of a name that numbers a function literal, or the body of a range
// over a function, within its parent.
func literalSuffix(fn, parent *ssa.Function) string {
	number := 0
	for _, sibling := range literalsOf(parent) {
		if isRangeBody(sibling) == isRangeBody(fn) { // the two kinds are counted separately
			number++
		}
		if sibling == fn {
			break
		}
	}
	switch {
	case isRangeBody(fn):
		return fmt.Sprintf("-range%d", number)
	case parent.Parent() == nil:
		return fmt.Sprintf(".func%d", number)
	}
	return fmt.Sprintf(".%d", number)
}

func isRangeBody(fn *ssa.Function) bool {
	_, ok := fn.Syntax().(*ast.RangeStmt)
	return ok
}
