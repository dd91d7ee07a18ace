package main

import (
	"slices"

	"farm/tasks"
)

// addDeclared adds the ways of a declared variable to a trial.
func addDeclared[T any](t *trial) {
	x := tasks.DeclareVar[[]T]("x")
	t.in["VarSet"] = func(space string, v any) error { return x.Set(ctx, client.Namespace(space), v.([]T)) }
	t.in["VarPush"] = func(space string, v any) error { return x.Push(ctx, client.View(space, space+"-too"), v.([]T)) }
	t.in["VarScatter"] = func(space string, v any) error { return x.Scatter(ctx, client.View(space), v.([]T)) }
	t.out["VarGet"] = func(space string) (any, error) { return x.Get(ctx, client.Namespace(space)) }
	t.out["VarGather"] = func(space string) (any, error) { return x.Gather(ctx, client.View(space)) }
	t.out["VarPull"] = func(space string) (any, error) {
		all, err := x.Pull(ctx, client.View(space))
		return slices.Concat(all...), err
	}
	for name, transact := range transactions {
		t.in["VarTx-"+name] = func(space string, v any) error {
			return transact(func(tx *tasks.Tx) error { return x.Set(ctx, tx.Namespace(space), v.([]T)) })
		}
		t.out["VarTx-"+name] = func(space string) (any, error) {
			var v []T
			err := transact(func(tx *tasks.Tx) (err error) {
				v, err = x.Get(ctx, tx.Namespace(space))
				return err
			})
			return v, err
		}
	}
}
