// Command counter serves the object of cmd/farm/internal/bench/testdata/counter as a virtual object
// of Restate. Its argument is its address.
package main

import (
	"context"
	"log"
	"log/slog"
	"os"
	"time"

	restate "github.com/restatedev/sdk-go"
	"github.com/restatedev/sdk-go/server"
)

// Counter is a sum.
type Counter struct{}

// Add returns the new sum.
func (Counter) Add(ctx restate.ObjectContext, n int) (int, error) {
	sum, err := restate.Get[int](ctx, "n")
	if err != nil {
		return 0, err
	}
	restate.Set(ctx, "n", sum+n)
	return sum + n, nil
}

// Slow stands for a method that calls another server.
func (c Counter) Slow(ctx restate.ObjectContext, n int) (int, error) {
	time.Sleep(200 * time.Millisecond)
	return c.Add(ctx, n)
}

// Get is a shared handler that returns the sum.
func (Counter) Get(ctx restate.ObjectSharedContext) (int, error) { return restate.Get[int](ctx, "n") }

func main() {
	slog.SetLogLoggerLevel(slog.LevelError)
	log.Fatal(server.NewRestate().Bind(restate.Reflect(Counter{})).Start(context.Background(), os.Args[1]))
}
