package namespace

import (
	"errors"
	"fmt"
	"go/types"

	"farm/internal/engine/cell"
)

// FunctionSignature returns the signature of a function that program src declares. Callers use it
// to prepare the arguments. It returns the errors of CheckForEngine, and ErrNoVariable if src
// declares no such function.
func FunctionSignature(engine, src, name string) (*types.Signature, error) {
	var pkg *types.Package
	unit, err := Imports(nil).Compile(nil, engine, src)
	if err == nil {
		pkg, err = unit.Env.Types()
	} else if _, needsImports := errors.AsType[*cell.MissingImportsError](err); needsImports {
		// src imports other namespaces, which are not at hand. The signatures alone still compile,
		// unless they need these namespaces too.
		pkg, _ = cell.NewCompilerFor(cell.VM).Signatures(src)
	}
	if pkg == nil {
		return nil, err
	}
	f, ok := pkg.Scope().Lookup(name).(*types.Func)
	if !ok {
		return nil, fmt.Errorf("%w: function %s", ErrNoVariable, name)
	}
	return f.Signature(), nil
}

// VariableType returns the type of a variable. Callers use it to prepare a value. It returns
// ErrNoVariable and ErrCorrupt.
func VariableType(items Items, name string) (types.Type, error) {
	compiler, err := compilerFor(items)
	if err != nil {
		return nil, err
	}
	env, err := Env(compiler, items)
	if err != nil {
		return nil, err
	}
	pkg, err := env.Types()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	v, ok := pkg.Scope().Lookup(name).(*types.Var)
	if !ok {
		return nil, fmt.Errorf("%w: %s", ErrNoVariable, name)
	}
	return v.Type(), nil
}
