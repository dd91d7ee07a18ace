package namespace

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"farm/internal/engine/cell"
	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/gotypes"
)

// errRedeclare means that a type of a client disagrees with the namespace's type of the same name.
// Its text is the remedy, and ends the message of the error that wraps it.
var errRedeclare = errors.New("declare the type again in a cell")

// typeScope declares the types of a client in a namespace. It implements gotypes.TypeScope. A node
// runs it, so it only parses declarations, and never compiles them. It collects the new and
// changed items, which changes returns at the end.
type typeScope struct {
	parsedItems
	items         Items
	engine        string
	isEngineFinal bool
	hasVariable   func(name string) bool // reports whether the namespace has a variable that items lacks
	changed       Items                  // the new and changed items
	clientTypes   map[string]ast.Expr    // the types that Declare has received, unless the namespace had the same source
}

func newTypeScope(items Items, hasVariable func(string) bool) (s *typeScope, err error) {
	s = &typeScope{items: items, hasVariable: hasVariable, changed: Items{}, clientTypes: map[string]ast.Expr{}}
	if s.engine, s.isEngineFinal, err = engineOf(items); err != nil {
		return nil, err
	}
	code := maps.Clone(items)
	maps.DeleteFunc(code, func(key string, _ []byte) bool { return IsVariable(key) })
	s.parsedItems, err = parseItems(code)
	return s, err
}

// changes returns the new and changed items.
func (s *typeScope) changes() (Items, error) {
	if len(s.changed) == 0 {
		return nil, nil
	}
	if len(s.decls) > DefaultMaxDecls {
		return nil, &LimitError{What: "declarations", Limit: DefaultMaxDecls, Got: int64(len(s.decls))}
	}
	if !s.isEngineFinal { // a namespace with code but without this item would belong to yaegi
		s.changed[item.EngineKey] = item.Engine(s.engine)
	}
	return s.changed, nil
}

// find returns the declaration of a name, or nil.
func (s *typeScope) find(name string) *cell.Decl {
	for i := range s.decls {
		if slices.Contains(strings.Split(s.decls[i].Key, ","), name) {
			return &s.decls[i]
		}
	}
	return nil
}

// isTaken reports whether a variable, an import, a declaration or Go itself uses a name.
func (s *typeScope) isTaken(name string) bool {
	isVariable := s.items[item.VarPrefix+name] != nil || s.hasVariable(name)
	return isVariable || s.imports[name] != "" || s.find(name) != nil || types.Universe.Lookup(name) != nil
}

// Imported implements gotypes.TypeScope. It returns the qualified name of a library's type, or ""
// if cells cannot import the package. It adds the import if the namespace lacks it.
func (s *typeScope) Imported(pkg, name string) string {
	needsVM := slices.Contains(packages.Gonum, pkg) || slices.Contains(packages.VMOnly, pkg)
	allowed := slices.Contains(packages.Allowed, pkg)
	if needsVM {
		allowed = s.engine == EngineVM
	}
	if !allowed || !token.IsIdentifier(name) || !token.IsExported(name) {
		return ""
	}
	for _, local := range slices.Sorted(maps.Keys(s.imports)) {
		if s.imports[local] == pkg {
			return local + "." + name
		}
	}
	local := path.Base(strings.TrimSuffix(pkg, "/v2"))
	for s.isTaken(local) {
		local += "Package"
	}
	s.imports[local] = pkg
	s.changed[item.ImportPrefix+local] = item.Import(pkg)
	return local + "." + name
}

// libraries has the packages that LibraryType has read, by their paths.
var libraries sync.Map

// LibraryType implements gotypes.TypeScope.
func (s *typeScope) LibraryType(path, name string) types.Type {
	pkg, isKnown := libraries.Load(path)
	if !isKnown {
		read, err := typeinfo.New().Import(path)
		if err != nil {
			return nil
		}
		pkg, _ = libraries.LoadOrStore(path, read)
	}
	if t, isType := pkg.(*types.Package).Scope().Lookup(name).(*types.TypeName); isType {
		return t.Type()
	}
	return nil
}

// Name implements gotypes.TypeScope. A type keeps its name unless something other than a type has it.
func (s *typeScope) Name(name string) string {
	for s.isTaken(name) {
		if d := s.find(name); d != nil && d.Kind == cell.KindType {
			break
		}
		name += "Type"
	}
	return name
}

// Declare implements gotypes.TypeScope. It declares a new type, or compares the existing type with
// the client's. An existing struct may have fields that the client's lacks. It gains the fields
// that only the client's has, unless that could break a function.
func (s *typeScope) Declare(name, underlying string) error {
	source := "type " + name + " " + underlying
	decl := s.find(name)
	if decl != nil && decl.Source == source {
		return nil
	}
	given, err := parseTypeSpec(source, name)
	if err != nil {
		return err
	}
	s.clientTypes[name] = given.Type
	if decl == nil {
		return s.add(name, cell.KindType, source)
	}
	existing, err := parseTypeSpec(decl.Source, name)
	if err != nil {
		return err
	}
	missing, err := missingFields(existing, given)
	if err != nil {
		return err
	}
	if moved := s.movedField(existing.Type, given.Type); moved != "" {
		return fmt.Errorf("the namespace's type %s has the field %s, and %w", name, moved, errMoved)
	}
	if len(missing) == 0 {
		return nil
	}
	for _, f := range missing {
		if obstacle := s.obstacleToField(existing, f); obstacle != "" {
			return fmt.Errorf("the namespace's type %s lacks the field %s, and %s: %w", name, fieldNames(f)[0], obstacle, errRedeclare)
		}
	}
	// Insert the missing fields before the closing brace of the existing source.
	end := offsetOf(existing.Type.End()) - len("}")
	grown := strings.TrimSpace(decl.Source[:end])
	for _, f := range missing {
		grown += "\n\t" + source[offsetOf(f.Pos()):offsetOf(f.End())]
	}
	decl.Source = grown + "\n" + decl.Source[end:]
	s.store(decl)
	return nil
}

// MarkGoForm implements gotypes.TypeScope. The mark records that the type has JSON methods which
// only its program can run. It is a constant such as PriceInGoForm, so it stays when a cell
// declares the type again.
func (s *typeScope) MarkGoForm(name string) error {
	name += gotypes.InGoForm
	if s.isTaken(name) {
		return nil
	}
	return s.add(name, cell.KindConst, "const "+name+" = true")
}

// add appends a new declaration.
func (s *typeScope) add(name string, kind cell.DeclKind, source string) error {
	if err := checkVariableName(nil, name); err != nil { // checks only the name itself
		return err
	}
	d := cell.Decl{Key: name, Kind: kind, Source: source}
	for _, other := range s.decls {
		d.Ordinal = max(d.Ordinal, other.Ordinal+1)
	}
	s.decls = append(s.decls, d)
	s.store(&d)
	return nil
}

// store records the item of a new or changed declaration.
func (s *typeScope) store(d *cell.Decl) {
	s.changed[item.DeclPrefix+d.Key] = item.Decl{Ordinal: d.Ordinal, Kind: byte(d.Kind), Source: d.Source}.Encode()
}

// packageClause turns declarations into a file that the parser accepts.
const packageClause = "package main;"

// offsetOf returns the offset in the source for a position in a result of parseTypeSpec. Positions
// begin at 1.
func offsetOf(pos token.Pos) int { return int(pos) - 1 - len(packageClause) }

// parseTypeSpec returns the part of a declaration that declares a name.
func parseTypeSpec(source, name string) (*ast.TypeSpec, error) {
	if len(source) > DefaultMaxSource {
		return nil, &LimitError{What: "source of type " + name, Limit: DefaultMaxSource, Got: int64(len(source))}
	}
	file, err := parser.ParseFile(token.NewFileSet(), "", packageClause+source, parser.SkipObjectResolution)
	if err != nil {
		return nil, fmt.Errorf("type %s: %w", name, err)
	}
	for n := range ast.Preorder(file) {
		if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.Name == name {
			return spec, nil
		}
	}
	return nil, fmt.Errorf("%s is not a type", name)
}

func isAliasOrGeneric(spec *ast.TypeSpec) bool {
	return spec.Assign.IsValid() || spec.TypeParams != nil
}

// missingFields returns the fields that an existing type lacks. It returns an error for any other
// difference, except for tags, and for fields that only the existing type has.
func missingFields(existing, given *ast.TypeSpec) (missing []*ast.Field, err error) {
	differs := func(what string, is, want ast.Expr) error {
		return fmt.Errorf("%s is %s in the namespace, not %s: %w", what, types.ExprString(is), types.ExprString(want), errRedeclare)
	}
	name := given.Name.Name
	if isAliasOrGeneric(existing) {
		return nil, fmt.Errorf("the namespace's type %s is an alias or generic: %w", name, errRedeclare)
	}
	oldStruct, wasStruct := existing.Type.(*ast.StructType)
	givenStruct, isStruct := given.Type.(*ast.StructType)
	if !wasStruct || !isStruct {
		if typeText(existing.Type) != typeText(given.Type) {
			return nil, differs("type "+name, existing.Type, given.Type)
		}
		return nil, nil
	}
	for _, givenField := range givenStruct.Fields.List {
		fieldName := fieldNames(givenField)[0]
		i := slices.IndexFunc(oldStruct.Fields.List, func(oldField *ast.Field) bool { return slices.Contains(fieldNames(oldField), fieldName) })
		if i < 0 {
			missing = append(missing, givenField)
		} else if oldField := oldStruct.Fields.List[i]; fieldSource(oldField, fieldName) != fieldSource(givenField, fieldName) {
			return nil, differs("the field "+name+"."+fieldName, oldField.Type, givenField.Type)
		}
	}
	return missing, nil
}

// fieldNames returns the names that a line of a struct declares. There is at least one.
func fieldNames(f *ast.Field) (names []string) {
	for _, n := range f.Names {
		names = append(names, n.Name)
	}
	if names == nil { // an embedded field
		text := types.ExprString(f.Type)
		return []string{text[strings.LastIndexAny(text, "*.")+1:]}
	}
	return names
}

// fieldSource returns the declaration of one of these names, without its tag.
func fieldSource(f *ast.Field, name string) string {
	if f.Names == nil {
		return typeText(f.Type)
	}
	return name + " " + typeText(f.Type)
}

// typeText returns the same text for the usual spellings of a type.
func typeText(x ast.Expr) string {
	switch x := x.(type) {
	case *ast.StarExpr:
		return "*" + typeText(x.X)
	case *ast.MapType:
		return "map[" + typeText(x.Key) + "]" + typeText(x.Value)
	case *ast.ArrayType:
		if x.Len == nil {
			return "[]" + typeText(x.Elt)
		}
		return "[" + types.ExprString(x.Len) + "]" + typeText(x.Elt)
	case *ast.StructType:
		var fields []string
		for _, f := range x.Fields.List {
			for _, name := range fieldNames(f) {
				fields = append(fields, fieldSource(f, name))
			}
		}
		return "struct{" + strings.Join(fields, "; ") + "}"
	}
	text := types.ExprString(x)
	return cmp.Or(aliasedTypes[text], text)
}

// aliasedTypes has the types behind the predeclared aliases.
var aliasedTypes = map[string]string{"byte": "uint8", "rune": "int32", "any": "interface{}"}
