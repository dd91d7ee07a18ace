package tasks_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"farm/tasks"
)

// One declaration gives a variable its name and its type, in any namespace.
func ExampleDeclareVar() {
	lastOrder := tasks.DeclareVar[order]("lastOrder")
	ctx := context.Background()
	farm, c := withoutWorkers()
	defer farm.Close()

	if err := lastOrder.Set(ctx, c.Namespace("ann"), order{Item: "apple", Count: 3}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(lastOrder.Get(ctx, c.Namespace("ann")))
	// Output: {apple 3} <nil>
}

// Both balances change together, or neither does.
func ExampleClient_Update() {
	money := tasks.DeclareVar[int]("money")
	ctx := context.Background()
	farm, c := withoutWorkers()
	defer farm.Close()

	add := func(account tasks.Scope, amount int) error {
		balance, err := money.Get(ctx, account)
		if err != nil && !errors.Is(err, tasks.ErrNotFound) { // a new account has no variable
			return err
		}
		return money.Set(ctx, account, balance+amount)
	}
	err := c.Update(ctx, func(tx *tasks.Tx) error {
		if err := add(tx.Namespace("ann"), -30); err != nil {
			return err
		}
		return add(tx.Namespace("bob"), 30)
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(money.Pull(ctx, c.View("ann", "bob")))
	// Output: [-30 30] <nil>
}

// Scatter divides a slice among four namespaces. Pull returns the parts, and Gather joins them.
func ExampleVar_Scatter() {
	xs := tasks.DeclareVar[[]int]("xs")
	ctx := context.Background()
	farm, c := withoutWorkers()
	defer farm.Close()

	view, err := c.Select(ctx, "c{0..3}")
	if err != nil {
		log.Fatal(err)
	}
	if err := xs.Scatter(ctx, view, []int{2, 3, 5, 7, 11, 13}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(xs.Pull(ctx, view))
	fmt.Println(xs.Gather(ctx, view))
	// Output:
	// [[2 3] [5 7] [11] [13]] <nil>
	// [2 3 5 7 11 13] <nil>
}

// The error of a view names each namespace that has failed.
func ExampleViewError() {
	limit := tasks.DeclareVar[int]("limit")
	ctx := context.Background()
	farm, c := withoutWorkers()
	defer farm.Close()

	if err := limit.Push(ctx, c.View("a", "c"), 10); err != nil {
		log.Fatal(err)
	}
	_, err := limit.Pull(ctx, c.View("a", "b", "c"))
	if failed, ok := errors.AsType[*tasks.ViewError](err); ok {
		for _, f := range failed.Failed {
			fmt.Println(f.Namespace, errors.Is(f, tasks.ErrNotFound))
		}
	}
	// Output: b true
}

// Each of four contexts adds up its part of a list. The example needs a running farm.
func ExampleView_Exec() {
	xs, sum := tasks.DeclareVar[[]int]("xs"), tasks.DeclareVar[int]("sum")
	ctx := context.Background()
	c, err := tasks.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	view := c.View("c0", "c1", "c2", "c3")
	if err := xs.Scatter(ctx, view, []int{2, 3, 5, 7, 11, 13}); err != nil {
		log.Fatal(err)
	}
	if _, err := view.Exec(ctx, "sum := 0; for _, x := range xs { sum += x }"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(sum.Pull(ctx, view))
}

// Each of four contexts calls a compiled method. The example needs a running farm, and this package
// in the folder model:
//
//	package model
//
//	import "slices"
//
//	type Shard struct{ Xs []int }
//
//	func (s *Shard) Has(x int) bool { return slices.Contains(s.Xs, x) }
func ExampleCallEach() {
	xs := tasks.DeclareVar[[]int]("Xs") // the name of the field
	ctx := context.Background()
	c, err := tasks.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	program, err := c.Build(ctx, "./model", tasks.BuildOptions{})
	if err != nil {
		log.Fatal(err)
	}
	view := c.View("c0", "c1", "c2", "c3")
	if err := xs.Scatter(ctx, view, []int{2, 3, 5, 7, 11, 13}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(tasks.CallEach[bool](ctx, view, program.Method("Shard.Has", 7)))
}

// Purse stands for a type of the deployed package.
type Purse struct{ Money int }

func (p *Purse) Deposit(n int) int {
	p.Money += n
	return p.Money
}

// The example needs a farm with a deployment for 'purse-*=Purse'. Because of the ID, a second run
// deposits nothing.
func ExampleMethod1() {
	deposit := tasks.Method1[Purse, int, int]((*Purse).Deposit, tasks.Task{})
	ctx := context.Background()
	c, err := tasks.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	fmt.Println(deposit("purse-7", 50).With(tasks.Task{ID: "wage-17"}).Call(ctx, c))
}
