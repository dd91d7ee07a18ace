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
func (s *typeScope) obstacleToField(spec *ast.TypeSpec, field *ast.Field) string {
	isFunction := func(d cell.Decl) bool { return d.Kind == cell.KindFunc || d.Kind == cell.KindMethod }
	if !slices.ContainsFunc(s.decls, isFunction) {
		return ""
	}
	if field.Names == nil {
		return "an embedded field can change the meaning of functions"
	}
	oldStruct := spec.Type.(*ast.StructType)
	facts := growthFacts{
		structName:    spec.Name.Name,
		newField:      field.Names[0].Name,
		oldFields:     namesInStruct(oldStruct),
		declaredTypes: map[string]ast.Expr{},
	}
	var source strings.Builder
	for _, d := range s.decls {
		source.WriteString(d.Source + "\n")
	}
	file, err := parser.ParseFile(token.NewFileSet(), "", packageClause+source.String(), parser.SkipObjectResolution)
	if err != nil {
		return "the node cannot read the namespace's functions"
	}
	for n := range ast.Preorder(file) {
		facts.visit(n)
	}
	switch {
	// A conversion between two types with the same fields would no longer compile.
	case facts.sameFieldStructs > 1 || facts.hasDerivedType:
		return "another type has the same fields"
	case facts.hasUnkeyed:
		return "a function may create it without field names"
	case s.find(facts.structName+"."+facts.newField) != nil, facts.hasEmbedding && facts.mentionsNewField:
		return "a method or another field has that name"
	// The new field could end the comparability of the struct, unless a slice or map has ended it
	// before.
	case facts.mayCompare && !facts.isComparable(field.Type) && !slices.ContainsFunc(oldStruct.Fields.List, isSliceOrMap):
		return "a function may compare its values"
	}
	return ""
}

// growthFacts collects the facts about a namespace's code that matter for a new field.
type growthFacts struct {
	structName, newField string
	oldFields            []string            // names of the struct's present fields
	declaredTypes        map[string]ast.Expr // by name; nil for a name that several scopes declare

	sameFieldStructs int  // number of struct types with the old fields, including this struct
	hasDerivedType   bool // the code has "type Other T" for this struct T
	hasUnkeyed       bool // a literal without field names may have this type
	hasEmbedding     bool // some struct has an embedded field
	mentionsNewField bool // the code mentions the new name
	mayCompare       bool // the code may need the struct to be comparable
}

// visit adds the facts that one node of the syntax shows.
func (g *growthFacts) visit(n ast.Node) {
	switch n := n.(type) {
	case *ast.TypeSpec:
		g.hasDerivedType = g.hasDerivedType || types.ExprString(ast.Unparen(n.Type)) == g.structName
		_, isRepeated := g.declaredTypes[n.Name.Name]
		g.declaredTypes[n.Name.Name] = n.Type
		if isRepeated {
			g.declaredTypes[n.Name.Name] = nil
		}
	case *ast.StructType:
		if slices.Equal(namesInStruct(n), g.oldFields) {
			g.sameFieldStructs++
		}
		g.hasEmbedding = g.hasEmbedding || slices.ContainsFunc(n.Fields.List, func(f *ast.Field) bool { return f.Names == nil })
	case *ast.CompositeLit:
		if len(n.Elts) > 0 && len(n.Elts) == len(g.oldFields) {
			_, isKeyed := n.Elts[0].(*ast.KeyValueExpr)
			// A literal inside another one can omit its type.
			mayHaveType := n.Type == nil || types.ExprString(n.Type) == g.structName
			g.hasUnkeyed = g.hasUnkeyed || (mayHaveType && !isKeyed)
		}
	case *ast.Ident:
		g.mentionsNewField = g.mentionsNewField || n.Name == g.newField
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
		return (n.Op == token.EQL || n.Op == token.NEQ) && !isLiteralOrNil(n.X) && !isLiteralOrNil(n.Y)
	case *ast.SwitchStmt:
		return n.Tag != nil
	case *ast.MapType:
		key := types.ExprString(n.Key)
		return key != "string" && key != "int" // any other key may contain the struct
	}
	return false
}

// comparingFunctions has the generic functions of the standard library that need a comparable type.
var comparingFunctions = []string{"Collect", "Compact", "Comparable", "Contains", "Equal", "Index", "Make", "Or", "WriteComparable"}

// isComparable reports whether a type is certainly comparable.
func (g *growthFacts) isComparable(x ast.Expr) bool {
	if name, ok := x.(*ast.Ident); ok && g.declaredTypes[name.Name] != nil {
		x = g.declaredTypes[name.Name]
	}
	text := types.ExprString(x)
	return types.Universe.Lookup(text) != nil || strings.HasPrefix(text, "*") || text == "time.Time" || text == "time.Duration"
}

func isLiteralOrNil(x ast.Expr) bool {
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
