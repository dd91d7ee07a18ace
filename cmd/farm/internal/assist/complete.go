package assist

import (
	"context"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/present"
	"farm/internal/engine/cell"
)

// This file replaces the word at the cursor by a placeholder, type-checks the cell as a draft (see
// draft.go), and lists the names that could stand in place of the placeholder.

const (
	// MaxMatches limits the matches of a Completion. A longer prefix finds the others.
	MaxMatches = 1000
	// maxTypeBytes limits the size of Match.Type.
	maxTypeBytes = 200
	// placeholder stands for the unfinished name during the type check.
	placeholder = cell.Reserved + "cursor"
)

// Completion has the texts that can replace code[Start:End].
type Completion struct {
	Start, End int
	Matches    []Match // sorted
}

// Match is a name, a keyword or an import path.
type Match struct {
	Text string
	Kind string // "variable", "constant", "type", "function", "method", "field", "package" or "keyword"
	Type string // type or signature, if it has one
}

// Complete returns the ways to finish the word before the cursor. Comments and strings have none,
// except for import paths.
func (a *Assistant) Complete(ctx context.Context, code string, cursor int) Completion {
	cursor = clampCursor(code, cursor)
	c := Completion{Start: cursor, End: cursor}
	a.withLockAndRecover(func() { c = a.complete(ctx, code, cursor) })
	return c
}

func (a *Assistant) complete(ctx context.Context, code string, cursor int) Completion {
	start, end := wordAt(code, cursor)
	completion := Completion{Start: start, End: cursor}
	if !withinLimits(code) {
		return completion
	}
	before, inComment := scanToCursor(code[:cursor])
	var last lexeme // the token that ends at the cursor, if any
	if n := len(before); n > 0 && before[n-1].end == cursor {
		last = before[n-1]
	}
	inLiteral := last.tok.IsLiteral() && last.tok != token.IDENT
	var matches []Match
	switch {
	case last.tok == token.STRING && inImport(before):
		a.refresh(ctx)
		completion.Start = last.start + len(`"`)
		for _, path := range a.library().paths {
			matches = append(matches, Match{Text: path, Kind: "package"})
		}
	case !inComment && !inLiteral:
		a.refresh(ctx)
		d := a.checkDraft(ctx, code[:start]+placeholder+code[end:], start, start+len(placeholder))
		matches = d.candidates(code[start:cursor])
	}
	matches = slices.DeleteFunc(matches, func(m Match) bool { return !strings.HasPrefix(m.Text, code[completion.Start:cursor]) })
	slices.SortStableFunc(matches, func(a, b Match) int { return strings.Compare(a.Text, b.Text) })
	matches = slices.CompactFunc(matches, func(a, b Match) bool { return a.Text == b.Text })
	completion.Matches = matches[:min(len(matches), MaxMatches)]
	return completion
}

// inImport reports whether the last of the tokens is part of an import declaration.
func inImport(before []lexeme) bool {
	pieces := splitPieces(before)
	return pieces[len(pieces)-1][0].tok == token.IMPORT
}

// candidates returns the names with a prefix that can stand at the cursor, and keywords. Without a
// prefix it omits keywords and predeclared names.
func (d *draft) candidates(prefix string) (matches []Match) {
	if len(d.path) < 2 { // the draft has no name at the cursor
		return keywordMatches(prefix)
	}
	name, parent := d.path[len(d.path)-1], d.path[len(d.path)-2]
	var objects []types.Object
	if selector, ok := parent.(*ast.SelectorExpr); ok && selector.Sel == name {
		objects = d.members(selector.X)
	} else if fields, isKey := d.literalFields(); isKey {
		objects = fields
	} else {
		withPredeclared := prefix != ""
		objects = append(fields, d.objectsInScope(name.Pos(), withPredeclared)...)
		matches = keywordMatches(prefix)
	}
	for _, obj := range objects {
		isHidden := obj.Name() == "_" || strings.HasPrefix(obj.Name(), cell.Reserved)
		if strings.HasPrefix(obj.Name(), prefix) && !isHidden && d.library.allows(obj) {
			matches = append(matches, d.matchOf(obj))
		}
	}
	return matches
}

// keywordMatches returns all keywords, or none for an empty prefix. The caller filters them.
func keywordMatches(prefix string) (list []Match) {
	if prefix == "" {
		return nil
	}
	for t := token.BREAK; t <= token.VAR; t++ { // the first and the last keyword
		list = append(list, Match{Text: t.String(), Kind: "keyword"})
	}
	return list
}

func (d *draft) matchOf(obj types.Object) Match {
	m := Match{Text: obj.Name(), Kind: "variable"}
	typ := obj.Type()
	switch obj := obj.(type) {
	case *types.PkgName:
		m.Kind = "package"
	case *types.Const, *types.Nil:
		m.Kind = "constant"
	case *types.TypeName:
		m.Kind, typ = "type", typ.Underlying()
	case *types.Builtin:
		m.Kind = "function"
	case *types.Func:
		m.Kind = "function"
		if obj.Signature().Recv() != nil {
			m.Kind = "method"
		}
	case *types.Var:
		if obj.IsField() {
			m.Kind = "field"
		}
	}
	if typ != types.Typ[types.Invalid] {
		m.Type = present.Clip(types.TypeString(typ, d.qualify), maxTypeBytes)
	}
	return m
}

// objectsInScope returns the objects that are in scope at the cursor, which is at pos.
func (d *draft) objectsInScope(pos token.Pos, withPredeclared bool) (objects []types.Object) {
	innermost := d.pkg.Scope()
	for _, node := range d.path {
		switch f := node.(type) { // a body has the scope of its signature
		case *ast.FuncDecl:
			node = f.Type
		case *ast.FuncLit:
			node = f.Type
		}
		if scope := d.info.Scopes[node]; scope != nil {
			innermost = scope
		}
	}
	for scope := innermost; scope != nil && (withPredeclared || scope != types.Universe); scope = scope.Parent() {
		for _, name := range scope.Names() {
			// The lookup omits names that are shadowed, or declared after the cursor.
			if declaredIn, obj := innermost.LookupParent(name, pos); declaredIn == scope {
				objects = append(objects, obj)
			}
		}
	}
	return objects
}

// members returns the objects that can follow expr and a dot.
func (d *draft) members(expr ast.Expr) (objects []types.Object) {
	if name, ok := expr.(*ast.Ident); ok {
		if pkgName, ok := d.info.Uses[name].(*types.PkgName); ok {
			for _, member := range pkgName.Imported().Scope().Names() {
				objects = append(objects, pkgName.Imported().Scope().Lookup(member))
			}
			return objects
		}
	}
	operand, ok := d.info.Types[expr]
	if !ok {
		return nil
	}
	for _, name := range memberNames(operand.Type, map[types.Type]bool{}) {
		// The lookup omits ambiguous and private members, and methods that need an address.
		obj, _, _ := types.LookupFieldOrMethod(operand.Type, operand.Addressable(), d.pkg, name)
		_, isMethod := obj.(*types.Func)
		isFieldOfValue := obj != nil && !operand.IsType()
		if isMethod || isFieldOfValue {
			objects = append(objects, obj)
		}
	}
	return objects
}

// memberNames returns the names of the fields and methods of t and of its embedded fields.
func memberNames(t types.Type, seen map[types.Type]bool) (names []string) {
	t = types.Unalias(pointee(t))
	key := t
	if named, ok := t.(*types.Named); ok {
		key = named.Origin() // a generic type can embed ever new instances of itself
		for m := range named.Methods() {
			names = append(names, m.Name())
		}
	}
	if seen[key] {
		return nil
	}
	seen[key] = true
	switch u := t.Underlying().(type) {
	case *types.Interface:
		for m := range u.Methods() {
			names = append(names, m.Name())
		}
	case *types.Struct:
		for f := range u.Fields() {
			names = append(names, f.Name())
			if f.Embedded() {
				names = append(names, memberNames(f.Type(), seen)...)
			}
		}
	}
	return names
}

// literalFields returns the fields that a struct literal lacks, if the cursor is at one of its
// elements. isKey reports that only a field name can stand there, because the literal has keys.
func (d *draft) literalFields() (fields []types.Object, isKey bool) {
	name, parent := d.path[len(d.path)-1], d.path[len(d.path)-2]
	if pair, ok := parent.(*ast.KeyValueExpr); ok && pair.Key == name {
		parent = d.path[len(d.path)-3]
		isKey = true
	}
	literal, ok := parent.(*ast.CompositeLit)
	if !ok || literal.Type == name || d.info.TypeOf(literal) == nil {
		return nil, false
	}
	structType, ok := pointee(d.info.TypeOf(literal)).Underlying().(*types.Struct)
	if !ok {
		return nil, false
	}
	given := map[string]bool{}
	for _, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			given[types.ExprString(pair.Key)] = true
			isKey = true
		}
	}
	for f := range structType.Fields() {
		if !given[f.Name()] {
			fields = append(fields, f)
		}
	}
	return fields, isKey
}
