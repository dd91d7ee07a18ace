package jupyter

import (
	"fmt"

	"farm/internal/engine/cell"
	"farm/internal/tables/npy"
)

// loadArray runs %load for a .npy file. A variable keeps a type that the user has declared, and
// otherwise gets that of the array.
func (r *run) loadArray(name string, array *npy.Array, isDeclared bool) error {
	before, err := r.scope(r.currentNamespace)
	if err != nil {
		return err
	}
	set := func(variable string) error { return r.namespace().SetArrayAs(r.waitCtx, "", variable, array.Value) }
	if isDeclared {
		return r.assign(before, name, "", set)
	}
	inference := &inferredType{declaration: fmt.Sprintf("var %s %T", name, array.Value)}
	after, err := r.scopeAfter(r.currentNamespace, cell.Replacing(inference.declaration))
	if err != nil {
		return fmt.Errorf("the type of the data does not fit the namespace, so declare %s yourself: %w\n%s", name, err, inference.declaration)
	}
	inference.memo.Hash = hashOfType(after.typeOf(name)) // tells assignInferred whether the type changes
	return r.assignInferred(before, name, inference, set)
}
