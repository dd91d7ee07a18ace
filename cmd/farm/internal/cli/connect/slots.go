package connect

import "farm/internal/work/resources/offer"

// ShareCPUs returns a function that gives the number of slots of each node of a local farm, so that
// the nodes together run one attempt for each CPU. Nodes count from 0.
//
// Each node needs at least one slot. The first node gets all remaining slots, because only that
// node runs the tasks that ask for resources. With 8 CPUs, three nodes get 6, 1 and 1 slots. If the
// machine offers counted resources, such as GPUs, the first node gets at least one slot for each
// unit, as far as there are CPUs. stated has the values of the user's flags.
func ShareCPUs(stated offer.Offer) func(node, nodes int) int {
	// Fill in what the user has left out. The second result, a number of slots, is not needed.
	machine, _ := offer.Detect().Complete(stated, 0 /* slots */, offer.NodeReserve)
	slotsForUnits := 1
	for _, units := range machine.Units {
		slotsForUnits = max(slotsForUnits, min(len(units), machine.CPUs))
	}
	return func(node, nodes int) int {
		if node > 0 {
			return 1
		}
		return max(machine.CPUs-(nodes-1), slotsForUnits)
	}
}

// maxLeastSlots is the greatest number of slots to which Connector.LeastSlots enlarges a local
// farm.
const maxLeastSlots = 256

// nodeSlots returns the slots of the nodes of a farm that this command starts.
func (c *Connector) nodeSlots() func(node, nodes int) int {
	share := withTotalSlots(c.LeastSlots, ShareCPUs(offer.Offer{}))
	if c.AsksForResources { // such work runs only on the first node, which then needs all slots
		return withFirstNodeSlots(share, max(offer.Detect().CPUs, min(c.LeastSlots, maxLeastSlots)))
	}
	return share
}

// withTotalSlots wraps the function share. It adds slots to the first node until the whole farm has
// the given total, or maxLeastSlots. Each other node has one slot.
func withTotalSlots(total int, share func(node, nodes int) int) func(node, nodes int) int {
	return func(node, nodes int) int {
		if node > 0 {
			return share(node, nodes)
		}
		return max(share(node, nodes), min(total, maxLeastSlots)-(nodes-1))
	}
}

// withFirstNodeSlots wraps the function share, and raises the slots of the first node to the given
// number. The other nodes keep their slots.
func withFirstNodeSlots(share func(node, nodes int) int, slots int) func(node, nodes int) int {
	return func(node, nodes int) int {
		if node > 0 {
			return share(node, nodes)
		}
		return max(share(node, nodes), slots)
	}
}
