package jupyter

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"reflect"
	"slices"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/data/datafile"
	"farm/namespace"
	"farm/tasks"
)

// scope has the Go types of a namespace.
type scope struct {
	pkg          *types.Package
	imports      map[string]string // the path for each local name
	declarations map[string]string // the source for each name
}

// items returns the stored items of a namespace. A namespace that does not exist has none.
func (r *run) items(name string) (namespace.Items, error) {
	items, err := r.conn.Namespace(name).Items(r.work)
	if errors.Is(err, tasks.ErrNotFound) {
		return nil, nil
	}
	return items, err
}

func (r *run) scope(name string) (*scope, error) { return r.scopeAfter(name, "") }

// scopeAfter returns the scope that a namespace would have after a cell.
func (r *run) scopeAfter(name, cell string) (*scope, error) {
	items, err := r.items(name)
	if err != nil {
		return nil, err
	}
	unit, err := namespace.Imports{}.Compile(items, "", cell)
	if err != nil {
		return nil, err
	}
	s := &scope{imports: unit.Env.Imports, declarations: map[string]string{}}
	for _, d := range unit.Env.Decls {
		s.declarations[d.Key] = d.Source
	}
	s.pkg, err = unit.Env.Types()
	return s, err
}

// typeOf returns the type of a variable or function, or nil if there is none.
func (s *scope) typeOf(name string) types.Type {
	switch found := s.pkg.Scope().Lookup(name).(type) {
	case *types.Var, *types.Func:
		return found.Type()
	}
	return nil
}

// checkName returns an error if the argument of a magic is an expression.
func checkName(arg string) error {
	if !token.IsIdentifier(arg) {
		return cmdline.UsageErrorf("only a name can stand here, not %s; assign the expression to a variable first", console.QuoteStart(arg))
	}
	return nil
}

// element returns the type of the elements of a variable, which must be a list that JSON keeps.
func (s *scope) element(name string) (types.Type, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	t := s.typeOf(name)
	if t == nil {
		return nil, fmt.Errorf("%w: there is no variable %s", tasks.ErrNotFound, name)
	}
	var element types.Type
	switch list := t.Underlying().(type) {
	case *types.Slice:
		element = list.Elem()
	case *types.Array:
		element = list.Elem()
	}
	if element == nil || types.Identical(element.Underlying(), types.Typ[types.Byte]) {
		return nil, fmt.Errorf("%s has the type %s, whose JSON is not a list", name, s.source(t))
	}
	return element, s.checkJSON("the elements of "+name, element)
}

// source returns a type as the cells of the namespace write it.
func (s *scope) source(t types.Type) string {
	return types.TypeString(t, func(p *types.Package) string {
		if p == s.pkg {
			return ""
		}
		for _, name := range slices.Sorted(maps.Keys(s.imports)) {
			if s.imports[name] == p.Path() {
				return name
			}
		}
		return p.Name()
	})
}

// checkJSON returns an error if values of a type would change on their way as JSON.
func (s *scope) checkJSON(values string, t types.Type) error {
	if loss := s.lossInJSON(t, map[types.Type]bool{}); loss != "" {
		return fmt.Errorf("%s travel as JSON, which loses %s", values, loss)
	}
	return nil
}

// lossInJSON describes a part of a type that JSON does not keep. It returns "" if there is none.
func (s *scope) lossInJSON(t types.Type, seen map[types.Type]bool) string {
	if seen[t] || hasMethods(t, "MarshalJSON", "UnmarshalJSON") || hasMethods(t, "MarshalText", "UnmarshalText") {
		return ""
	}
	seen[t] = true
	switch u := t.Underlying().(type) {
	case *types.Interface:
		return fmt.Sprintf("the types of the values in %s; use a precise type", s.source(t))
	case *types.Signature, *types.Chan:
		return "values of the type " + s.source(t)
	case *types.Map:
		return cmp.Or(s.lossInJSON(u.Key(), seen), s.lossInJSON(u.Elem(), seen))
	case interface{ Elem() types.Type }: // a pointer, slice or array
		return s.lossInJSON(u.Elem(), seen)
	case *types.Struct:
		for i := range u.NumFields() {
			f := u.Field(i)
			_, isStruct := f.Type().Underlying().(*types.Struct)
			if !f.Exported() && !(f.Embedded() && isStruct) || reflect.StructTag(u.Tag(i)).Get("json") == "-" {
				return fmt.Sprintf("the field %s of %s; JSON has only the fields whose names begin with a capital letter", f.Name(), s.source(t))
			}
			if loss := s.lossInJSON(f.Type(), seen); loss != "" {
				return loss
			}
		}
	}
	return ""
}

func hasMethods(t types.Type, names ...string) bool {
	return !types.IsInterface(t) && !slices.ContainsFunc(names, func(name string) bool {
		method, _, _ := types.LookupFieldOrMethod(t, true, nil, name)
		return method == nil
	})
}

// readList returns the elements of a list in the notebook's namespace.
func (r *run) readList(name string) ([]json.RawMessage, error) {
	v, err := r.namespace().Variable(r.work, name)
	if err != nil {
		return nil, err
	}
	var elements []json.RawMessage
	err = json.Unmarshal(v.JSON, &elements)
	return elements, err
}

// storeList sets a variable of a namespace to a list. It first declares the variable, unless that has the
// type already. An interrupt does not stop it between these changes.
func (r *run) storeList(ns, name, listType string, elements []json.RawMessage) error {
	in := r.conn.Namespace(ns)
	before, err := r.scope(ns)
	if err != nil {
		return err
	}
	if t := before.typeOf(name); t != nil && before.source(t) == listType {
		return in.SetJSON(r.wait, name, datafile.Array(elements))
	}
	old, err := in.Show(r.work)
	if err != nil && !errors.Is(err, tasks.ErrNotFound) {
		return err
	}
	declaration := fmt.Sprintf("var %s %s", name, listType)
	if _, err := r.runTask(ns, declaration, ignoreEvent); err != nil {
		return r.explain(err, ns, declaration)
	}
	err = in.SetJSON(r.wait, name, datafile.Array(elements))
	if _, refused := errors.AsType[*tasks.TaskError](err); old != nil && (refused || errors.Is(err, tasks.ErrLimit)) {
		if now, _ := in.Show(r.wait); now != nil && now.Version == old.Version+1 {
			err = errors.Join(err, in.Restore(r.wait, old.Version))
		}
	}
	return err
}
