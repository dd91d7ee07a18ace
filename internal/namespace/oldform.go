package namespace

import (
	"bytes"
	"fmt"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
)

// A cell can change a type under a stored value. After "const N = 8", a variable of
// "type Row [N]int" can still have a value with 4 elements. Given.Set takes the array lengths from
// the stored value, and cuts longer arrays as encoding/json does. So it would silently drop half of
// a correct row. This file refuses such JSON.

// mayCutArrays reports whether the value is JSON whose arrays a conversion may cut, and a constant
// or alias can have changed the type of the variable.
func (g Given) mayCutArrays(items Items, variable item.Var) bool {
	if g.Unit || g.Strict || !hasConstantOrAlias(items) {
		return false
	}
	// Of a large value the items may have only the beginning, in which DeclaredTypes can fail.
	declared, err := codec.DeclaredTypes(variable.Data)
	return err != nil || len(declared) > 0
}

func hasConstantOrAlias(items Items) bool {
	for key, b := range items {
		if !strings.HasPrefix(key, item.DeclPrefix) {
			continue
		}
		if d, err := item.ParseDecl(key, b); err == nil {
			kind := cell.DeclKind(d.Kind)
			// A type whose source has "=" may be an alias.
			if kind == cell.KindConst || (kind == cell.KindType && bytes.Contains(b, []byte("="))) {
				return true
			}
		}
	}
	return false
}

// convertStrictly converts JSON strictly, so that no array is cut. If that fails and the variable's
// type has changed its length, it returns an error. If it fails for another reason, it returns an
// empty assignment, and the caller applies the usual rules.
func (g Given) convertStrictly(items Items, name string, variable item.Var) (assignment, error) {
	g.Strict = true
	if a, err := g.convert(items, variable); err == nil {
		return a, nil
	}
	if changed := changedLength(items, name, variable); changed != nil {
		return assignment{}, fmt.Errorf("its old value no longer fits, because %w: first run the cell \"var %s %s\"", changed, name, variable.Type)
	}
	return assignment{}, nil
}

// changedLength returns an error if an array has another length in the variable's declared type
// than in its stored value. It returns nil if the declarations do not compile, because the caller
// may have passed only some of the variables.
//
//nolint:nilerr // see above
func changedLength(items Items, name string, v item.Var) *codec.ChangedError {
	c, err := compilerFor(items)
	if err != nil {
		return nil
	}
	env, err := Env(c, items)
	if err != nil {
		return nil
	}
	pkg, err := env.Types()
	if err != nil {
		return nil
	}
	variable := pkg.Scope().Lookup(name)
	if variable == nil {
		return nil
	}
	return codec.ChangedLength(v.Data, variable.Type())
}
