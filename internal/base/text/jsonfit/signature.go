package jsonfit

import (
	"go/types"
	"slices"
)

// Values returns the results of a function that are values: all but a final error.
func Values(sig *types.Signature) []*types.Var {
	list := slices.Collect(sig.Results().Variables())
	if n := len(list); n > 0 && isError(list[n-1].Type()) {
		return list[:n-1]
	}
	return list
}

// ConcreteError returns the type of the final error of a function if it is no interface, such as
// *MyError. Otherwise it returns nil.
func ConcreteError(sig *types.Signature) types.Type {
	n := len(Values(sig))
	if n == sig.Results().Len() || types.IsInterface(sig.Results().At(n).Type()) {
		return nil
	}
	return sig.Results().At(n).Type()
}

// isError reports whether a type is an error that can be nil, such as error or *MyError. The
// callers of cells and programs have the same rule.
func isError(t types.Type) bool {
	switch t.Underlying().(type) {
	case *types.Basic, *types.Struct, *types.Array:
		return false
	}
	// types.Implements would accept a type with invalid parts, which the signatures of programs can
	// have.
	method := types.NewMethodSet(t).Lookup(nil, "Error")
	plain := types.Universe.Lookup("error").Type().Underlying().(*types.Interface)
	return method != nil && types.Identical(method.Type(), plain.Method(0).Type())
}

// TakesContext reports whether the first parameter of a function is a context.Context.
func TakesContext(sig *types.Signature) bool {
	return sig.Params().Len() > 0 && qualifiedName(sig.Params().At(0).Type()) == "context.Context"
}
