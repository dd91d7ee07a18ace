package replica

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"farm/tasks"
)

// inFlight keeps n calls of op in progress until the benchmark ends. op must call done exactly
// once, from any goroutine. The metric cpu-ns/op is the CPU time of this process. It includes
// the nodes and the client, but not the child processes of workers.
func inFlight(b *testing.B, n int, op func(i int, done func(error)) error) {
	slots := make(chan struct{}, n)
	for range n {
		slots <- struct{}{}
	}
	done := func(err error) {
		if err != nil {
			b.Error(err)
		}
		slots <- struct{}{}
	}
	i := 0
	b.ReportAllocs()
	cpu := processTime(b)
	for b.Loop() {
		<-slots
		if err := op(i, done); err != nil {
			b.Fatal(err)
		}
		i++
	}
	for range n {
		<-slots
	}
	b.ReportMetric(float64((processTime(b)-cpu).Nanoseconds())/float64(b.N), "cpu-ns/op")
}

// BenchmarkDictionary measures reads and writes of variables. The three nodes run in this
// process, with real sockets and disks.
func BenchmarkDictionary(b *testing.B) {
	c := startCluster(b)
	cl, err := tasks.Dial(context.Background(), c.nodes[c.leader()].API())
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	ctx := context.Background()
	spaces := make([]*tasks.Namespace, 100)
	for i := range spaces {
		spaces[i] = cl.Namespace(fmt.Sprint("c", i))
		if err := spaces[i].Set(ctx, "x", 1); err != nil {
			b.Fatal(err)
		}
	}
	for _, n := range []int{1, 16, 256} {
		b.Run(fmt.Sprintf("set/%d", n), func(b *testing.B) {
			inFlight(b, n, func(i int, done func(error)) error {
				return spaces[i%100].SetJSONAsync(ctx, "x", json.RawMessage("7"), done)
			})
		})
		b.Run(fmt.Sprintf("get/%d", n), func(b *testing.B) {
			inFlight(b, n, func(i int, done func(error)) error {
				return spaces[i%100].VariableAsync(ctx, "x", func(_ *tasks.Variable, err error) { done(err) })
			})
		})
	}
}

// BenchmarkHandlers measures tasks with a trivial handler. The worker runs in this process.
func BenchmarkHandlers(b *testing.B) {
	c := startCluster(b)
	cl, err := tasks.Dial(context.Background(), c.nodes[c.leader()].API())
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	ctx, stop := context.WithCancel(context.Background())
	mux := tasks.NewMux()
	tasks.Declare[int64, int64]("next", tasks.Task{}).Handle(mux, func(_ context.Context, n int64) (int64, error) { return n + 1, nil })
	served := make(chan error, 1)
	go func() { served <- cl.Serve(ctx, mux, tasks.WorkerOptions{Slots: 64}) }()
	defer func() {
		stop()
		if err := <-served; err != nil {
			b.Error(err)
		}
	}()
	if _, err := tasks.Declare[int64, int64]("next", tasks.Task{}).Call(ctx, cl, 1); err != nil { // the worker is connected now
		b.Fatal(err)
	}
	for _, n := range []int{256, 4096} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			inFlight(b, n, func(_ int, done func(error)) error {
				return cl.RunAsync(ctx, tasks.Task{Handler: "next", Input: json.RawMessage("1")}, func(_ *tasks.Info, err error) { done(err) })
			})
		})
	}
}

// processTime returns the CPU time that this process has used. Unlike elapsed time, it hardly
// depends on the other processes of the machine.
func processTime(b *testing.B) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkCells measures cells from submission to result: constants in private namespaces, and
// n++ in durable namespaces.
func BenchmarkCells(b *testing.B) {
	c := startCluster(b)
	cl, err := tasks.Dial(context.Background(), c.nodes[c.leader()].API())
	if err != nil {
		b.Fatal(err)
	}
	defer cl.Close()
	ctx := context.Background()
	for _, n := range []int{1, 16, 256, 4096} {
		b.Run(fmt.Sprintf("private/%d", n), func(b *testing.B) {
			inFlight(b, n, func(_ int, done func(error)) error {
				return cl.RunAsync(ctx, tasks.Task{Source: "1"}, func(_ *tasks.Info, err error) { done(err) })
			})
		})
	}
	for _, spaces := range []int{1, 10, 1000} {
		for i := range spaces {
			if err := cl.Namespace(fmt.Sprint("b", i)).Set(ctx, "n", 0); err != nil {
				b.Fatal(err)
			}
		}
		b.Run(fmt.Sprintf("namespaces-%d/256", spaces), func(b *testing.B) {
			inFlight(b, 256, func(i int, done func(error)) error {
				return cl.RunAsync(ctx, tasks.Task{Namespace: fmt.Sprint("b", i%spaces), Source: "n++"}, func(_ *tasks.Info, err error) { done(err) })
			})
		})
	}
}
