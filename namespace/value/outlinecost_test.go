package value

import (
	"bytes"
	"math"
	"runtime/debug"
	"slices"
	"testing"

	"farm/internal/wire/changes"
)

func TestOutlinesNeedFreeMemory(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	numbers, texts, rows := make([]float64, 10_000), slices.Repeat([]string{"a"}, 500_000), make([]map[int]int, 10_000)
	for i := range rows {
		rows[i] = map[int]int{i: i}
	}
	roots := []Root{root("numbers", &numbers), root("rows", &rows), root("texts", &texts)}
	complete := mustEncode(t, roots...)
	for _, c := range []struct {
		limit int64
		want  []string
	}{
		{math.MaxInt64, []string{"numbers", "rows", "texts"}},
		{20 << 20, []string{"numbers"}},
	} {
		debug.SetMemoryLimit(c.limit)
		debug.FreeOSMemory() // measures the heap
		var tracker Tracker
		var units []Unit
		err := tracker.Encode(Codec{}, roots, func(u Unit, _ changes.Patch) []byte {
			units = append(units, u)
			return u.Data
		})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.EqualFunc(units, complete, func(a, b Unit) bool { return bytes.Equal(a.Data, b.Data) }) {
			t.Errorf("limit %d: the units differ from a complete encoding", c.limit)
		}
		if got := tracker.Unchanged(Codec{}, roots); !slices.Equal(got, c.want) {
			t.Errorf("limit %d: %v have outlines, want %v", c.limit, got, c.want)
		}
	}
}
