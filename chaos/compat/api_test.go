package compat

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"farm/internal/released"
	"farm/internal/testutil/tier"
)

// apiFile has a line for each name that the manual or the examples of the last release show, with
// the declaration that the name had. TestWriteAPI writes it.
const apiFile = "testdata/api.txt"

// publicPackages lists the packages whose names can be guarded.
var publicPackages = []string{
	".", "./backup", "./coord", "./embedded", "./farmtest", "./localfarm", "./tasks", "./tasks/export", "./tasks/taskstest",
}

// changedOnPurpose lists the guarded names that have changed or gone. Each entry says why no
// program can break, or names the upgrade step in CHANGELOG.md. A new release empties the list.
var changedOnPurpose = map[string]string{}

// Each name that the manual or the examples of the last release show still has its declaration.
func TestReleasedAPI(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	header, list, _ := strings.Cut(string(readFile(t, apiFile)), "\n")
	if header != apiHeader() {
		t.Fatalf("%s is not about release %s: run go test ./chaos/compat -run WriteAPI -write-api", apiFile, released.Last.Version)
	}
	found := breaks(list, describeAPI(loadCompiled(t)))
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if changedOnPurpose[name] == "" {
			t.Errorf("programs that follow the manual of release %s can break: %s %s", released.Last.Version, name, found[name])
		}
	}
	for name := range changedOnPurpose {
		if found[name] == "" {
			t.Errorf("remove %s from changedOnPurpose, because it is no change of a guarded name", name)
		}
	}
}

func TestOnlyGuardedNamesCanBreak(t *testing.T) {
	const list = "p.Kept func(int)\np.Gone func()\np.T.Field field int\n"
	now := library{"p.Kept": {declaration: "func(int)"}, "p.T.Field": {declaration: "field int64"}, "p.New": {declaration: "func()"}}
	want := map[string]string{"p.Gone": "is gone", "p.T.Field": `was "field int", and is "field int64"`}
	if got := breaks(list, now); !maps.Equal(got, want) {
		t.Errorf("the breaks are %q, want %q", got, want)
	}
}

func apiHeader() string {
	return "# The names that the manual and the examples of release " + released.Last.Version + " show. TestWriteAPI writes this file."
}

// breaks describes what has happened to each name of a list that no longer has its declaration.
func breaks(list string, now library) map[string]string {
	found := map[string]string{}
	for line := range strings.Lines(list) {
		name, old, _ := strings.Cut(strings.TrimSpace(line), " ")
		if n := now[name]; n == nil {
			found[name] = "is gone"
		} else if n.declaration != old {
			found[name] = fmt.Sprintf("was %q, and is %q", old, n.declaration)
		}
	}
	return found
}

// library has the exported names of the public packages, such as "tasks.Client" and
// "tasks.Client.Submit".
type library map[string]*exported

// exported is a name of a package, or a field or method of such a name.
type exported struct {
	// declaration has what a caller depends on. So it has no names of parameters, and it has the
	// public name of a type that an internal package declares.
	declaration string
	place       token.Position
	deprecated  bool
}

// loadCompiled returns the public packages of this version from Go's build cache.
func loadCompiled(t *testing.T) []*packages.Package {
	t.Helper()
	config := &packages.Config{Context: t.Context(), Dir: "../..", Mode: packages.NeedName | packages.NeedTypes}
	loaded, err := packages.Load(config, publicPackages...)
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("the public packages do not load: %v", err)
	}
	return loaded
}

// describeAPI returns the library of the public packages. Only their source shows which names are
// deprecated.
func describeAPI(loaded []*packages.Package) library {
	slices.SortFunc(loaded, func(a, b *packages.Package) int { return strings.Compare(a.Name, b.Name) })
	d, deprecated, all := newDescriber(loaded), deprecatedPlaces(loaded), library{}
	for _, p := range loaded {
		add := func(name string, o types.Object, declaration string) {
			place := p.Fset.Position(o.Pos())
			all[p.Name+"."+name] = &exported{declaration: declaration, place: place, deprecated: deprecated[place]}
		}
		for _, o := range exportedObjects(p) {
			add(o.Name(), o, d.declaration(o))
			if _, isType := o.(*types.TypeName); isType {
				for member, declaration := range d.members(o.Type()) {
					add(o.Name()+"."+member.Name(), member, declaration)
				}
			}
		}
	}
	return all
}

func exportedObjects(p *packages.Package) (list []types.Object) {
	for _, name := range p.Types.Scope().Names() {
		if token.IsExported(name) {
			list = append(list, p.Types.Scope().Lookup(name))
		}
	}
	return list
}

// deprecatedPlaces returns the places of the functions and methods that are marked as deprecated.
func deprecatedPlaces(loaded []*packages.Package) map[token.Position]bool {
	places := map[token.Position]bool{}
	for _, p := range loaded {
		for _, file := range p.Syntax {
			for _, d := range file.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && strings.Contains(fn.Doc.Text(), "\nDeprecated: ") {
					places[p.Fset.Position(fn.Name.Pos())] = true
				}
			}
		}
	}
	return places
}

// describer writes declarations. It has the public name of each type that a public package exports.
type describer map[*types.TypeName]string

func newDescriber(public []*packages.Package) describer {
	d := describer{}
	for _, p := range public {
		for _, o := range exportedObjects(p) {
			_, isType := o.(*types.TypeName)
			named, isNamed := types.Unalias(o.Type()).(*types.Named)
			// The type's own name comes before an alias.
			if isType && isNamed && (d[named.Obj()] == "" || named.Obj() == o) {
				d[named.Obj()] = p.Name + "." + o.Name()
			}
		}
	}
	return d
}

func (d describer) declaration(o types.Object) string {
	switch o.(type) {
	case *types.Const:
		return "const " + d.typ(o.Type())
	case *types.Var:
		return "var " + d.typ(o.Type())
	case *types.TypeName:
		parameters := ""
		if named, ok := types.Unalias(o.Type()).(*types.Named); ok {
			parameters = d.typeParameters(named.TypeParams())
		}
		if _, isStruct := o.Type().Underlying().(*types.Struct); isStruct { // each field is a name of its own
			return "type" + parameters + " struct"
		}
		return "type" + parameters + " " + d.typ(o.Type().Underlying())
	}
	return d.typ(o.Type())
}

// members returns the declarations of the exported fields and methods of a type, including promoted
// ones.
func (d describer) members(t types.Type) map[types.Object]string {
	all := map[types.Object]string{}
	for _, receiver := range []struct {
		typ  types.Type
		kind string
	}{{types.NewPointer(t), "pointer method "}, {t, "method "}} {
		for method := range types.NewMethodSet(receiver.typ).Methods() {
			all[method.Obj().(*types.Func).Origin()] = receiver.kind + d.typ(method.Type())
		}
	}
	for _, name := range fieldNames(t) {
		if field, _, _ := types.LookupFieldOrMethod(t, true, nil, name); field != nil && all[field] == "" {
			all[field] = "field " + d.typ(field.Type())
		}
	}
	maps.DeleteFunc(all, func(o types.Object, _ string) bool { return !o.Exported() })
	return all
}

// fieldNames returns the names of the exported fields of a struct and of the structs that it
// embeds.
func fieldNames(t types.Type) (names []string) {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if s, ok := t.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			if field.Exported() {
				names = append(names, field.Name())
			}
			if field.Embedded() {
				names = append(names, fieldNames(field.Type())...)
			}
		}
	}
	return names
}

func (d describer) typ(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		name := d[t.Obj()]
		if name == "" {
			name, _, _ = strings.Cut(types.TypeString(t, (*types.Package).Name), "[")
		}
		if name == "jsontext.Value" { // users know it by its alias
			name = "json.RawMessage"
		}
		if t.TypeArgs().Len() > 0 {
			name += "[" + d.list(slices.Collect(t.TypeArgs().Types())) + "]"
		}
		return name
	case *types.Pointer:
		return "*" + d.typ(t.Elem())
	case *types.Slice:
		return "[]" + d.typ(t.Elem())
	case *types.Map:
		return "map[" + d.typ(t.Key()) + "]" + d.typ(t.Elem())
	case *types.Signature:
		return d.signature(t)
	case *types.Interface:
		if t.Empty() {
			return "any"
		}
		if t.IsMethodSet() {
			return d.methodSet(t)
		}
	}
	return types.TypeString(t, (*types.Package).Name)
}

// methodSet describes an interface. Users can neither call nor implement its unexported methods, so
// only their presence counts.
func (d describer) methodSet(t *types.Interface) string {
	var methods []string
	for method := range t.Methods() {
		if method.Exported() {
			methods = append(methods, method.Name()+" "+d.typ(method.Type()))
		}
	}
	if len(methods) < t.NumMethods() {
		methods = append(methods, "unexported methods")
	}
	return "interface{" + strings.Join(methods, "; ") + "}"
}

func (d describer) signature(s *types.Signature) string {
	var parameters, results []string
	for v := range s.Params().Variables() {
		parameters = append(parameters, d.typ(v.Type()))
	}
	if last := len(parameters) - 1; s.Variadic() {
		parameters[last] = "..." + strings.TrimPrefix(parameters[last], "[]")
	}
	for v := range s.Results().Variables() {
		results = append(results, d.typ(v.Type()))
	}
	text := "func" + d.typeParameters(s.TypeParams()) + "(" + strings.Join(parameters, ", ") + ")"
	if len(results) > 1 {
		return text + " (" + strings.Join(results, ", ") + ")"
	}
	return strings.Join(append([]string{text}, results...), " ")
}

func (d describer) typeParameters(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	var parameters []string
	for p := range list.TypeParams() {
		parameters = append(parameters, p.Obj().Name()+" "+d.typ(p.Constraint()))
	}
	return "[" + strings.Join(parameters, ", ") + "]"
}

func (d describer) list(all []types.Type) string {
	var names []string
	for _, t := range all {
		names = append(names, d.typ(t))
	}
	return strings.Join(names, ", ")
}
