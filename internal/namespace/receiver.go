package namespace

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/gotypes"
	"farm/internal/value/schema"
)

// The methods of a compiled program run on a struct, the receiver, whose fields are variables of
// the namespace. Before a call, Bind makes the namespace declare these variables and their types.
// A binder writes the missing declarations as a cell, and the compiler checks that cell against the
// namespace's code. The cell never runs.
//
// Usually the program's types replace the namespace's types of the same names. The exceptions are
// the keepables of receiver_keep.go: interfaces and generic types that a cell has declared with
// methods. Bind and bindFitting call bindKeeping with ever fewer keepables until it succeeds.

// Bind returns the changes that declare the fields of a program's struct, its receiver, as
// variables, as a cell with the same declarations would. It serves farm's worker. Large variables
// need only their beginning, up to the end of their types. The program itself checks that the
// values fit its fields. An interface or generic type of the namespace stays if the values of the
// program fit it, so that cells can still call its methods.
//
// The declarations may be hostile, so call Bind in a process that may fail.
func Bind(items Items, receiver schema.Receiver) (schema.Binding, error) {
	noFurtherVariables := func(string) bool { return false }
	scope, err := newTypeScope(items, noFurtherVariables)
	if err != nil {
		return schema.Binding{}, err
	}
	keepables := findKeepable(scope, receiver)
	binding, err := bindFitting(items, receiver, keepables)
	isInstance := func(k keepable) bool { return k.instance != "" }
	if err == nil || !slices.ContainsFunc(keepables, isInstance) {
		return binding, err
	}
	// A cell may be unable to name an instance, for example because its generic type has a narrower
	// constraint. So try again with only the interfaces.
	if plain, plainErr := bindFitting(items, receiver, slices.DeleteFunc(keepables, isInstance)); plainErr == nil {
		return plain, nil
	}
	return binding, err
}

// bindFitting is like Bind, but tries to keep the namespace's own declarations of the listed types.
// It replaces each declaration that the values of the program do not fit.
func bindFitting(items Items, receiver schema.Receiver, kept []keepable) (schema.Binding, error) {
	binding, err := bindKeeping(items, receiver, kept, kept)
	if err == nil || len(kept) == 0 {
		return binding, err
	}
	// If binding fails even without the checks, the values are not the cause.
	if binding, err := bindKeeping(items, receiver, kept, nil); err != nil {
		return binding, err
	}
	misfits := func(k keepable) bool {
		_, err := bindKeeping(items, receiver, kept, []keepable{k})
		return err != nil
	}
	fitting := slices.DeleteFunc(slices.Clone(kept), misfits)
	return bindKeeping(items, receiver, fitting, fitting)
}

// bindKeeping is like Bind, but keeps the namespace's own declarations of the types in the list
// kept. It fails if the values of the program do not fit a declaration in the list checked.
func bindKeeping(items Items, receiver schema.Receiver, kept, checked []keepable) (_ schema.Binding, err error) {
	b := binder{Binding: schema.Binding{Types: map[string]string{}}}
	// A new import must not take the name of a field or type of the program.
	isProgramName := func(name string) bool {
		return slices.ContainsFunc(slices.Concat(receiver.Fields, receiver.Types), func(d schema.Decl) bool { return d.Name == name })
	}
	if b.scope, err = newTypeScope(items, isProgramName); err != nil {
		return b.Binding, err
	}
	b.recordKept(receiver, kept)
	if err := b.declare(receiver, checked); err != nil {
		if len(b.Replaced) > 0 {
			err = &schema.ReplacedError{Err: err, Replaced: b.Replaced}
		}
		return b.Binding, err
	}
	// These types have JSON methods only in the program, so they get a mark.
	for _, name := range receiver.OwnJSON {
		if err := b.scope.MarkGoForm(name); err != nil {
			return b.Binding, err
		}
	}
	b.Put, err = b.scope.changes()
	return b.Binding, err
}

// binder collects the declarations that a namespace lacks.
type binder struct {
	schema.Binding
	scope     *typeScope
	cellLines []string          // the lines of a cell that would declare them
	kept      map[string]bool   // the types of the program for which the namespace keeps its own declarations
	spellings map[string]string // the kept instances in a cell, such as Series[Point], by their names in the program
}

// declare adds the fields and the types to the scope.
func (b *binder) declare(receiver schema.Receiver, checked []keepable) error {
	for _, f := range receiver.Fields {
		if err := b.addField(f); err != nil {
			return err
		}
	}
	b.compareFields(receiver.Name)
	// A guarded program asks the worker to refuse a call that would lose a stored field, unless it
	// discards that field on purpose. The struct then keeps its old declaration, so that the
	// namespace still knows the field.
	lost := slices.DeleteFunc(slices.Clone(b.Gone), func(name string) bool { return slices.Contains(receiver.Discards, name) })
	if receiver.Guarded && len(lost) > 0 {
		b.IsPartial, b.Gone = true, lost
	}
	for _, t := range receiver.Types {
		keepsOldStruct := b.IsPartial && t.Name == receiver.Name
		if b.kept[t.Name] || keepsOldStruct {
			continue
		}
		if err := b.addType(t); err != nil {
			return err
		}
	}
	for _, k := range checked {
		if err := b.addFitChecks(k); err != nil {
			return err
		}
	}
	return b.compile()
}

// parseType returns the type of a declaration in the scope of the namespace.
func (b *binder) parseType(d schema.Decl) (source string, expr ast.Expr, err error) {
	source = d.Source(func(pkg, name string) string {
		qualified := b.scope.Imported(pkg, name)
		if qualified == "" {
			err = fmt.Errorf("%s needs the package %s, which the engine %s of this namespace lacks: use another namespace", d.Name, pkg, EngineText(b.scope.engine))
		}
		return qualified
	})
	if err != nil {
		return "", nil, err
	}
	if !token.IsIdentifier(d.Name) || d.Name == "_" {
		return "", nil, fmt.Errorf("%w: %.100q", ErrBadName, d.Name)
	}
	source = b.respell(source)
	expr, err = parser.ParseExpr(source)
	return source, expr, err
}

// addField records the type of a field, and declares its variable unless that already has this
// type.
func (b *binder) addField(field schema.Decl) error {
	source, given, err := b.parseType(field)
	if err != nil {
		return err
	}
	if b.scope.find(field.Name) != nil || b.scope.imports[field.Name] != "" {
		return nameTakenError("field", field.Name)
	}
	stored := string(item.VarType(b.scope.items[item.VarPrefix+field.Name]))
	if existing, err := parser.ParseExpr(stored); err == nil && sameTypeAndTags(existing, given) {
		b.Types[field.Name] = stored
		return nil
	}
	b.Types[field.Name] = source
	b.cellLines = append(b.cellLines, "var "+field.Name+" "+source)
	return nil
}

// addType declares a type of the program, unless the namespace has the same declaration.
func (b *binder) addType(typ schema.Decl) error {
	source, given, err := b.parseType(typ)
	if err != nil {
		return err
	}
	decl := b.scope.find(typ.Name)
	isVariable := b.scope.items[item.VarPrefix+typ.Name] != nil
	isImport := b.scope.imports[typ.Name] != ""
	isFuncOrConst := decl != nil && decl.Kind != cell.KindType
	if isVariable || isImport || isFuncOrConst {
		return nameTakenError("type", typ.Name)
	}
	if decl != nil {
		existing, err := parseTypeSpec(decl.Source, typ.Name)
		if err != nil {
			return err
		}
		// An alias or a generic type cannot be replaced.
		if isAliasOrGeneric(existing) {
			return nameTakenError("type", typ.Name)
		}
		if sameTypeAndTags(existing.Type, given) {
			return nil
		}
		if err := b.checkOtherVariables(existing, given); err != nil {
			return err
		}
	}
	b.cellLines = append(b.cellLines, "type "+typ.Name+" "+source)
	return nil
}

func nameTakenError(what, name string) error {
	return fmt.Errorf(`the namespace already uses the name of the %s %s for something else: rename the %[1]s, or remove %[2]s with "farm remove"`, what, name)
}

func sameTypeAndTags(a, b ast.Expr) bool {
	tags := func(expr ast.Expr) (list []string) {
		for n := range ast.Preorder(expr) {
			if f, ok := n.(*ast.Field); ok && f.Tag != nil {
				list = append(list, fieldNames(f)[0], f.Tag.Value)
			}
		}
		return list
	}
	return typeText(a) == typeText(b) && slices.Equal(tags(a), tags(b))
}

// checkOtherVariables refuses a new version of a type that would lose data of a variable that is
// not a field of the receiver.
func (b *binder) checkOtherVariables(existing *ast.TypeSpec, given ast.Expr) error {
	before, now := fieldSources(existing.Type), fieldSources(given)
	// Keep only the fields that are gone or have changed.
	maps.DeleteFunc(before, func(name, text string) bool { return now[name] == text })
	if len(before) == 0 {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(b.scope.items)) {
		name, isVariable := strings.CutPrefix(key, item.VarPrefix)
		isField := b.Types[name] != ""
		if !isVariable || isField {
			continue
		}
		holds, err := valueUses(key, b.scope.items[key], func(typ string) bool { return typ == existing.Name.Name })
		if holds || err != nil {
			return fmt.Errorf(`type %s is changed but %s still holds a value that does not fit: undo the change, or remove %[2]s with "farm remove"`, existing.Name, name)
		}
	}
	return nil
}

// typeItself is the key under which fieldSources describes the type apart from its fields.
const typeItself = ""

// fieldSources returns the source of each field of a struct by its name, and "struct" for the key
// typeItself. For any other type, that is the only key, and it has the source of the type. So two
// results differ if the kind of the type changes.
func fieldSources(expr ast.Expr) map[string]string {
	s, isStruct := expr.(*ast.StructType)
	if !isStruct {
		return map[string]string{typeItself: typeText(expr)}
	}
	texts := map[string]string{typeItself: "struct"}
	for _, f := range s.Fields.List {
		for _, name := range fieldNames(f) {
			texts[name] = fieldSource(f, name)
		}
	}
	return texts
}

// compareFields sets b.New and b.Gone. It compares the program's fields with the namespace's
// declaration of the struct, which comes from the program that ran last.
func (b *binder) compareFields(receiver string) {
	var before map[string]string
	if d := b.scope.find(receiver); d != nil {
		if spec, err := parseTypeSpec(d.Source, receiver); err == nil {
			before = fieldSources(spec.Type)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(b.Types)) {
		if before[name] == "" {
			b.New = append(b.New, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if b.Types[name] == "" && hasData(b.scope.items, name) {
			b.Gone = append(b.Gone, name)
		}
	}
}

// hasData reports whether a variable exists, and is not known to be zero.
func hasData(items Items, name string) bool {
	location, err := LocateValue(items, name)
	return !errors.Is(err, ErrNoVariable) && !gotypes.IsZero(location.Data, location.Root)
}

// compile checks the collected declarations together with the code of the namespace, and stores the
// changed types.
func (b *binder) compile() error {
	if len(b.cellLines) == 0 {
		return nil
	}
	items := b.scope.items.Clone()
	maps.Copy(items, b.scope.changed)
	items[item.EngineKey] = item.Engine(b.scope.engine)
	unit, err := Imports(nil).Compile(items, "", strings.Join(b.cellLines, "\n"))
	if compileErr, ok := errors.AsType[*CompileError](err); ok {
		for i, line := range compileErr.Msgs {
			// Drop the position, which refers to a generated cell that no user sees.
			compileErr.Msgs[i] = strings.TrimLeft(line, "0123456789: ")
		}
	}
	switch {
	case err != nil:
		return err
	case len(unit.Recaptured) > 0:
		return errors.New("a function in a variable uses a field whose type changes: remove that variable")
	case len(unit.Env.Vars) > DefaultMaxVariables:
		return &LimitError{What: "variables", Limit: DefaultMaxVariables, Got: int64(len(unit.Env.Vars))}
	}
	// Adopt the compiler's declarations. What remains in before has disappeared.
	before := map[string]cell.Decl{}
	for _, d := range b.scope.decls {
		before[d.Key] = d
	}
	b.scope.decls = nil
	for _, d := range unit.Env.Decls {
		if old := before[d.Key]; old.Source != d.Source || old.Ordinal != d.Ordinal {
			b.scope.store(d)
		}
		b.scope.decls = append(b.scope.decls, *d)
		delete(before, d.Key)
	}
	for _, key := range slices.Sorted(maps.Keys(before)) {
		b.Delete = append(b.Delete, item.DeclPrefix+key)
	}
	return nil
}
