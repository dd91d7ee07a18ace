package bench

import (
	"slices"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

// BenchmarkMethods measures calls of compiled methods on a farm of three nodes. The metrics are
// medians:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Methods -benchtime 3s
func BenchmarkMethods(b *testing.B) {
	ctx := b.Context()
	must := func(b *testing.B, err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	_, c := startContexts(b, localfarm.ClusterOptions{})
	program, err := c.Build(ctx, "testdata/shard", tasks.BuildOptions{})
	must(b, err)
	milliseconds := func(b *testing.B, v *tasks.View, t tasks.Task) float64 {
		begun := time.Now()
		_, err := v.Run(ctx, t)
		must(b, err)
		return time.Since(begun).Seconds() * 1000
	}
	middle := func(times []float64) float64 { return slices.Sorted(slices.Values(times))[len(times)/2] }

	b.Run("one number", func(b *testing.B) {
		ofCells, ofMethods := c.View("cells"), c.View("methods")
		cell, method := tasks.Task{Source: "n++"}, program.Method("Shard.Count")
		milliseconds(b, ofCells, method)
		milliseconds(b, ofMethods, method)
		var cells, methods []float64
		for b.Loop() {
			cells, methods = append(cells, milliseconds(b, ofCells, cell)), append(methods, milliseconds(b, ofMethods, method))
		}
		b.ReportMetric(middle(cells), "cell-ms")
		b.ReportMetric(middle(methods), "method-ms")
		b.ReportMetric(middle(methods)/middle(cells), "ratio")
	})
	eight := c.View("c0", "c1", "c2", "c3", "c4", "c5", "c6", "c7")
	milliseconds(b, eight, program.Method("Shard.Fill"))
	for _, step := range []struct {
		name, method string
		view         *tasks.View
	}{
		{"k-means round on 200 MB", "Shard.Assign", eight},
		{"one element of 25 MB", "Shard.Change", c.View("c0")},
	} {
		b.Run(step.name, func(b *testing.B) {
			var times []float64
			for b.Loop() {
				times = append(times, milliseconds(b, step.view, program.Method(step.method)))
			}
			b.ReportMetric(middle(times), "ms")
		})
	}
}
