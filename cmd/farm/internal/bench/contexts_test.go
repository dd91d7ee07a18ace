package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

// randomList is a cell that makes a list of the given number of bytes. No two of its chunks are
// equal.
func randomList(bytes int) string {
	return fmt.Sprintf("x := make([]float64, %d); for i := range x { x[i] = float64(i*i) / 7 }", bytes/8)
}

func startContexts(b *testing.B, options localfarm.ClusterOptions) (*localfarm.Cluster, *tasks.Client) {
	options.Dir, options.Binary = b.TempDir(), buildFarm(b)
	cluster, err := localfarm.Start(b.Context(), options)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			b.Error(err)
		}
	})
	client, err := tasks.Options{Token: cluster.Token()}.Dial(b.Context(), cluster.Addrs()...)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { client.Close() })
	return cluster, client
}

// timeCell runs a cell, and returns its task and its time in milliseconds.
func timeCell(b *testing.B, client *tasks.Client, namespace, source string) (*tasks.Info, float64) {
	return timeTask(b, client, tasks.Task{Namespace: namespace, Source: source})
}

func timeTask(b *testing.B, client *tasks.Client, t tasks.Task) (*tasks.Info, float64) {
	begun := time.Now()
	info, err := client.Run(b.Context(), t)
	if err != nil {
		b.Fatal(err)
	}
	return info, time.Since(begun).Seconds() * 1000
}

func reportTimes(b *testing.B, times []float64, unit string) {
	slices.Sort(times)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(times), unit)
}

// BenchmarkContextResume kills the node that holds a list of 256 MB, and measures the next change
// of that list.
func BenchmarkContextResume(b *testing.B) {
	cluster, client := startContexts(b, localfarm.ClusterOptions{})
	last, _ := timeCell(b, client, "c", randomList(256e6))
	var times []float64
	for b.Loop() {
		holder := slices.IndexFunc(cluster.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == last.Worker })
		if err := cluster.Kill(holder); err != nil {
			b.Fatal(err)
		}
		info, took := timeCell(b, client, "c", "x[0]++; x[0]")
		last, times = info, append(times, took)
		if string(info.Value) != fmt.Sprint(len(times)) {
			b.Fatalf("x[0] is %s after %d steps", info.Value, len(times))
		}
		if err := cluster.Restart(b.Context(), holder); err != nil {
			b.Fatal(err)
		}
	}
	reportTimes(b, times, "ms")
}
