package assist

import (
	"context"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/present"
	"farm/tasks"
)

const (
	maxPeekedBytes = 256 << 10 // stored size of a variable whose value an Inspection shows
	maxPeekedJSON  = 4 << 20   // size of its JSON
	maxValueBytes  = 400       // size of Inspection.Value
	maxSourceBytes = 16 << 10  // size of the other fields
)

// Inspection describes a name. Its texts have no control characters.
type Inspection struct {
	Declaration string // such as "var x []int" or "func strings.ToUpper(s string) string"
	Source      string // of a function, method, type or constant that a cell has declared
	Value       string // the beginning of the value of a constant, or of a variable of a namespace
}

// String returns all parts. It omits the declaration if the source begins with it.
func (i Inspection) String() string {
	text := i.Declaration
	if i.Value != "" {
		text += " = " + i.Value
	}
	if strings.HasPrefix(i.Source, text) {
		return i.Source
	}
	return strings.TrimSpace(text + "\n\n" + i.Source)
}

// Inspect describes the name at the cursor, or else the function of the call around it.
func (a *Assistant) Inspect(ctx context.Context, code string, cursor int) (i Inspection, found bool) {
	a.guarded(func() { i, found = a.inspect(ctx, code, clamp(code, cursor)) })
	return i, found
}

func (a *Assistant) inspect(ctx context.Context, code string, cursor int) (Inspection, bool) {
	if !withinLimits(code) {
		return Inspection{}, false
	}
	for n, name := range namesAround(code, cursor) {
		if n == 0 {
			a.refresh(ctx)
		}
		d := a.check(ctx, code, name.start, name.end)
		if len(d.path) == 0 {
			continue
		}
		if o := d.info.ObjectOf(d.path[len(d.path)-1].(*ast.Ident)); o != nil && d.library.allows(o) {
			return d.describe(ctx, a.store, o), true
		}
	}
	return Inspection{}, false
}

// namesAround returns the name at the cursor and the name of the innermost call, if these exist.
func namesAround(code string, cursor int) (names []lexeme) {
	_, end := wordAt(code, cursor)
	before, _ := typed(code[:end])
	if n := len(before); n > 0 && before[n-1].tok == token.IDENT && before[n-1].end == end {
		names = append(names, before[n-1])
	}
	open, _ := unclosed(before)
	for _, i := range slices.Backward(open) {
		if i > 0 && before[i].tok == token.LPAREN && before[i-1].tok == token.IDENT {
			return append(names, before[i-1])
		}
	}
	return names
}

func (d *draft) describe(ctx context.Context, s store, o types.Object) (i Inspection) {
	i.Declaration = types.ObjectString(o, d.qualify)
	switch o := o.(type) {
	case *types.PkgName:
		i.Declaration = fmt.Sprintf("package %s %q", o.Imported().Name(), o.Imported().Path())
	case *types.Const:
		i.Value, i.Source = o.Val().String(), d.source(o)
	case *types.Func, *types.TypeName:
		i.Source = d.source(o)
	case *types.Var:
		if c := d.namespaceOf(o); c != nil && o.Parent() == o.Pkg().Scope() {
			i.Value = shortValue(ctx, s, c.NamespaceInfo, o.Name())
		}
	}
	i.Declaration, i.Source = present.Visible(present.Clip(i.Declaration, maxSourceBytes)), present.Visible(present.Clip(i.Source, maxSourceBytes))
	return i
}

// namespaceOf returns the namespace that stores the declaration of an object, or nil.
func (d *draft) namespaceOf(o types.Object) *contents {
	for _, c := range d.stored {
		if o.Pkg() != nil && o.Pkg().Path() == mainPath && c.file.FileStart <= o.Pos() && o.Pos() < c.file.FileEnd {
			return c
		}
	}
	return nil
}

// source returns the top-level declaration of an object that a cell has declared, or "".
func (d *draft) source(o types.Object) string {
	if o.Pkg() == nil || o.Pkg().Path() != mainPath || o.Parent() != nil && o.Parent() != o.Pkg().Scope() {
		return ""
	}
	if c := d.namespaceOf(o); c != nil {
		for _, decl := range c.file.Decls {
			if decl.Pos() <= o.Pos() && o.Pos() < decl.End() {
				return c.source[decl.Pos()-c.file.FileStart : decl.End()-c.file.FileStart]
			}
		}
	}
	for _, p := range slices.Backward(d.pieces) {
		if p.pos <= o.Pos() {
			return p.source
		}
	}
	return ""
}

// shortValue returns the beginning of a variable. It does not read a large one.
func shortValue(ctx context.Context, s store, info *tasks.NamespaceInfo, name string) string {
	var size, largest int64
	for _, v := range info.Variables {
		largest = max(largest, v.Bytes)
		if v.Name == name {
			size = v.Bytes
		}
	}
	switch {
	case size > maxPeekedBytes:
		return "… (" + present.Plural(size, "byte") + ")"
	case size == 0 && largest > maxPeekedBytes:
		// A variable without bytes of its own shares the memory of another, which may be the large
		// one, and a read would fetch that too.
		return ""
	}
	v, err := s.peek(ctx, info.Name, name)
	if err != nil {
		return "" // the declaration is still of use
	}
	return present.Line(present.Value{JSON: v.JSON, Type: v.Type, Shown: v.Shown}, maxValueBytes)
}
