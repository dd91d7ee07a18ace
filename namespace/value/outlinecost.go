package value

import "runtime/metrics"

// This file decides which units get an outline. An outline only saves time, so it must not take memory that the cell needs.

// The weight of an outline counts its objects: a pointer's target or a slice's array counts 1, and a map counts mapWeight.
const (
	maxWeight   = 3 << 19 // greatest total weight of the outlines of a tracker
	mapWeight   = 4
	weightBytes = 130 // bytes that an outline needs for an object of weight 1
	pinBytes    = 10  // bytes for each element of piece.pins, with spare capacity

	spareShare    = 3       // new outlines can take a third of the free memory
	minSpareBytes = 4 << 20 // they can always take 4 MiB, which suffices for large lists of numbers
)

// outlineCost is a weight and an amount of memory: the cost of one outline, or the budget for new outlines.
type outlineCost struct {
	weight int
	bytes  int64
}

// budget returns the weight and the memory that new outlines can take. It follows the memory limit of the Go runtime.
func (t *Tracker) budget() outlineCost {
	samples := []metrics.Sample{{Name: "/gc/gomemlimit:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	free := int64(samples[0].Value.Uint64()) - int64(samples[1].Value.Uint64())
	return outlineCost{maxWeight - t.weight, max(free/spareShare, minSpareBytes)}
}

// take subtracts a cost from a budget. It reports false, and subtracts nothing, if the budget is too small.
func (c *outlineCost) take(cost outlineCost) bool {
	if cost.weight > c.weight || cost.bytes > c.bytes {
		return false
	}
	c.weight -= cost.weight
	c.bytes -= cost.bytes
	return true
}

// outlineCosts estimates the cost of an outline for each group of roots. The result of groupOf is the index.
func (g *graph) outlineCosts() []outlineCost {
	costs := make([]outlineCost, len(g.roots))
	add := func(r *region, weight, pins int) {
		c := &costs[g.groupOf(r.owner)]
		c.weight += weight
		c.bytes += int64(weight)*weightBytes + int64(pins)*pinBytes
	}
	for _, r := range g.memory {
		add(r, 1, r.count*countPins(r.plan))
	}
	for key, r := range g.byKey {
		if key.form == formMap {
			add(r, mapWeight, 0)
		}
	}
	return costs
}

// countPins estimates how many immutable values an outline keeps alive for one value of a type.
func countPins(pl *plan) (n int) {
	switch pl.kind {
	case kString, kInterface, kOpaque:
		return 1
	case kArray:
		return pl.len * countPins(pl.elem)
	case kStruct:
		for i := range pl.fields {
			n += countPins(pl.fields[i].plan)
		}
	}
	return n
}
