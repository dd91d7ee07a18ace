package jupyter

import (
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"slices"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/namespace"
	"farm/tasks"
)

// variablePrefix begins the key of the item of a variable.
const variablePrefix = "v/"

// scope has the items of a namespace and their Go types, which the kernel gets by type-checking the
// declarations. No code runs for that.
type scope struct {
	namespace    string
	stored       *tasks.Namespace // the handle from which fetchValues reads
	items        namespace.Items  // as stored, also in a scope of scopeAfter
	pkg          *types.Package
	imports      map[string]string // the path for each local name
	declarations map[string]string // the source for each key: "f", "T.M", or "A,B" for a group
}

// items returns the stored items of a namespace. A namespace that does not exist has none.
func (r *run) items(name string) (namespace.Items, error) { return r.itemsIn(r.conn.Namespace(name)) }

func (r *run) itemsIn(ns *tasks.Namespace) (namespace.Items, error) {
	items, err := ns.Items(r.workCtx)
	if errors.Is(err, tasks.ErrNotFound) {
		return nil, nil
	}
	return items, err
}

func (r *run) scope(name string) (*scope, error) { return r.scopeAfter(name, "") }

// scopeAfter returns the scope that a namespace would have after a cell.
func (r *run) scopeAfter(name, cell string) (*scope, error) {
	return r.scopeIn(r.conn.Namespace(name), cell)
}

// scopeIn is scopeAfter for the handle of a namespace.
func (r *run) scopeIn(ns *tasks.Namespace, cell string) (*scope, error) {
	items, err := r.itemsIn(ns)
	if err != nil {
		return nil, err
	}
	unit, err := namespace.Imports{}.Compile(items, assist.EngineIn(items, ""), cell)
	if err != nil {
		return nil, err
	}
	s := &scope{namespace: ns.Name(), stored: ns, items: items, imports: unit.Env.Imports, declarations: map[string]string{}}
	for _, d := range unit.Env.Decls {
		s.declarations[d.Key] = d.Source
	}
	s.pkg, err = unit.Env.Types()
	return s, err
}

// fetchValues gives a scope the whole values of some variables. Without it, a scope has only the
// beginning of large ones.
func (r *run) fetchValues(s *scope, variables ...string) (err error) {
	for _, name := range variables {
		// Of variables that share memory, one, the owner, stores the data of all.
		if owner := namespace.Owner(s.items[variablePrefix+name]); owner != "" {
			variables = append(variables, owner)
		}
	}
	s.items, err = s.stored.ItemsWith(r.workCtx, variables...)
	return err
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
		return usage.Errorf("only a name can stand here, not %s; assign the expression to a variable first", console.QuoteStart(arg))
	}
	return nil
}

// elementType returns the type of the elements of a variable, which must be a list.
func (s *scope) elementType(name string) (types.Type, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	t := s.typeOf(name)
	if t == nil {
		return nil, fmt.Errorf("%w: there is no variable %s", tasks.ErrNotFound, name)
	}
	switch list := t.Underlying().(type) {
	case *types.Slice:
		return list.Elem(), nil
	case *types.Array:
		return list.Elem(), nil
	}
	return nil, fmt.Errorf("%s has the type %s, which is not a list", name, s.source(t))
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
