package backup

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"farm/localfarm"
)

var stateSize = flag.Int("backup.mib", 512, "MiB of variables in the farm of the benchmark")

// BenchmarkTasksDuringBackup measures handler tasks on three node processes, 256 at a time. Each
// iteration takes one encrypted backup, and then runs for the same time without one.
func BenchmarkTasksDuringBackup(b *testing.B) {
	binary, err := localfarm.Build(b.TempDir())
	must(b, err)
	nodes, err := localfarm.Start(b.Context(), localfarm.ClusterOptions{Dir: b.TempDir(), Binary: binary})
	must(b, err)
	defer func() { must(b, nodes.Stop()) }()
	c := connect(b, nodes.Token(), nodes.Addrs()...)
	value := make([]byte, 3<<18) // 1 MiB as text
	for i := range *stateSize {
		rand.Read(value)
		must(b, c.Namespace(fmt.Sprint("n", i)).Set(b.Context(), "x", value))
	}
	serve(b, c, func() string { return "" })
	ctx, stop := context.WithCancel(b.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	var done atomic.Int64
	for range 256 {
		clients.Go(func() {
			for ctx.Err() == nil {
				if _, err := answerHandler.Call(ctx, c, 0); err == nil {
					done.Add(1)
				}
			}
		})
	}
	_, key := newKeys(b)
	var seconds, with, without, size float64
	for b.Loop() {
		begun := time.Now()
		done.Store(0)
		d, err := Save(ctx, c, io.Discard, key)
		must(b, err)
		took := time.Since(begun)
		with += float64(done.Swap(0))
		time.Sleep(took)
		without += float64(done.Load())
		seconds, size = seconds+took.Seconds(), size+float64(d.StateBytes)
	}
	b.ReportMetric(with/seconds, "tasks/s-during")
	b.ReportMetric(without/seconds, "tasks/s-between")
	b.ReportMetric(size/seconds/(1<<20), "backup-MiB/s")
}
