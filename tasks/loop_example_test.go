package tasks_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"farm/tasks"
)

// The farm repeats Part.Step in four namespaces. Both steps have an ID, so a second run of this
// program skips the setup, and waits for the same loop.
func ExampleView_Step_loop() {
	ctx := context.Background()
	c, err := tasks.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	program, err := c.Build(ctx, "./examples/stencil/strip", tasks.BuildOptions{})
	if err != nil {
		log.Print(err)
		return
	}
	view := c.View("part0", "part1", "part2", "part3")
	reset, step := program.Method("Part.Reset"), program.Method("Part.Step")
	reset.ID, step.ID = "plate-setup", "plate"
	if _, err := view.Step(ctx, reset, tasks.StepOptions{}); err != nil {
		log.Print(err)
		return
	}
	report, err := view.Step(ctx, step, tasks.StepOptions{
		Rounds:     10_000,
		StoreEvery: time.Minute,
		Watch:      func(l *tasks.Loop) { log.Printf("%d rounds are stored", l.Done) },
	})
	if err != nil {
		log.Print(err)
		return
	}
	fmt.Println("the loop has ended after round", report.Loop.Done)
}

// Wallet stands for a type of a deployed package.
type Wallet struct{ Money int }

// Balance returns the money. The following line permits reads of this method.
//
//farm:read
func (w *Wallet) Balance() int { return w.Money }

// A read answers while a slow call of the same object still runs. It creates no object.
func ExampleMethodCall_Read() {
	ctx := context.Background()
	c, err := tasks.Connect(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	balance := tasks.Method0[Wallet, int]((*Wallet).Balance, tasks.Task{})
	money, err := balance("wallet-7").Read(ctx, c)
	switch {
	case err == nil:
		fmt.Println(money)
	case errors.Is(err, tasks.ErrNotFound) && !errors.Is(err, tasks.ErrNoMethod):
		fmt.Println("there is no such wallet")
	default:
		log.Print(err)
	}
}
