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

// Upper limits for an Inspection, in bytes.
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
func (a *Assistant) Inspect(ctx context.Context, code string, cursor int) (inspection Inspection, found bool) {
	a.withLockAndRecover(func() { inspection, found = a.inspect(ctx, code, clampCursor(code, cursor)) })
	return inspection, found
}

func (a *Assistant) inspect(ctx context.Context, code string, cursor int) (Inspection, bool) {
	if !withinLimits(code) {
		return Inspection{}, false
	}
	for i, name := range namesAround(code, cursor) {
		if i == 0 { // ask the farm only once, and only if there is a name
			a.refresh(ctx)
		}
		d := a.checkDraft(ctx, code, name.start, name.end)
		if len(d.path) == 0 {
			continue
		}
		ident := d.path[len(d.path)-1].(*ast.Ident)
		if obj := d.info.ObjectOf(ident); obj != nil && d.library.allows(obj) {
			return d.describe(ctx, a.store, obj), true
		}
	}
	return Inspection{}, false
}

// namesAround returns the name at the cursor and the name of the innermost call, if these exist.
func namesAround(code string, cursor int) (names []lexeme) {
	_, end := wordAt(code, cursor)
	before, _ := scanToCursor(code[:end])
	if n := len(before); n > 0 && before[n-1].tok == token.IDENT && before[n-1].end == end {
		names = append(names, before[n-1])
	}
	open, _ := unclosedBrackets(before)
	for _, i := range slices.Backward(open) {
		if i > 0 && before[i].tok == token.LPAREN && before[i-1].tok == token.IDENT {
			return append(names, before[i-1])
		}
	}
	return names
}

func (d *draft) describe(ctx context.Context, farm store, obj types.Object) (inspection Inspection) {
	inspection.Declaration = types.ObjectString(obj, d.qualify)
	switch obj := obj.(type) {
	case *types.PkgName:
		inspection.Declaration = fmt.Sprintf("package %s %q", obj.Imported().Name(), obj.Imported().Path())
	case *types.Const:
		inspection.Value, inspection.Source = obj.Val().String(), d.sourceOf(obj)
	case *types.Func, *types.TypeName:
		inspection.Source = d.sourceOf(obj)
	case *types.Var:
		if ns := d.namespaceOf(obj); ns != nil && obj.Parent() == obj.Pkg().Scope() {
			inspection.Value = shortValue(ctx, farm, ns.NamespaceInfo, obj.Name())
		}
	}
	inspection.Declaration = present.Visible(present.Clip(inspection.Declaration, maxSourceBytes))
	inspection.Source = present.Visible(present.Clip(inspection.Source, maxSourceBytes))
	return inspection
}

// namespaceOf returns the namespace that stores the declaration of an object, or nil.
func (d *draft) namespaceOf(obj types.Object) *parsedNamespace {
	for _, ns := range d.namespaces {
		if obj.Pkg() != nil && obj.Pkg().Path() == mainPath && ns.file.FileStart <= obj.Pos() && obj.Pos() < ns.file.FileEnd {
			return ns
		}
	}
	return nil
}

// sourceOf returns the top-level declaration of an object that a cell has declared, or "".
func (d *draft) sourceOf(obj types.Object) string {
	if obj.Pkg() == nil || obj.Pkg().Path() != mainPath {
		return ""
	}
	isLocal := obj.Parent() != nil && obj.Parent() != obj.Pkg().Scope() // methods have no parent
	if isLocal {
		return ""
	}
	if ns := d.namespaceOf(obj); ns != nil {
		for _, decl := range ns.file.Decls {
			if decl.Pos() <= obj.Pos() && obj.Pos() < decl.End() {
				return ns.source[decl.Pos()-ns.file.FileStart : decl.End()-ns.file.FileStart]
			}
		}
	}
	// The cell itself declares the object, in the last piece that begins before it.
	for _, p := range slices.Backward(d.pieces) {
		if p.pos <= obj.Pos() {
			return p.source
		}
	}
	return ""
}

// shortValue returns the beginning of the value of a variable. It does not read a large value.
func shortValue(ctx context.Context, farm store, info *tasks.NamespaceInfo, name string) string {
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
	v, err := farm.peek(ctx, info.Name, name)
	if err != nil {
		return "" // the declaration is still of use
	}
	return present.Line(present.Value{JSON: v.JSON, Type: v.Type, Shown: v.Shown}, maxValueBytes)
}
