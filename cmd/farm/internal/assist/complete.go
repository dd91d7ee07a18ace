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

const (
	// MaxMatches is the number of matches of a Completion. A longer beginning finds the others.
	MaxMatches = 1000
	// maxTypeBytes is the size of Match.Type.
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
	cursor = clamp(code, cursor)
	c := Completion{Start: cursor, End: cursor}
	a.guarded(func() { c = a.complete(ctx, code, cursor) })
	return c
}

func (a *Assistant) complete(ctx context.Context, code string, cursor int) Completion {
	start, end := wordAt(code, cursor)
	c := Completion{Start: start, End: cursor}
	if !withinLimits(code) {
		return c
	}
	before, inComment := typed(code[:cursor])
	var last lexeme
	if n := len(before); n > 0 && before[n-1].end == cursor {
		last = before[n-1]
	}
	var all []Match
	switch {
	case last.tok == token.STRING && inImport(before):
		a.refresh(ctx)
		c.Start = last.start + 1
		for _, path := range a.library().paths {
			all = append(all, Match{Text: path, Kind: "package"})
		}
	case inComment || last.tok.IsLiteral() && last.tok != token.IDENT:
		// No completion in a comment or a literal.
	default:
		a.refresh(ctx)
		all = a.check(ctx, code[:start]+placeholder+code[end:], start, start+len(placeholder)).candidates(code[start:cursor])
	}
	all = slices.DeleteFunc(all, func(m Match) bool { return !strings.HasPrefix(m.Text, code[c.Start:cursor]) })
	slices.SortStableFunc(all, func(a, b Match) int { return strings.Compare(a.Text, b.Text) })
	all = slices.CompactFunc(all, func(a, b Match) bool { return a.Text == b.Text })
	c.Matches = all[:min(len(all), MaxMatches)]
	return c
}

func inImport(before []lexeme) bool {
	pieces := split(before)
	return pieces[len(pieces)-1][0].tok == token.IMPORT
}

// candidates returns the names with a prefix that can stand at the cursor, and keywords. Without a
// prefix it omits keywords and predeclared names.
func (d *draft) candidates(prefix string) (list []Match) {
	if len(d.path) < 2 {
		return keywords(prefix)
	}
	name := d.path[len(d.path)-1]
	var objects []types.Object
	if s, ok := d.path[len(d.path)-2].(*ast.SelectorExpr); ok && s.Sel == name {
		objects = d.members(s.X)
	} else if fields, isKey := d.literalFields(); isKey {
		objects = fields
	} else {
		objects, list = append(fields, d.visible(name.Pos(), prefix != "")...), keywords(prefix)
	}
	for _, o := range objects {
		if strings.HasPrefix(o.Name(), prefix) && o.Name() != "_" && !strings.HasPrefix(o.Name(), cell.Reserved) && d.library.allows(o) {
			list = append(list, d.match(o))
		}
	}
	return list
}

func keywords(prefix string) (list []Match) {
	for t := token.BREAK; t <= token.VAR && prefix != ""; t++ { // the first and the last keyword
		list = append(list, Match{Text: t.String(), Kind: "keyword"})
	}
	return list
}

func (d *draft) match(o types.Object) Match {
	m := Match{Text: o.Name(), Kind: "variable"}
	t := o.Type()
	switch o := o.(type) {
	case *types.PkgName:
		m.Kind = "package"
	case *types.Const, *types.Nil:
		m.Kind = "constant"
	case *types.TypeName:
		m.Kind, t = "type", t.Underlying()
	case *types.Builtin:
		m.Kind = "function"
	case *types.Func:
		m.Kind = "function"
		if o.Signature().Recv() != nil {
			m.Kind = "method"
		}
	case *types.Var:
		if o.IsField() {
			m.Kind = "field"
		}
	}
	if t != types.Typ[types.Invalid] {
		m.Type = present.Clip(types.TypeString(t, d.qualify), maxTypeBytes)
	}
	return m
}

// visible returns the objects that are in scope at the cursor, which is at pos.
func (d *draft) visible(pos token.Pos, predeclared bool) (objects []types.Object) {
	inner := d.pkg.Scope()
	for _, n := range d.path {
		switch f := n.(type) { // a body has the scope of its signature
		case *ast.FuncDecl:
			n = f.Type
		case *ast.FuncLit:
			n = f.Type
		}
		if s := d.info.Scopes[n]; s != nil {
			inner = s
		}
	}
	for s := inner; s != nil && (predeclared || s != types.Universe); s = s.Parent() {
		for _, name := range s.Names() {
			if found, o := inner.LookupParent(name, pos); found == s {
				objects = append(objects, o)
			}
		}
	}
	return objects
}

// members returns the objects that can follow x and a dot.
func (d *draft) members(x ast.Expr) (objects []types.Object) {
	if name, ok := x.(*ast.Ident); ok {
		if p, ok := d.info.Uses[name].(*types.PkgName); ok {
			for _, member := range p.Imported().Scope().Names() {
				objects = append(objects, p.Imported().Scope().Lookup(member))
			}
			return objects
		}
	}
	operand, ok := d.info.Types[x]
	if !ok {
		return nil
	}
	for _, name := range memberNames(operand.Type, map[types.Type]bool{}) {
		// The lookup omits ambiguous and private members, and methods that need an address.
		o, _, _ := types.LookupFieldOrMethod(operand.Type, operand.Addressable(), d.pkg, name)
		if _, isMethod := o.(*types.Func); isMethod || o != nil && !operand.IsType() {
			objects = append(objects, o)
		}
	}
	return objects
}

// memberNames returns the names of the fields and methods of t and of its embedded fields.
func memberNames(t types.Type, seen map[types.Type]bool) (names []string) {
	t = types.Unalias(pointee(t))
	key := t
	if named, ok := t.(*types.Named); ok {
		key = named.Origin()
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
// elements. isKey reports that nothing else can stand there.
func (d *draft) literalFields() (fields []types.Object, isKey bool) {
	name, parent := d.path[len(d.path)-1], d.path[len(d.path)-2]
	if pair, ok := parent.(*ast.KeyValueExpr); ok && pair.Key == name {
		parent, isKey = d.path[len(d.path)-3], true
	}
	literal, ok := parent.(*ast.CompositeLit)
	if !ok || literal.Type == name || d.info.TypeOf(literal) == nil {
		return nil, false
	}
	s, ok := pointee(d.info.TypeOf(literal)).Underlying().(*types.Struct)
	if !ok {
		return nil, false
	}
	given := map[string]bool{}
	for _, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			given[types.ExprString(pair.Key)], isKey = true, true
		}
	}
	for f := range s.Fields() {
		if !given[f.Name()] {
			fields = append(fields, f)
		}
	}
	return fields, isKey
}
