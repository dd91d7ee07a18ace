// Command gen generates the tables of package stdlib. It learns by reflection which members yaegi
// supports.
package main

import (
	"bytes"
	"fmt"
	"go/constant"
	"go/format"
	"log"
	"maps"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/traefik/yaegi/stdlib"

	"farm/internal/engine/typeinfo/packages"
)

// generator collects the parts of the file.
type generator struct {
	imports    map[string]string       // local names by path
	wrappers   map[string]reflect.Type // by name: the structs that let interpreted values implement interfaces
	symbols    bytes.Buffer            // the rows of the table behind stdlib.Symbols
	interfaces bytes.Buffer            // the rows of the table behind stdlib.Interfaces
}

func main() {
	g := &generator{imports: map[string]string{}, wrappers: map[string]reflect.Type{}}
	for _, key := range slices.Sorted(maps.Keys(stdlib.Symbols)) { // a key is "import/path/name"
		if slices.Contains(packages.Allowed, path.Dir(key)) {
			g.addPackage(path.Dir(key), stdlib.Symbols[key])
		}
	}
	// The host of a cell implements package runtime, but it needs the wrapper of its interface.
	g.addPackage("runtime", map[string]reflect.Value{"_Error": stdlib.Symbols["runtime/runtime"]["_Error"]})
	source, err := format.Source(g.file())
	if err != nil {
		log.Fatal(err)
	}
	if err := os.WriteFile("tables.go", source, 0o644); err != nil {
		log.Fatal(err)
	}
}

// addPackage adds the members of one of yaegi's packages to both tables.
func (g *generator) addPackage(pkg string, members map[string]reflect.Value) {
	fmt.Fprintf(&g.symbols, "%q: byName([]member{\n", pkg)
	for _, name := range slices.Sorted(maps.Keys(members)) {
		value := g.value(pkg, name, members[name])
		fmt.Fprintf(&g.symbols, "{%q, %s},\n", name, value)
		if types, ok := stdlib.MapTypes[members[name]]; ok {
			fmt.Fprintf(&g.interfaces, "reflect.ValueOf(%s): {", value)
			for _, t := range types {
				fmt.Fprintf(&g.interfaces, "reflect.TypeFor[%s](),", g.typeName(t))
			}
			g.interfaces.WriteString("},\n")
		}
	}
	g.symbols.WriteString("}),\n")
}

// value returns the expression for a member, in one of the forms of the type member in package
// stdlib.
func (g *generator) value(pkg, name string, v reflect.Value) string {
	untyped, isUntyped := v.Interface().(constant.Value)
	switch {
	case v.CanAddr():
		return "variable{&" + g.qualified(pkg, name) + "}"
	case strings.HasPrefix(name, "_"): // the wrapper of an interface
		return "(" + g.typeName(v.Type()) + ")(nil)"
	case v.Kind() == reflect.Pointer && v.IsNil(): // yaegi's form of a type
		return "(*" + g.qualified(pkg, name) + ")(nil)"
	case !isUntyped: // a function or a typed constant
		return g.qualified(pkg, name)
	case untyped.Kind() == constant.String:
		return "text(" + untyped.ExactString() + ")"
	case untyped.Kind() == constant.Int:
		return fmt.Sprintf("integer(%q)", untyped.ExactString())
	}
	return fmt.Sprintf("fraction{%q, %q}", constant.Num(untyped).ExactString(), constant.Denom(untyped).ExactString())
}

// qualified returns the name of a member in the generated file, and imports its package.
func (g *generator) qualified(pkg, name string) string {
	g.imports[pkg] = strings.ReplaceAll(pkg, "/", "_") + "_"
	return g.imports[pkg] + "." + name
}

// typeName returns the expression for a type. It records the wrappers that the file must declare.
func (g *generator) typeName(t reflect.Type) string {
	switch {
	case strings.HasPrefix(t.Name(), "_"):
		g.wrappers[t.Name()] = t
		return t.Name()
	case t.PkgPath() != "":
		return g.qualified(t.PkgPath(), t.Name())
	case t.Kind() == reflect.Pointer:
		return "*" + g.typeName(t.Elem())
	case t.Kind() == reflect.Slice:
		return "[]" + g.typeName(t.Elem())
	case t.Kind() == reflect.Uint8: // vet expects these two spellings in well-known methods
		return "byte"
	case t.Kind() == reflect.Int32:
		return "rune"
	}
	return t.String()
}

// signature returns the parameters and results of a function, and the arguments that pass the
// parameters on.
func (g *generator) signature(t reflect.Type) (signature, arguments string) {
	var names, parameters, results []string
	for i := range t.NumIn() {
		names = append(names, fmt.Sprint("a", i))
		parameters = append(parameters, names[i]+" "+g.typeName(t.In(i)))
	}
	for i := range t.NumOut() {
		results = append(results, g.typeName(t.Out(i)))
	}
	return fmt.Sprintf("(%s) (%s)", strings.Join(parameters, ", "), strings.Join(results, ", ")), strings.Join(names, ", ")
}

// wrapper returns the declaration of a wrapper. Each method M calls the field WM.
func (g *generator) wrapper(t reflect.Type) string {
	var fields, methods strings.Builder
	for i := 1; i < t.NumField(); i++ { // field 0 is IValue, the wrapped value
		f := t.Field(i)
		signature, arguments := g.signature(f.Type)
		body := fmt.Sprintf("w.%s(%s)", f.Name, arguments)
		if f.Type.NumOut() > 0 {
			body = "return " + body
		}
		if f.Name == "WString" { // fmt also calls String on a wrapper that is still zero
			body = "if w.WString == nil {\nreturn \"\"\n}\n" + body
		}
		fmt.Fprintf(&fields, "%s func%s\n", f.Name, signature)
		fmt.Fprintf(&methods, "\nfunc (w %s) %s%s { %s }\n", t.Name(), f.Name[1:], signature, body)
	}
	return fmt.Sprintf("\ntype %s struct {\nIValue any\n%s}\n%s", t.Name(), &fields, &methods)
}

// file returns the unformatted source of the whole file.
func (g *generator) file() []byte {
	var wrappers, file bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(g.wrappers)) {
		wrappers.WriteString(g.wrapper(g.wrappers[name]))
	}
	file.WriteString("// Code generated by go generate; DO NOT EDIT.\n\npackage stdlib\n\nimport (\n\"reflect\"\n\n")
	for _, pkg := range slices.Sorted(maps.Keys(g.imports)) {
		fmt.Fprintf(&file, "%s %q\n", g.imports[pkg], pkg)
	}
	file.WriteString(")\n")
	const table = "\nfunc %s() %[2]s {\nreturn %[2]s{\n%s}\n}\n"
	fmt.Fprintf(&file, table, "symbols", "map[string]map[string]reflect.Value", &g.symbols)
	fmt.Fprintf(&file, table, "interfaces", "map[reflect.Value][]reflect.Type", &g.interfaces)
	file.Write(wrappers.Bytes())
	return file.Bytes()
}
