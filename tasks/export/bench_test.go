package export_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"farm/tasks"
	"farm/tasks/export"
	"farm/tasks/taskstest"
)

// BenchmarkGather writes a million values of each usual shape.
func BenchmarkGather(b *testing.B) {
	type particle struct {
		ID   int
		X, Y float64
		Name string
		Born time.Time
	}
	floats, matrix, structs := make([]float64, 1_000_000), make([][]float64, 1000), make([]particle, 250_000)
	for i := range floats {
		floats[i] = rand.NormFloat64()
	}
	for i := range matrix {
		matrix[i] = floats[i*1000:][:1000:1000]
	}
	for i := range structs {
		structs[i] = particle{ID: i, X: floats[2*i], Y: floats[2*i+1], Name: fmt.Sprint("p", i), Born: time.Unix(int64(i), 0).UTC()}
	}
	v := taskstest.New(b).Client().View("n0", "n1", "n2", "n3")
	for name, list := range map[string]any{"floats": floats, "matrix": matrix, "structs": structs} {
		var err error
		if name == "structs" {
			err = tasks.DeclareVar[[]particle](name).Scatter(b.Context(), v, structs)
		} else {
			err = v.ScatterArray(b.Context(), name, list)
		}
		if err != nil {
			b.Fatal(err)
		}
		for _, format := range []string{".csv", ".parquet", ".jsonl"} {
			b.Run(name+format, func(b *testing.B) {
				path := filepath.Join(b.TempDir(), name+format)
				for b.Loop() {
					if _, err := export.Gather(v, name).Save(b.Context(), path); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
