package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

// BenchmarkWakeUp measures the log time from the entry that ends a sender to the entry that ends
// the task which has waited for its message, and the log entries from the first to the second.
func BenchmarkWakeUp(b *testing.B) {
	must := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	ctx := b.Context()
	binary, err := localfarm.Build(b.TempDir())
	must(err)
	cluster, err := localfarm.Start(ctx, localfarm.ClusterOptions{Dir: b.TempDir(), Binary: binary, Open: true})
	must(err)
	defer func() { must(cluster.Stop()) }()
	c, err := tasks.Dial(ctx, cluster.Addrs()...)
	must(err)
	defer c.Close()
	_, err = c.Namespace("desk").Exec(ctx, `import "farm/coord"; var Inbox coord.Mailbox[int]; func Post(n int) { Inbox.Put(n) }`)
	must(err)
	index := func() uint64 {
		list, err := c.View("desk").Pull(ctx, "Inbox")
		must(err)
		return list[0].Index
	}
	var times []time.Duration
	var entries []uint64
	for b.Loop() {
		id := fmt.Sprint("reader", len(times))
		_, err := c.Submit(ctx, tasks.Task{ID: id, Namespace: "desk", Source: "Inbox.Take()"})
		must(err)
		_, err = c.Namespace("desk").Exec(ctx, "1") // runs when the reader has begun to wait
		must(err)
		before := index()
		sender, err := c.Run(ctx, tasks.Task{Source: `import "farm"; farm.Send("desk", "Post", 1)`})
		must(err)
		reader, err := c.Wait(ctx, id)
		must(err)
		times, entries = append(times, reader.Finished.Sub(sender.Finished)), append(entries, index()-before-1) // without the sender's submission
	}
	slices.Sort(times)
	slices.Sort(entries)
	b.ReportMetric(times[len(times)/2].Seconds()*1000, "median-ms")
	b.ReportMetric(float64(entries[len(entries)/2]), "median-entries")
}
