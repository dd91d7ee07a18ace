package connect

import (
	"slices"
	"testing"

	"farm/internal/work/resources/offer"
)

func TestShareCPUs(t *testing.T) {
	gpus := map[string][]string{"gpu": {"0", "1", "2"}}
	for _, c := range []struct {
		stated offer.Offer
		want   []int
	}{
		{offer.Offer{}, []int{offer.Detect().CPUs}},
		{offer.Offer{CPUs: 16}, []int{14, 1, 1}},
		{offer.Offer{CPUs: 8}, []int{4, 1, 1, 1, 1}},
		{offer.Offer{CPUs: 2}, []int{1, 1, 1}},
		{offer.Offer{CPUs: 4, Units: gpus}, []int{3, 1, 1}},
		{offer.Offer{CPUs: 2, Units: gpus}, []int{2, 1, 1}},
	} {
		var got []int
		for node := range c.want {
			got = append(got, ShareCPUs(c.stated)(node, len(c.want)))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%v: %v, want %v", c.stated, got, c.want)
		}
	}
}

func TestWithSlots(t *testing.T) {
	for least, want := range map[int]int{-1: 2, 0: 2, 4: 2, 8: 6, 5000: maxLeastSlots - 2} {
		slots := withTotalSlots(least, ShareCPUs(offer.Offer{CPUs: 4}))
		if got := []int{slots(0, 3), slots(1, 3), slots(2, 3)}; !slices.Equal(got, []int{want, 1, 1}) {
			t.Errorf("at least %d: %v, want %d for the first node", least, got, want)
		}
	}
}

func TestWorkWithResourcesGetsAllSlotsOnTheFirstNode(t *testing.T) {
	cpus := offer.Detect().CPUs
	for least, want := range map[int]int{0: cpus, cpus + 3: max(cpus, min(cpus+3, maxLeastSlots))} {
		f := Connector{LeastSlots: least, AsksForResources: true}
		if got := f.nodeSlots()(0, 3); got != want {
			t.Errorf("-j %d: the first node has %d slots, want %d", least, got, want)
		}
	}
}
