package heap

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	_ "farm/internal/testutil/seeds"
)

type item struct {
	id, rank int
	at       Position
}

func compare(a, b *item) int {
	if a.rank != b.rank {
		return a.rank - b.rank
	}
	return a.id - b.id
}

func (x *item) Before(o *item) bool { return compare(x, o) < 0 }
func (x *item) Position() *Position { return &x.at }

// TestAgainstList changes a heap and a plain list in the same way.
func TestAgainstList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var h Heap[*item]
		var list []*item
		all := make([]item, 20)
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			id := rapid.IntRange(0, len(all)-1).Draw(t, "item")
			x, in := &all[id], rapid.IntRange(0, 2).Draw(t, "in") > 0
			x.id, x.rank = id, rapid.IntRange(0, 9).Draw(t, "rank")
			Update(&h, x, in)
			list = slices.DeleteFunc(list, func(o *item) bool { return o == x })
			if in {
				list = append(list, x)
			}
			if len(h) != len(list) {
				t.Fatalf("the heap has %d items, want %d", len(h), len(list))
			}
			if len(list) > 0 && h[0] != slices.MinFunc(list, compare) {
				t.Fatalf("%+v is first, but is not the least item", h[0])
			}
			for i := range all {
				x := &all[i]
				if in := slices.Contains(list, x); x.at.InHeap() != in || x.at.First() != (in && h[0] == x) {
					t.Fatalf("item %d has position %d", i, x.at)
				}
			}
		}
		slices.SortFunc(list, compare)
		for _, want := range list {
			if h[0] != want {
				t.Fatalf("%+v is first, want %+v", h[0], want)
			}
			Remove(&h, want)
		}
	})
}
