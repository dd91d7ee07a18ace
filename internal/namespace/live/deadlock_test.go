package live

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ns "farm/internal/namespace"
)

// TestDeadlocks checks that a cell fails if all its goroutines wait for each other. The
// error is the same as in Go, and it contains the position at which the cell waits.
func TestDeadlocks(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	defer l.Close()
	for name, src := range map[string]string{
		"a channel":                "\n{ c := make(chan int); <-c }",
		"sending":                  "\n{ c := make(chan int); c <- 1 }",
		"a nil channel":            "var c chan int\n<-c",
		"an empty select":          "\nselect {}",
		"a range":                  "\n{ c := make(chan int, 3); c <- 1; for range c { } }",
		"a group":                  "import \"sync\"\n{ var wg sync.WaitGroup; wg.Add(1); wg.Wait() }",
		"a lock":                   "import \"sync\"\n{ var mu sync.Mutex; mu.Lock(); mu.Lock() }",
		"a condition":              "import \"sync\"\n{ c := sync.NewCond(&sync.Mutex{}); c.L.Lock(); c.Wait() }",
		"goroutines for others":    "\n{ a, b := make(chan int), make(chan int); go func() { <-a; b <- 1 }(); <-b }",
		"a goroutine that ends":    "import \"time\"\n{ a := make(chan int); go func() { time.Sleep(30 * time.Millisecond) }(); <-a }",
		"two locks":                "import \"sync\"\n{ var a, b sync.Mutex; x, y := make(chan int), make(chan int); go func() { a.Lock(); x <- 1; b.Lock(); y <- 1 }(); b.Lock(); <-x; a.Lock() }",
		"in a callback":            "import \"slices\"\nslices.SortFunc([]int{2, 1}, func(a, b int) int { select {} })",
		"WaitGroup.Go":             "import \"sync\"\n{ var wg sync.WaitGroup; wg.Go(func() { select {} }); wg.Wait() }",
		"a context without a time": "import \"context\"\n{ ctx, cancel := context.WithCancel(context.Background()); defer cancel(); <-ctx.Done() }",
		"a cancelled context":      "import (\"context\"; \"time\")\n{ _, cancel := context.WithTimeout(context.Background(), time.Hour); cancel(); select {} }",
		"after a deadline":         "import (\"context\"; \"time\")\n{ _, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond); defer cancel(); select {} }",
		"a whole program":          "package main\nfunc main() { c := make(chan int); go func() { c <- 1 }(); <-c; <-c }",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		_, err := l.Run(ctx, ns.Run{Source: src})
		cancel()
		e, ok := errors.AsType[*ns.PanicError](err)
		if !ok || e.Value != "fatal error: all goroutines are asleep - deadlock!" || len(e.Stack) == 0 || !strings.HasPrefix(e.Stack[0], "cell:2:") {
			t.Errorf("%s: %v", name, err)
		}
		if l.Spent() {
			t.Fatalf("%s: something goes on", name)
		}
	}
}

// TestNoDeadlocks runs cells whose goroutines all wait briefly, on a busy machine.
func TestNoDeadlocks(t *testing.T) {
	l := newOn(t, ns.EngineVM, LoadOptions{})
	defer l.Close()
	var stop atomic.Bool
	defer stop.Store(true)
	for range 2 * runtime.GOMAXPROCS(0) {
		go func() {
			for !stop.Load() { // keeps a CPU busy
			}
		}()
	}
	for name, src := range map[string]string{
		"timers":   "import \"time\"\n<-time.After(60 * time.Millisecond)\n{ x := time.NewTimer(60 * time.Millisecond); <-x.C }",
		"a ticker": "import \"time\"\n{ x := time.NewTicker(30 * time.Millisecond); for range 3 { <-x.C } }",
		"sleep":    "import \"time\"\n{ c := make(chan int); go func() { time.Sleep(80 * time.Millisecond); c <- 1 }(); <-c }",
		"contexts": "import (\"context\"; \"time\")\n{ ctx, cancel := context.WithTimeout(context.Background(), 80*time.Millisecond); defer cancel(); sub, stop := context.WithCancel(ctx); defer stop(); <-sub.Done() }",
		"Goexit in WaitGroup.Go": `import ("runtime"; "sync")
{ var wg sync.WaitGroup; wg.Go(func() { runtime.Goexit() }); wg.Wait() }`,
		"taking turns": `{ a, b := make(chan int), make(chan int)
	go func() { for v := range a { b <- v + 1 }; close(b) }()
	for i := range 20000 { a <- i; <-b }
	close(a) }`,
		"locks": `import "sync"
{ var mu sync.Mutex; var wg sync.WaitGroup
	for range 4 { wg.Go(func() { for range 5000 { mu.Lock(); mu.Unlock() } }) }
	wg.Wait() }`,
	} {
		if _, err := run(t, l, src); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
