package sorted

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// The map grows and shrinks in several orders, and must always agree with a map of Go.
func TestAgainstAMap(t *testing.T) {
	const keys = 8 * maxBlock
	rnd := rand.New(rand.NewPCG(1, 2))
	orders := []func(i int) int{
		func(i int) int { return i },
		func(i int) int { return keys - 1 - i },
		func(int) int { return rnd.IntN(keys) },
		func(i int) int { return (i + keys/2) % keys },
	}
	var m Map[int, int]
	model := map[int]int{}
	for round := range 2 * len(orders) * len(orders) {
		grows, order := round%2 == 0, orders[rnd.IntN(len(orders))]
		for i := range keys {
			key := order(i)
			if grows {
				model[key] = 1 + rnd.IntN(100)
				Put(&m, key, model[key])
			} else {
				delete(model, key)
				Delete(&m, key)
			}
			if other := rnd.IntN(keys); Get(&m, other) != model[other] {
				t.Fatalf("round %d: key %d has the value %d, want %d", round, other, Get(&m, other), model[other])
			}
			checkBlocks(t, &m)
			if i%512 == 511 {
				checkOrder(t, &m, slices.Sorted(maps.Keys(model)), rnd.IntN(keys), rnd.IntN(keys))
			}
		}
	}
}

func checkOrder(t *testing.T, m *Map[int, int], all []int, from, limit int) {
	t.Helper()
	first, _ := slices.BinarySearch(all, from)
	if got, want := Keys(m, from, limit), all[first:min(first+limit, len(all))]; !slices.Equal(got, want) {
		t.Fatalf("%d keys from %d are %v, want %v", limit, from, got, want)
	}
	if want := slices.Max(append(all, 0)); Max(m) != want {
		t.Fatalf("the greatest key is %d, want %d", Max(m), want)
	}
}

// checkBlocks checks the sizes that bound the time of a change, and the memory.
func checkBlocks(t *testing.T, m *Map[int, int]) {
	t.Helper()
	for i, entries := range m.blocks {
		if len(entries) > maxBlock {
			t.Fatalf("block %d has %d entries", i, len(entries))
		}
		if i > 0 && len(entries)+len(m.blocks[i-1]) <= maxBlock/2 {
			t.Fatalf("block %d and the one before it have only %d and %d entries", i, len(entries), len(m.blocks[i-1]))
		}
	}
}
