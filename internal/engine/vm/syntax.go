package vm

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"

	"golang.org/x/tools/go/ssa"
)

// This file finds facts about a program in its syntax tree that the instructions of package ssa do
// not contain.

// unevaluatedInstrs returns the instructions of fn that a compiled program would not execute. They
// load the array in "for i := range *p", of which Go needs only the length. Package ssa emits the
// load even if p is nil.
func unevaluatedInstrs(fn *ssa.Function) map[ssa.Instruction]bool {
	var out map[ssa.Instruction]bool
	for _, b := range fn.Blocks {
		for _, in := range b.Instrs {
			load, ok := in.(*ssa.UnOp)
			if !ok || load.Op != token.MUL || len(*load.Referrers()) > 0 { // not an unused load
				continue
			}
			if _, ok := load.Type().Underlying().(*types.Array); !ok {
				continue
			}
			x := rangeOperand(fn.Syntax(), load.Pos())
			if x == nil {
				continue
			}
			if out == nil {
				out = map[ssa.Instruction]bool{}
			}
			addInstrsWithin(out, fn, x)
		}
	}
	return out
}

// addInstrsWithin adds the instructions of an expression to set.
func addInstrsWithin(set map[ssa.Instruction]bool, fn *ssa.Function, x ast.Expr) {
	for _, b := range fn.Blocks {
		for _, in := range b.Instrs {
			if p := in.Pos(); p.IsValid() && x.Pos() <= p && p < x.End() {
				set[in] = true
			}
		}
	}
}

// rangeOperand returns the operand at pos of a range statement that has no second variable. It
// returns nil if there is none, or if the operand contains a call or a receive operation, because
// Go evaluates such an operand.
func rangeOperand(syntax ast.Node, pos token.Pos) (x ast.Expr) {
	if syntax == nil {
		return nil
	}
	ast.Inspect(syntax, func(n ast.Node) bool {
		r, ok := n.(*ast.RangeStmt)
		if ok && r.Value == nil && r.X.Pos() <= pos && pos < r.X.End() && !hasEffects(r.X) {
			x = r.X
		}
		return x == nil
	})
	return x
}

// dereferencedReceivers returns the calls and method values of the form (*p).M whose receiver is p,
// each with that pointer. Go panics if it is nil, but package ssa treats the expression as p.M.
func dereferencedReceivers(fn *ssa.Function) map[ssa.Instruction]ssa.Value {
	if fn.Syntax() == nil {
		return nil
	}
	selectors := map[token.Pos]*ast.SelectorExpr{} // by the position of the call or method value
	add := func(pos token.Pos, x ast.Expr) {
		if s, ok := ast.Unparen(x).(*ast.SelectorExpr); ok {
			if star, ok := ast.Unparen(s.X).(*ast.StarExpr); ok && !isAddress(star.X) {
				selectors[pos] = s
			}
		}
	}
	ast.Inspect(fn.Syntax(), func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			add(n.Lparen, n.Fun)
		case *ast.SelectorExpr:
			add(n.Sel.Pos(), n)
		}
		return true
	})
	out := map[ssa.Instruction]ssa.Value{}
	for _, b := range fn.Blocks {
		for _, in := range b.Instrs {
			pos, recv := receiverOf(in)
			if s := selectors[pos]; s != nil && recv != nil && isOperandOfStar(recv, s) {
				out[in] = recv
			}
		}
	}
	return out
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
func receiverOf(in ssa.Instruction) (token.Pos, ssa.Value) {
	switch x := in.(type) {
	case ssa.CallInstruction:
		if fn, ok := x.Common().Value.(*ssa.Function); ok && fn.Signature.Recv() != nil {
			return x.Common().Pos(), x.Common().Args[0]
		}
	case *ssa.MakeClosure:
		if len(x.Bindings) == 1 {
			return x.Pos(), x.Bindings[0]
		}
	}
	return token.NoPos, nil
}

// isOperandOfStar reports whether the receiver of s, which has the form (*p).M, is p. It can also
// be a value that is loaded from *p, or from an embedded field.
func isOperandOfStar(recv ssa.Value, s *ast.SelectorExpr) bool {
	if _, ok := recv.Type().Underlying().(*types.Pointer); !ok {
		return false
	}
	// Only its position shows whether a load or a field is p itself, or was derived from *p.
	switch x := recv.(type) {
	case *ssa.UnOp:
		return x.Pos().IsValid() && x.Pos() != ast.Unparen(s.X).Pos()
	case *ssa.Field:
		return x.Pos() != s.Pos()
	}
	return true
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

// isImpliedField reports whether the instruction outer selects an embedded field that the source
// leaves out, on the way to the field of the instruction named. Package ssa gives such a field the
// position of the whole selector.
func isImpliedField(fn *ssa.Function, outer, named *ssa.FieldAddr) (yes bool) {
	if fn.Syntax() == nil {
		return false
	}
	ast.Inspect(fn.Syntax(), func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok && s.Sel.Pos() == named.Pos() {
			yes = outer.Pos() == s.Pos()
		}
		return !yes
	})
	return yes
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
func returnsAtEnd(b *ssa.BasicBlock) bool {
	r, ok := b.Instrs[len(b.Instrs)-1].(*ssa.Return)
	return ok && !r.Pos().IsValid()
}

// runtimeName returns the name that package runtime gives a function.
func runtimeName(fn *ssa.Function) string {
	if p := fn.Parent(); p != nil {
		return runtimeName(p) + literalSuffix(fn, p)
	}
	// Package ssa marks a method expression with "$thunk", and a method value with "$bound".
	name := strings.TrimSuffix(fn.RelString(nil), "$thunk")
	name = strings.Replace(name, "$bound", "-fm", 1)
	if strings.HasPrefix(name, "(") { // a method
		recv, method, _ := strings.Cut(name[1:], ").")
		star := strings.HasPrefix(recv, "*")
		path, typ := cutLast(strings.TrimPrefix(recv, "*"), '.')
		if star {
			typ = "(*" + typ + ")"
		}
		return path + "." + typ + "." + method
	}
	// The first init function is "main.init#1" in package ssa, and "main.init.0" in Go.
	if pkg, n, ok := strings.Cut(name, "init#"); ok && strings.HasSuffix(pkg, ".") {
		at := 0
		_, _ = fmt.Sscan(n, &at)
		return fmt.Sprintf("%sinit.%d", pkg, at-1)
	}
	if len(fn.TypeArgs()) > 0 {
		name, _, _ = strings.Cut(name, "[")
		name += "[...]"
	}
	return name
}

// cutLast splits s at the last c that comes before any bracket.
func cutLast(s string, c byte) (before, after string) {
	end := len(s)
	if i := strings.IndexByte(s, '['); i >= 0 {
		end = i
	}
	i := strings.LastIndexByte(s[:end], c)
	return s[:max(i, 0)], s[i+1:]
}

// literalSuffix returns the part of a name that numbers a function literal, or the body of a range
// over a function, within its parent.
func literalSuffix(fn, parent *ssa.Function) string {
	n := 0
	for _, x := range parent.AnonFuncs {
		if isRangeBody(x) == isRangeBody(fn) {
			n++
		}
		if x == fn {
			break
		}
	}
	switch {
	case isRangeBody(fn):
		return fmt.Sprintf("-range%d", n)
	case parent.Parent() == nil:
		return fmt.Sprintf(".func%d", n)
	}
	return fmt.Sprintf(".%d", n)
}

func isRangeBody(fn *ssa.Function) bool {
	_, ok := fn.Syntax().(*ast.RangeStmt)
	return ok
}
