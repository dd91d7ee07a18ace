package bench

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

// BenchmarkWrites stores large new values, on a local farm and on nodes that each keep their own
// files:
//
//	go test ./cmd/farm/internal/bench -run XXX -bench Writes -benchtime 7x
func BenchmarkWrites(b *testing.B) {
	for _, folders := range []string{"local", "separate"} {
		b.Run(folders, func(b *testing.B) {
			cluster, client := startContexts(b, localfarm.ClusterOptions{})
			if folders == "separate" {
				separateFolders(b, cluster)
			}
			group, err := client.Select(b.Context(), "c{1..8}")
			if err != nil {
				b.Fatal(err)
			}
			b.Run("scatter-floats", func(b *testing.B) { measureScatter(b, group, "floats", 5_000_000, rand.Float64) })
			b.Run("scatter-matrix", func(b *testing.B) {
				measureScatter(b, group, "matrix", 10_000, func() []float32 { return listOf(1000, rand.Float32) })
			})
			b.Run("scatter-structs", func(b *testing.B) { measureScatter(b, group, "particles", 1_000_000, newParticle) })
			b.Run("push", func(b *testing.B) { measurePush(b, group) })
			b.Run("rewrite", func(b *testing.B) { measureRewrite(b, client) })
		})
	}
}

// separateFolders removes the file by which the nodes know that they can share their chunks with
// each other and with the client.
func separateFolders(b *testing.B, cluster *localfarm.Cluster) {
	if err := os.Remove(filepath.Join(filepath.Dir(cluster.LogPath(0)), "nodes.json")); err != nil {
		b.Fatal(err)
	}
}

type particle struct {
	ID         int32
	X, Y, Z, M float64
}

func newParticle() particle {
	return particle{ID: rand.Int32(), X: rand.Float64(), Y: rand.Float64(), Z: rand.Float64(), M: rand.Float64()}
}

func listOf[T any](n int, next func() T) []T {
	list := make([]T, n)
	for i := range list {
		list[i] = next()
	}
	return list
}

// timeWrite returns the milliseconds that a write takes.
func timeWrite(b *testing.B, write func() error) float64 {
	begun := time.Now()
	if err := write(); err != nil {
		b.Fatal(err)
	}
	return milliseconds(time.Since(begun))
}

func measureScatter[T any](b *testing.B, group *tasks.View, name string, n int, next func() T) {
	variable := tasks.DeclareVar[[]T](name)
	var times []float64
	var sent []T
	for b.Loop() {
		sent = listOf(n, next)
		times = append(times, timeWrite(b, func() error { return variable.Scatter(b.Context(), group, sent) }))
	}
	if got, err := variable.Gather(b.Context(), group); err != nil || !reflect.DeepEqual(got, sent) {
		b.Fatal("the group has another list:", err)
	}
	reportTimes(b, times, "ms")
}

func measurePush(b *testing.B, group *tasks.View) {
	variable := tasks.DeclareVar[[]float64]("weights")
	var times []float64
	var sent []float64
	for b.Loop() {
		sent = listOf(2_000_000, rand.Float64)
		times = append(times, timeWrite(b, func() error { return variable.Push(b.Context(), group, sent) }))
	}
	if got, err := variable.Pull(b.Context(), group); err != nil || !reflect.DeepEqual(got[len(got)-1], sent) {
		b.Fatal("the group has another list:", err)
	}
	reportTimes(b, times, "ms")
}

func measureRewrite(b *testing.B, client *tasks.Client) {
	program, err := client.Build(b.Context(), "testdata/shapes", tasks.BuildOptions{})
	if err != nil {
		b.Fatal(err)
	}
	factor := 1 + rand.Float64() // the farm must not have the numbers from an earlier run
	fill, rewrite := program.Method("List.Fill", 3_125_000), program.Method("List.Rewrite", factor)
	fill.Namespace, rewrite.Namespace = "list", "list"
	timeTask(b, client, fill)
	var times []float64
	for b.Loop() {
		_, took := timeTask(b, client, rewrite)
		times = append(times, took)
	}
	reportTimes(b, times, "ms")
}
