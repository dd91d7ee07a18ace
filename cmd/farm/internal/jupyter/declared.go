package jupyter

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"maps"
	"slices"

	"farm/tasks"
)

// %load may replace a type that it has inferred, but never a type that the user has declared. The
// two types can be equal, so the namespace does not show who has declared one. The memos record
// that: %load adds its variable to memos.Inferred, and a cell that declares the type removes the
// variable from that map.

// recordDeclared records that the types which a successful cell declares are the user's. The cell
// has taken effect, so a failure is only a message.
func (r *run) recordDeclared(code string) {
	names := typedNames(code)
	if len(names) == 0 {
		return
	}
	isDeclared := func(variable string, memo inferredMemo) bool {
		return slices.Contains(names, variable) || slices.Contains(names, memo.Row)
	}
	memos, err := r.memos(r.waitCtx)
	if errors.Is(err, tasks.ErrDenied) || errors.Is(err, tasks.ErrInvalid) { // %load cannot have stored memos either
		return
	}
	if err == nil {
		count := len(memos.Inferred)
		maps.DeleteFunc(memos.Inferred, isDeclared)
		if len(memos.Inferred) < count { // store the memos only if they change
			err = r.changeInferred(func(inferred map[string]inferredMemo) { maps.DeleteFunc(inferred, isDeclared) })
		}
	}
	if err != nil {
		r.io.Message("%%load may replace a type that this cell declares, unless you run the cell again: %v", err)
	}
}

// changeInferred changes memos.Inferred for the present version of the namespace.
func (r *run) changeInferred(change func(map[string]inferredMemo)) error {
	info, err := r.namespaceInfo(r.waitCtx)
	if err != nil {
		return err
	}
	return r.changeMemos(r.waitCtx, func(memos *memos) {
		memos.keepVersionsOf(info)
		inferred := maps.Clone(memos.Inferred)
		change(inferred)
		memos.setInferred(info.Version, inferred)
	})
}

// typedNames returns the types that a cell declares, and the variables whose type it spells out.
// These are x in "var x T", "x := T{}" and "x := make(T)", but not in "x := x[1:]".
func typedNames(code string) (names []string) {
	for _, source := range topStatements(code) {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func _() {"+source+"\n}", parser.SkipObjectResolution)
		if err != nil { // an import, a function, or a part of a statement such as "for"
			continue
		}
		for _, statement := range file.Decls[0].(*ast.FuncDecl).Body.List {
			names = append(names, typedIn(statement)...)
		}
	}
	return names
}

// typedIn is typedNames for one statement.
func typedIn(statement ast.Stmt) (names []string) {
	switch s := statement.(type) {
	case *ast.AssignStmt:
		for i, left := range s.Lhs {
			if name, ok := left.(*ast.Ident); ok && s.Tok == token.DEFINE && spellsType(s.Rhs, i) {
				names = append(names, name.Name)
			}
		}
	case *ast.DeclStmt:
		for _, spec := range s.Decl.(*ast.GenDecl).Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				names = append(names, spec.Name.Name)
			case *ast.ValueSpec:
				for i, name := range spec.Names {
					if spec.Type != nil || spellsType(spec.Values, i) {
						names = append(names, name.Name)
					}
				}
			}
		}
	}
	return names
}

// spellsType reports whether value i exists, and is a composite literal, a call of make, or a
// conversion to a slice or map.
func spellsType(values []ast.Expr, i int) bool {
	if i >= len(values) {
		return false
	}
	switch value := ast.Unparen(values[i]).(type) {
	case *ast.CompositeLit:
		return true
	case *ast.CallExpr:
		switch called := ast.Unparen(value.Fun).(type) {
		case *ast.ArrayType, *ast.MapType:
			return true
		case *ast.Ident:
			return called.Name == "make"
		}
	}
	return false
}

// topStatements splits a cell at the semicolons and line ends that end a statement outside all
// brackets.
func topStatements(code string) (statements []string) {
	var s scanner.Scanner
	file := token.NewFileSet().AddFile("", -1, len(code))
	s.Init(file, []byte(code), nil, 0)
	start := 0 // of the present statement
	depth := 0 // open brackets
	for {
		switch pos, kind, _ := s.Scan(); kind {
		case token.EOF:
			return statements
		case token.LPAREN, token.LBRACE, token.LBRACK:
			depth++
		case token.RPAREN, token.RBRACE, token.RBRACK:
			depth--
		case token.SEMICOLON:
			if depth == 0 {
				statements = append(statements, code[start:file.Offset(pos)])
				start = file.Offset(pos)
			}
		default:
		}
	}
}
