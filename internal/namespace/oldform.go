package namespace

import (
	"bytes"
	"fmt"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
)

// After "const N = 8", a variable of "type Row [N]int" can still have a value with 4 elements. Set
// takes the form of a type from the stored value, and cuts longer arrays as encoding/json does. So
// it would silently drop half of a correct row. This file refuses such JSON.

// mayHaveOldForm reports whether a constant or alias can have changed the type of a variable.
func mayHaveOldForm(items Items, v item.Var) bool {
	if !hasConstantOrAlias(items) {
		return false
	}
	// Of a large value the items may have only the beginning, in which DeclaredTypes can fail.
	declared, err := codec.DeclaredTypes(v.Data)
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

// convertWhole converts JSON strictly, so that no array is cut. If that fails and the variable's
// type has changed its length, it returns an error. If it fails for another reason, it returns an
// empty assignment, and the caller applies the usual rules.
func (x Given) convertWhole(items Items, name string, v item.Var) (assignment, error) {
	x.Strict = true
	if a, err := x.convert(items, v); err == nil {
		return a, nil
	}
	if changed := changedLength(items, name, v); changed != nil {
		return assignment{}, fmt.Errorf("its old value no longer fits, because %w: first run the cell \"var %s %s\"", changed, name, v.Type)
	}
	return assignment{}, nil
}

// changedLength is codec.ChangedLength for a variable. Declarations that do not compile prove no
// change, because the caller may have passed only some of the variables.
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
