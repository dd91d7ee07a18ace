package taskindex

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
)

// Tasks end between the pages of a list, and between the steps of one page.
func TestEachTaskIsOnOnePage(t *testing.T) {
	for seed := range seeds.Range(1, 300) {
		r := rand.New(rand.NewPCG(seed, 0))
		f := newIndexedState(t, record.NewestLevel)
		var want []string
		for i := range 1 + r.IntN(40) {
			want = append(want, fmt.Sprint("t", i))
			f.apply(submit(want[i], record.TaskOptions{}))
		}
		endSome := func(most int) {
			for range r.IntN(most + 1) {
				f.pass(time.Millisecond)
				f.apply(&record.Cancel{ID: want[r.IntN(len(want))]}, &record.Cancel{ID: want[r.IntN(len(want))]})
			}
		}
		endSome(5)
		busy := 1 + r.IntN(8)
		f.beforeStep = func() {
			if r.IntN(busy) == 0 {
				endSome(2)
			}
		}
		got, _ := f.searchAll(&api.SearchTasks{List: &api.ListTasks{Limit: 1 + r.Uint32N(6)}}, nil)
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Fatalf("seed %d: the pages of %d tasks have %v", seed, len(want), got)
		}
	}
}
