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

// Bind returns the changes that declare the fields of a program's struct, its receiver, as
// variables, as a cell with the same declarations would. It serves farm's worker. Large variables
// need only their beginning, up to the end of their types. The program itself checks that the
// values fit its fields. An interface or generic type of the namespace stays if the values of the
// program fit it, so that cells can still call its methods.
//
// The declarations may be hostile, so call Bind in a process that may fail.
func Bind(items Items, r schema.Receiver) (schema.Binding, error) {
	scope, err := newTypeScope(items, func(string) bool { return false })
	if err != nil {
		return schema.Binding{}, err
	}
	keepables := findKeepable(scope, r)
	binding, err := bindFitting(items, r, keepables)
	isInstance := func(k keepable) bool { return k.instance != "" }
	if err == nil || !slices.ContainsFunc(keepables, isInstance) {
		return binding, err
	}
	// A cell may be unable to name an instance, for example because its generic type has a narrower
	// constraint.
	if plain, plainErr := bindFitting(items, r, slices.DeleteFunc(keepables, isInstance)); plainErr == nil {
		return plain, nil
	}
	return binding, err
}

// bindFitting is like Bind, but tries to keep the namespace's own declarations of the listed types.
// It replaces each declaration that the values of the program do not fit.
func bindFitting(items Items, r schema.Receiver, kept []keepable) (schema.Binding, error) {
	binding, err := bindKeeping(items, r, kept, kept)
	if err == nil || len(kept) == 0 {
		return binding, err
	}
	// If binding fails even without the checks, the values are not the cause.
	if binding, err := bindKeeping(items, r, kept, nil); err != nil {
		return binding, err
	}
	misfits := func(k keepable) bool {
		_, err := bindKeeping(items, r, kept, []keepable{k})
		return err != nil
	}
	fitting := slices.DeleteFunc(slices.Clone(kept), misfits)
	return bindKeeping(items, r, fitting, fitting)
}

// bindKeeping is like Bind, but keeps the namespace's own declarations of the types in the list
// kept. It fails if the values of the program do not fit a declaration in the list checked. A
// keepable is a type of the program that a cell has declared as an interface or as a generic type.
func bindKeeping(items Items, r schema.Receiver, kept, checked []keepable) (_ schema.Binding, err error) {
	b := binder{Binding: schema.Binding{Types: map[string]string{}}}
	isOwnName := func(name string) bool {
		return slices.ContainsFunc(slices.Concat(r.Fields, r.Types), func(d schema.Decl) bool { return d.Name == name })
	}
	if b.scope, err = newTypeScope(items, isOwnName); err != nil {
		return b.Binding, err
	}
	b.keep(r, kept)
	if err := b.declare(r, checked); err != nil {
		if len(b.Replaced) > 0 {
			err = &schema.ReplacedError{Err: err, Replaced: b.Replaced}
		}
		return b.Binding, err
	}
	// These types have JSON methods only in the program, so they get a mark.
	for _, name := range r.OwnJSON {
		if err := b.scope.MarkGoForm(name); err != nil {
			return b.Binding, err
		}
	}
	b.Put, err = b.scope.changes()
	return b.Binding, err
}

// declare adds the fields and the types to the scope.
func (b *binder) declare(r schema.Receiver, checked []keepable) error {
	for _, f := range r.Fields {
		if err := b.addField(f); err != nil {
			return err
		}
	}
	b.compareFields(r.Name)
	// r.Guarded asks to refuse a call that would lose a stored field. If such a program lacks
	// stored fields, the struct keeps its declaration, so that the namespace still knows these
	// fields.
	lost := slices.DeleteFunc(slices.Clone(b.Gone), func(name string) bool { return slices.Contains(r.Discards, name) })
	if r.Guarded && len(lost) > 0 {
		b.IsPartial, b.Gone = true, lost
	}
	for _, t := range r.Types {
		if b.kept[t.Name] || (b.IsPartial && t.Name == r.Name) {
			continue
		}
		if err := b.addType(t); err != nil {
			return err
		}
	}
	for _, k := range checked {
		if err := b.addChecks(k); err != nil {
			return err
		}
	}
	return b.compile()
}

// binder collects the declarations that a namespace lacks.
type binder struct {
	schema.Binding
	scope   *typeScope
	cell    []string          // the lines of a cell that would declare them
	kept    map[string]bool   // the types of the program for which the namespace keeps its own declarations
	spelled map[string]string // the kept instances in a cell, such as Series[Point], by their names in the program
}

// parse returns the type of a declaration in the scope of the namespace.
func (b *binder) parse(d schema.Decl) (source string, x ast.Expr, err error) {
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
	x, err = parser.ParseExpr(source)
	return source, x, err
}

func (b *binder) addField(f schema.Decl) error {
	source, given, err := b.parse(f)
	if err != nil {
		return err
	}
	if b.scope.find(f.Name) != nil || b.scope.imports[f.Name] != "" {
		return nameTaken("field", f.Name)
	}
	stored := string(item.VarType(b.scope.items[item.VarPrefix+f.Name]))
	if existing, err := parser.ParseExpr(stored); err == nil && sameTypeAndTags(existing, given) {
		b.Types[f.Name] = stored
		return nil
	}
	b.Types[f.Name] = source
	b.cell = append(b.cell, "var "+f.Name+" "+source)
	return nil
}

func (b *binder) addType(t schema.Decl) error {
	source, given, err := b.parse(t)
	if err != nil {
		return err
	}
	d := b.scope.find(t.Name)
	if b.scope.items[item.VarPrefix+t.Name] != nil || b.scope.imports[t.Name] != "" || (d != nil && d.Kind != cell.KindType) {
		return nameTaken("type", t.Name)
	}
	if d != nil {
		existing, err := parseTypeSpec(d.Source, t.Name)
		if err != nil {
			return err
		}
		// An alias or a generic type cannot be replaced.
		if existing.Assign.IsValid() || existing.TypeParams != nil {
			return nameTaken("type", t.Name)
		}
		if sameTypeAndTags(existing.Type, given) {
			return nil
		}
		if err := b.checkOtherVariables(existing, given); err != nil {
			return err
		}
	}
	b.cell = append(b.cell, "type "+t.Name+" "+source)
	return nil
}

func nameTaken(what, name string) error {
	return fmt.Errorf(`the namespace already uses the name of the %s %s for something else: rename the %[1]s, or remove %[2]s with "farm remove"`, what, name)
}

func sameTypeAndTags(a, b ast.Expr) bool {
	tags := func(x ast.Expr) (list []string) {
		for n := range ast.Preorder(x) {
			if f, ok := n.(*ast.Field); ok && f.Tag != nil {
				list = append(list, fieldNames(f)[0], f.Tag.Value)
			}
		}
		return list
	}
	return typeText(a) == typeText(b) && slices.Equal(tags(a), tags(b))
}

// checkOtherVariables refuses a new form of a type that would lose data of a variable that is no
// field.
func (b *binder) checkOtherVariables(existing *ast.TypeSpec, given ast.Expr) error {
	before, now := fieldTexts(existing.Type), fieldTexts(given)
	// Keep only the fields that are gone or have changed.
	maps.DeleteFunc(before, func(name, text string) bool { return now[name] == text })
	if len(before) == 0 {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(b.scope.items)) {
		name, isVariable := strings.CutPrefix(key, item.VarPrefix)
		if !isVariable || b.Types[name] != "" {
			continue
		}
		holds, err := valueUses(key, b.scope.items[key], func(typ string) bool { return typ == existing.Name.Name })
		if holds || err != nil {
			return fmt.Errorf(`type %s is changed but %s still holds a value that does not fit: undo the change, or remove %[2]s with "farm remove"`, existing.Name, name)
		}
	}
	return nil
}

// fieldTexts returns the source of each field of a struct by its name. The key "" has the word
// "struct". For any other type, that is the only key, and it has the source of the type.
func fieldTexts(x ast.Expr) map[string]string {
	s, isStruct := x.(*ast.StructType)
	if !isStruct {
		return map[string]string{"": typeText(x)}
	}
	texts := map[string]string{"": "struct"}
	for _, f := range s.Fields.List {
		for _, name := range fieldNames(f) {
			texts[name] = fieldText(f, name)
		}
	}
	return texts
}

// compareFields finds the new and the gone fields. The namespace's declaration of the struct has
// the fields of the program that called a method last.
func (b *binder) compareFields(receiver string) {
	var before map[string]string
	if d := b.scope.find(receiver); d != nil {
		if spec, err := parseTypeSpec(d.Source, receiver); err == nil {
			before = fieldTexts(spec.Type)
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
	u, err := LocateValue(items, name)
	return !errors.Is(err, ErrNoVariable) && !gotypes.IsZero(u.Data, u.Root)
}

// compile checks the collected declarations together with the code of the namespace, and stores the
// changed types.
func (b *binder) compile() error {
	if len(b.cell) == 0 {
		return nil
	}
	items := b.scope.items.Clone()
	maps.Copy(items, b.scope.put)
	items[item.EngineKey] = item.Engine(b.scope.engine)
	u, err := Imports(nil).Compile(items, "", strings.Join(b.cell, "\n"))
	if e, ok := errors.AsType[*CompileError](err); ok {
		for i, line := range e.Msgs {
			// Drop the position, which refers to a generated cell that no user sees.
			e.Msgs[i] = strings.TrimLeft(line, "0123456789: ")
		}
	}
	switch {
	case err != nil:
		return err
	case len(u.Recaptured) > 0:
		return errors.New("a function in a variable uses a field whose type changes: remove that variable")
	case len(u.Env.Vars) > DefaultMaxVariables:
		return &LimitError{What: "variables", Limit: DefaultMaxVariables, Got: int64(len(u.Env.Vars))}
	}
	before := map[string]cell.Decl{}
	for _, d := range b.scope.decls {
		before[d.Key] = d
	}
	b.scope.decls = nil
	for _, d := range u.Env.Decls {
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
