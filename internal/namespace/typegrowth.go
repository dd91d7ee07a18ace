package namespace

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"farm/internal/engine/cell"
)

// A node compiles nothing, so it decides from the syntax whether the functions of a namespace stay
// valid when a struct gains a field. In doubt it refuses the field, and a cell must declare the
// type again.

// obstacleToField returns the reason why a new field of a struct could break a function, or "".
func (s *typeScope) obstacleToField(spec *ast.TypeSpec, f *ast.Field) string {
	if !slices.ContainsFunc(s.decls, func(d cell.Decl) bool { return d.Kind == cell.KindFunc || d.Kind == cell.KindMethod }) {
		return ""
	}
	if f.Names == nil {
		return "an embedded field can change the meaning of functions"
	}
	g := growth{name: spec.Name.Name, field: f.Names[0].Name, fields: namesInStruct(spec.Type.(*ast.StructType)), specs: map[string]ast.Expr{}}
	var source strings.Builder
	for _, d := range s.decls {
		source.WriteString(d.Source + "\n")
	}
	file, err := parser.ParseFile(token.NewFileSet(), "", packageClause+source.String(), parser.SkipObjectResolution)
	if err != nil {
		return "the node cannot read the namespace's functions"
	}
	for n := range ast.Preorder(file) {
		g.visit(n)
	}
	switch {
	// A conversion between two types with the same fields would no longer compile.
	case g.structs > 1 || g.isRenamed:
		return "another type has the same fields"
	case g.hasUnkeyed:
		return "a function may create it without field names"
	case s.find(g.name+"."+g.field) != nil, g.embeds && g.usesField:
		return "a method or another field has that name"
	// The new field could end the comparability of the struct, unless a slice or map has ended it
	// before.
	case g.mayCompare && !g.isComparable(f.Type) && !slices.ContainsFunc(spec.Type.(*ast.StructType).Fields.List, isSliceOrMap):
		return "a function may compare its values"
	}
	return ""
}

// growth collects the facts about a namespace's code that matter for a new field.
type growth struct {
	name, field string
	fields      []string            // names of the struct's present fields
	specs       map[string]ast.Expr // the declared types; nil for a name that several scopes declare

	structs    int  // number of struct types with these fields
	isRenamed  bool // another type is declared as this one
	hasUnkeyed bool // a literal without field names may have this type
	embeds     bool // some struct has an embedded field
	usesField  bool // the code mentions the new name
	mayCompare bool // the code may need the struct to be comparable
}

func (g *growth) visit(n ast.Node) {
	switch n := n.(type) {
	case *ast.TypeSpec:
		g.isRenamed = g.isRenamed || types.ExprString(ast.Unparen(n.Type)) == g.name
		_, isRepeated := g.specs[n.Name.Name]
		g.specs[n.Name.Name] = n.Type
		if isRepeated {
			g.specs[n.Name.Name] = nil
		}
	case *ast.StructType:
		if slices.Equal(namesInStruct(n), g.fields) {
			g.structs++
		}
		g.embeds = g.embeds || slices.ContainsFunc(n.Fields.List, func(f *ast.Field) bool { return f.Names == nil })
	case *ast.CompositeLit:
		if len(n.Elts) > 0 && len(n.Elts) == len(g.fields) {
			_, isKeyed := n.Elts[0].(*ast.KeyValueExpr)
			// A literal inside another one can omit its type.
			mayHaveType := n.Type == nil || types.ExprString(n.Type) == g.name
			g.hasUnkeyed = g.hasUnkeyed || (mayHaveType && !isKeyed)
		}
	case *ast.Ident:
		g.usesField = g.usesField || n.Name == g.field
	}
	g.mayCompare = g.mayCompare || mayCompareStructs(n)
}

// mayCompareStructs reports whether a piece of syntax can need a struct to be comparable.
func mayCompareStructs(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.Ident:
		return n.Name == "comparable"
	case *ast.SelectorExpr:
		return slices.Contains(comparingFunctions, n.Sel.Name)
	case *ast.BinaryExpr:
		return (n.Op == token.EQL || n.Op == token.NEQ) && !isConstant(n.X) && !isConstant(n.Y)
	case *ast.SwitchStmt:
		return n.Tag != nil
	case *ast.MapType:
		key := types.ExprString(n.Key)
		return key != "string" && key != "int"
	}
	return false
}

// comparingFunctions has the generic functions of the standard library that need a comparable type.
var comparingFunctions = []string{"Collect", "Compact", "Comparable", "Contains", "Equal", "Index", "Make", "Or", "WriteComparable"}

// isComparable reports whether a type is certainly comparable.
func (g *growth) isComparable(x ast.Expr) bool {
	if name, ok := x.(*ast.Ident); ok && g.specs[name.Name] != nil {
		x = g.specs[name.Name]
	}
	text := types.ExprString(x)
	return types.Universe.Lookup(text) != nil || strings.HasPrefix(text, "*") || text == "time.Time" || text == "time.Duration"
}

func isConstant(x ast.Expr) bool {
	_, isLiteral := x.(*ast.BasicLit)
	name, isName := x.(*ast.Ident)
	return isLiteral || (isName && name.Name == "nil")
}

func isSliceOrMap(f *ast.Field) bool {
	text := typeText(f.Type)
	return strings.HasPrefix(text, "[]") || strings.HasPrefix(text, "map[")
}

func namesInStruct(s *ast.StructType) (names []string) {
	for _, f := range s.Fields.List {
		names = append(names, fieldNames(f)...)
	}
	return names
}
