package bench

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/localfarm"
	"farm/tasks"
)

// BenchmarkObjects creates 100,000 objects of a deployment on three secured nodes, and calls them
// at random. It logs the rate, the processor time of all nodes and their processes, and the peaks
// of their memory:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Objects -benchtime 1x -v
func BenchmarkObjects(b *testing.B) {
	const objects, inFlight = 100_000, 256
	nodes, client := startContexts(b, localfarm.ClusterOptions{})
	program, err := client.Build(b.Context(), "testdata/actor", tasks.BuildOptions{})
	if err == nil {
		_, err = client.Deploy(b.Context(), tasks.Deployment{Pattern: "object-*", Program: program})
	}
	if err != nil {
		b.Fatal(err)
	}
	watched := watchProcesses([]int{nodes.PID(0), nodes.PID(1), nodes.PID(2)})
	defer watched.stop()
	counts := make([]atomic.Int64, objects)
	count := func(object int) (n int64, err error) {
		t := tasks.Method("Actor.Count")
		t.Namespace = fmt.Sprint("object-", object)
		counts[object].Add(1)
		info, err := client.Run(b.Context(), t)
		if err == nil {
			err = info.Decode(&n)
		}
		return n, err
	}
	step := func(name string, calls int, call func(i int) error) {
		var callers errgroup.Group
		callers.SetLimit(inFlight)
		begun, cpu := time.Now(), watched.cpu()
		for i := range calls {
			callers.Go(func() error { return call(i) })
		}
		if err := callers.Wait(); err != nil {
			b.Fatal(err)
		}
		peaks := watched.peaks()
		b.Logf("%-8s %6.0f calls/s, %4d µs of processor time for each; largest node %d MiB, all their processes %d MiB", name,
			float64(calls)/time.Since(begun).Seconds(), (watched.cpu()-cpu).Microseconds()/int64(calls), peaks.Node>>20, peaks.Children>>20)
	}
	step("create", objects, func(i int) error {
		_, err := count(i)
		return err
	})
	step("random", objects/4, func(int) error {
		_, err := count(rand.IntN(objects))
		return err
	})
	step("check", objects/100, func(i int) error {
		n, err := count(i)
		if want := counts[i].Load(); err == nil && n != want {
			err = fmt.Errorf("object %d has counted %d calls, not %d", i, n, want)
		}
		return err
	})
	b.ReportMetric(0, "ns/op")
}
