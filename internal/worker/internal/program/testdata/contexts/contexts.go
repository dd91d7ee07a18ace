// Package contexts has functions that take a context.
package contexts

import (
	"context"
	"farm"
	"fmt"
	"strings"
)

var earlier []context.Context

// Live returns how many contexts of this process have not ended.
func Live(ctx context.Context, _ int) string {
	earlier = append(earlier, ctx)
	live := 0
	for _, c := range earlier {
		if c.Err() == nil {
			live++
		}
	}
	return fmt.Sprint(live, ctx.Err())
}

func Alone(ctx context.Context) string                 { return fmt.Sprint(ctx.Err()) }
func Repeat(_ context.Context, s string, n int) string { return strings.Repeat(s, n) }
func Join(_ context.Context, parts ...string) string   { return strings.Join(parts, "+") }

func Delegate(_ context.Context, n int) string {
	return farm.Submit(farm.Task{Call: "Repeat", Inputs: []string{farm.Input("a", n)}})
}

// Await returns a value after the end of its context.
func Await(ctx context.Context) int {
	farm.Progress(1, 1)
	<-ctx.Done()
	fmt.Println(ctx.Err())
	return 1
}

// Ignore never returns.
func Ignore(ctx context.Context) {
	<-ctx.Done()
	for {
	}
}
