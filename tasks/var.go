package tasks

import (
	"context"
	"fmt"
	"go/token"
	"reflect"

	"farm/internal/value/gotypes"
)

// Var is the declaration of a variable: its name and its Go type. Create it with [DeclareVar]. It
// works in any namespace, never changes, and is safe for concurrent use.
//
//	var Account = tasks.DeclareVar[Balance]("account")
//
//	err := Account.Set(ctx, c.Namespace("ann"), Balance{Spent: 10})
//	balance, err := Account.Get(ctx, tx.Namespace("ann"))
//
// A value arrives as it was sent, or the error names the field that would change. JSON methods and
// tags play no part. Cells see a new variable with the type T, because farm declares the named
// types in T in the namespace, without their methods. A later program can add fields, rename types
// and widen numbers. The tag `farm:"-"` leaves a field out, and discards its stored value.
//
// Locks stay behind, and so do functions and channels with the tag `json:"-"`. An interface can
// hold only predeclared types, common types of the standard library, and slices and maps of these.
type Var[T any] struct{ name string }

// Scope is the place of a variable: a *[Namespace], or the [TxNamespace] of a client's or handler's
// transaction.
type Scope interface {
	get(ctx context.Context, key string, to any, mode gotypes.Mode) error
	set(ctx context.Context, key string, v reflect.Value, mode gotypes.Mode) error
}

// DeclareVar returns the declaration of a variable. It panics if the name is not a Go identifier.
func DeclareVar[T any](name string) Var[T] {
	if !token.IsIdentifier(name) || name == "_" {
		panic(fmt.Sprintf("tasks: the name of a variable must be a Go identifier, not %q", name))
	}
	return Var[T]{name}
}

// Name returns the name of the variable.
func (v Var[T]) Name() string { return v.name }

// Get returns the value of the variable. Fields that the stored value lacks are zero. Errors
// include ErrNotFound, and ErrInvalid if T cannot hold the value, for example because a later
// deployment has filled a new field.
//
// In a transaction, Get sees its writes, and returns ErrConflict if an earlier read is outdated.
// Return that error: the function or handler then runs again.
func (v Var[T]) Get(ctx context.Context, in Scope) (T, error) {
	var value T
	err := in.get(ctx, v.name, &value, gotypes.Exact)
	return value, err
}

// Set sets the variable, and creates it if necessary. Errors include ErrInvalid and ErrLimit.
func (v Var[T]) Set(ctx context.Context, in Scope, value T) error {
	return in.set(ctx, v.name, reflect.ValueOf(&value).Elem(), gotypes.Exact)
}

// Push sets the variable in each namespace of a view. A large value travels only once.
func (v Var[T]) Push(ctx context.Context, to *View, value T) error {
	return to.push(ctx, v.name, reflect.ValueOf(&value).Elem())
}

// Pull returns the value from each namespace of a view, in the order of the view. All values belong
// to one moment.
func (v Var[T]) Pull(ctx context.Context, from *View) ([]T, error) {
	return pull[T](ctx, from, v.name)
}

// Scatter divides a slice among the namespaces of a view. T must be a slice type. Each namespace
// gets a contiguous part, in the order of the view. The parts differ in length by at most one, and
// the first ones are longer.
func (v Var[T]) Scatter(ctx context.Context, to *View, list T) error {
	if err := v.checkSlice(); err != nil {
		return err
	}
	return to.scatterSlice(ctx, v.name, reflect.ValueOf(list))
}

// Gather is the opposite of [Var.Scatter]. The result is nil only if all parts are nil.
func (v Var[T]) Gather(ctx context.Context, from *View) (list T, err error) {
	if err := v.checkSlice(); err != nil {
		return list, err
	}
	return gather[T](ctx, from, v.name)
}

func (v Var[T]) checkSlice() error {
	if t := reflect.TypeFor[T](); t.Kind() != reflect.Slice {
		return fmt.Errorf("%w: %s is declared as %v, which is not a slice", ErrInvalid, v.name, t)
	}
	return nil
}
