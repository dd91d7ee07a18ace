package leases

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"farm/internal/work/round"
)

func TestGroupTravelsOnce(t *testing.T) {
	for _, groups := range []int{1, round.GroupSlots, 2 * round.GroupSlots} {
		var x Session
		r := rand.New(rand.NewPCG(1, 2))
		worker, sent := map[uint32][]string{}, 0
		for range 2000 {
			group := []string{"a", fmt.Sprint(r.IntN(groups))}
			p := x.stepPlace(1, 0, group)
			if p.Group != nil {
				worker[p.GroupSlot] = p.Group
				sent++
			}
			if got := worker[p.GroupSlot]; !slices.Equal(got, group) || p.GroupSlot >= round.GroupSlots {
				t.Fatalf("slot %d has %v, want %v", p.GroupSlot, got, group)
			}
		}
		if groups <= round.GroupSlots && sent != groups {
			t.Errorf("%d groups have travelled %d times", groups, sent)
		}
	}
}
