package connect

import "farm/internal/work/resources/offer"

// ShareCPUs returns the slots with which the nodes of a local farm together run one attempt for
// each CPU. Each node needs a slot. The first one gets all others, because only it runs the tasks
// that ask for resources. It also gets enough to use its counted resources, as far as there are
// CPUs for them.
func ShareCPUs(stated offer.Offer) func(node, nodes int) int {
	o, _ := offer.Detect().Complete(stated, 0, offer.NodeReserve)
	least := 1
	for _, units := range o.Units {
		least = max(least, min(len(units), o.CPUs))
	}
	return func(node, nodes int) int {
		if node > 0 {
			return 1
		}
		return max(o.CPUs-(nodes-1), least)
	}
}

// maxLeastSlots is the greatest number of slots to which Connector.LeastSlots enlarges a local
// farm.
const maxLeastSlots = 256

// withSlots returns a result of ShareCPUs in which the first node has enough slots for a total of
// least.
func withSlots(least int, share func(node, nodes int) int) func(node, nodes int) int {
	return func(node, nodes int) int {
		if node > 0 {
			return share(node, nodes)
		}
		return max(share(node, nodes), min(least, maxLeastSlots)-(nodes-1))
	}
}

// nodeSlots returns the slots of the nodes of a farm that this command starts.
func (f *Connector) nodeSlots() func(node, nodes int) int {
	share := withSlots(f.LeastSlots, ShareCPUs(offer.Offer{}))
	if f.AsksForResources {
		return allOnFirst(share, max(offer.Detect().CPUs, min(f.LeastSlots, maxLeastSlots)))
	}
	return share
}

// allOnFirst returns a result of ShareCPUs in which the first node alone has at least the given
// slots.
func allOnFirst(share func(node, nodes int) int, slots int) func(node, nodes int) int {
	return func(node, nodes int) int {
		if node > 0 {
			return share(node, nodes)
		}
		return max(share(node, nodes), slots)
	}
}
