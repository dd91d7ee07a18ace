package main

import (
	"fmt"
	"go/ast"
	"maps"
	"strings"
)

// maxUnnamedFields is the number of values that a struct literal may have without field names.
const maxUnnamedFields = 3

// namedFields is the rule that long struct literals name their fields. The rows of a table in a
// test need no names. The rule knows only the types of the file's own package, because go vet
// demands names for all others.
func namedFields(file sourceFile) []finding {
	var findings []finding
	isTest := strings.HasSuffix(file.path, "_test.go")
	for _, decl := range file.syntax.Decls {
		declared := maps.Clone(file.types) // also gets the local types of this declaration
		// An element of a literal can omit its type, as in []point{{1, 2}}. The walk visits the
		// outer literal first, and records here which type each element has.
		impliedTypes := map[ast.Expr]ast.Expr{}
		for node := range ast.Preorder(decl) {
			if local, ok := node.(*ast.TypeSpec); ok {
				declared[local.Name.Name] = local.Type
			}
			literal, ok := node.(*ast.CompositeLit)
			if !ok {
				continue
			}
			typ := literal.Type
			isRow := typ == nil // a row is an element that omits its type
			if isRow {
				typ = impliedTypes[literal]
			}
			switch t := declared.underlying(typ).(type) {
			case *ast.ArrayType:
				implyTypes(impliedTypes, literal, nil, t.Elt) // an index has no type to imply
			case *ast.MapType:
				implyTypes(impliedTypes, literal, t.Key, t.Value)
			case *ast.StructType:
				isTestRow := isTest && isRow
				if !isTestRow && lacksNames(literal) {
					text := fmt.Sprintf("this struct literal has %d values without field names; name the fields", len(literal.Elts))
					findings = append(findings, finding{literal.Pos(), literal.End(), text})
				}
			}
		}
	}
	return findings
}

// lacksNames reports whether a struct literal has too many values without field names.
func lacksNames(literal *ast.CompositeLit) bool {
	if len(literal.Elts) <= maxUnnamedFields {
		return false
	}
	_, named := literal.Elts[0].(*ast.KeyValueExpr)
	return !named
}

// implyTypes records the types of the keys and values in the literal of an array, a slice or a map.
func implyTypes(implied map[ast.Expr]ast.Expr, literal *ast.CompositeLit, key, value ast.Expr) {
	for _, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			implied[pair.Key] = key
			element = pair.Value
		}
		implied[element] = value
	}
}

// typeTable has the definitions of types by their names.
type typeTable map[string]ast.Expr

// add adds the types that a file declares at top level.
func (table typeTable) add(file *ast.File) {
	ast.Inspect(file, func(node ast.Node) bool {
		if spec, ok := node.(*ast.TypeSpec); ok {
			table[spec.Name.Name] = spec.Type
		}
		_, isBody := node.(*ast.BlockStmt)
		return !isBody
	})
}

// underlying follows names, pointers and instances of generic types to a definition. It returns nil
// for unknown names.
func (table typeTable) underlying(typ ast.Expr) ast.Expr {
	seen := map[ast.Expr]bool{}
	// The loop ends when no case changes typ, or in a cycle such as "type T *T".
	for !seen[typ] {
		seen[typ] = true
		switch t := typ.(type) {
		case *ast.Ident:
			typ = table[t.Name]
		case *ast.StarExpr:
			typ = t.X
		case *ast.IndexExpr:
			typ = t.X
		case *ast.IndexListExpr:
			typ = t.X
		}
	}
	return typ
}
