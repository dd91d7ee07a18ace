package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
)

// finishedIDs reads the list of finished tasks in pages of look tasks.
func finishedIDs(t *testing.T, s *State, look int) (ids []string) {
	t.Helper()
	for from := ""; ; {
		next, err := s.FinishedFrom(from, look, func(x *record.Task) bool { ids = append(ids, x.ID); return true })
		if err != nil {
			t.Fatal(err)
		}
		if next == "" {
			return ids
		}
		from = next
	}
}

// TestFinishedList checks that the list of finished tasks is the same after a state was loaded,
// whatever number of tasks a query reads at a time.
func TestFinishedList(t *testing.T) {
	for seed := range seeds.Range(1, 6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, loaded := mustLoad(plainRecords{}), mustLoad(plainRecords{})
			g := newTraffic(seed, s)
			for i := range 4000 {
				c, now := g.command(), g.advance()
				var results []record.Result
				for _, x := range []*State{s, loaded} {
					x.Advance(now)
					results = append(results, x.Step(c))
					x.Effects()
				}
				if results[0] != results[1] {
					t.Fatalf("%T: %v", c, results)
				}
				if i%97 > 0 {
					continue
				}
				if i%3 == 0 {
					loaded = mustLoad(loaded.settled())
				}
				want := finishedIDs(t, s, 1+i%7)
				if got := finishedIDs(t, loaded, 1+i%5); !slices.Equal(got, want) {
					t.Fatalf("after %d commands: %q, want %q", i, got, want)
				}
				if err := checkRetained(loaded); err != nil {
					t.Fatalf("after %d commands: %v", i, err)
				}
			}
			if first, next := listBounds(s); HasUsualSeed() && first <= retention.PageEntries {
				t.Errorf("no page was removed: the list is from %d to %d", first, next)
			}
		})
	}
}
