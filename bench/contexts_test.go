package bench

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

// randomList is a cell that makes a list of the given number of bytes. No two of its chunks are equal.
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

// BenchmarkContextSteps reads and changes one element of a large variable, in a function of its namespace.
func BenchmarkContextSteps(b *testing.B) {
	_, client := startContexts(b, localfarm.ClusterOptions{})
	for _, s := range []struct{ name, setup, read, change string }{
		{name: "list-25MB", setup: randomList(25e6), read: "x[7]", change: "x[7]++"},
		{name: "list-250MB", setup: randomList(250e6), read: "x[7]", change: "x[7]++"},
		{name: "map-100k", setup: "x := map[int]int{}; for i := range 100_000 { x[i] = i }", read: "x[7]", change: "x[7]++"},
		{name: "map-1M", setup: "x := map[int]int{}; for i := range 1_000_000 { x[i] = i }", read: "x[7]", change: "x[7]++"},
		{name: "structs-1M", setup: `x := map[int]Row{}; for i := range 1_000_000 { x[i] = Row{"a", i} }`, read: "x[7]", change: `x[7] = Row{"b", x[7].N + 1}`},
		{name: "pointers-1M", setup: `x := map[int]*Row{}; for i := range 1_000_000 { x[i] = &Row{"a", i} }`, read: "x[7]", change: "x[7].N++"},
		{name: "matrix-25MB", setup: "x := make([][]float64, 3125); for i := range x { x[i] = make([]float64, 1000); x[i][0] = float64(i) }", read: "x[7][7]", change: "x[7][7]++"},
		{name: "struct-25MB", setup: "var s struct{ n int; w []float64 }; { " + randomList(25e6) + "; s.w = x }", read: "s.w[7]", change: "s.n++; s.w[7]++"},
		{name: "log-1M", setup: `var x []Row; for i := range 1_000_000 { x = append(x, Row{"line", i}) }`, read: "x[7]", change: `x = append(x, Row{"new", 1})`},
	} {
		b.Run(s.name, func(b *testing.B) {
			timeCell(b, client, s.name, fmt.Sprintf("type Row struct { Name string; N int }\n%s\nfunc read() any { return %s }\nfunc change() { %s }", s.setup, s.read, s.change))
			var reads, changes []float64
			for b.Loop() {
				_, read := timeCell(b, client, s.name, "read()")
				_, change := timeCell(b, client, s.name, "change()")
				reads, changes = append(reads, read), append(changes, change)
			}
			reportTimes(b, reads, "read-ms")
			reportTimes(b, changes, "change-ms")
		})
	}
}

// BenchmarkContextResume kills the node that holds a list of 256 MB, and measures the next change of that list.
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
