package attempts

import (
	"farm/internal/api"
	"farm/internal/work/round"
)

// groupSlots caches the groups of steps, which are lists of namespaces. The leader sends a group
// once with the number of a slot, and from then on only that number. A new stream fills each slot
// before it refers to it.
type groupSlots [round.GroupSlots][]string

// complete saves the group of an assignment in its slot, or fills in the group that the leader has
// left out.
func (g *groupSlots) complete(p *api.StepPlace) {
	switch {
	case p == nil || p.GroupSlot >= round.GroupSlots: // no step, or no valid slot
	case len(p.Group) > 0:
		g[p.GroupSlot] = p.Group
	default:
		p.Group = g[p.GroupSlot]
	}
}

// Place returns the round of the attempt, and its position in the group of its step.
func (a *Attempt) Place() round.Place {
	p := a.Assign.Step
	if len(p.GetGroup()) == 0 {
		return round.Place{}
	}
	return round.Place{Round: int(p.Round), Position: int(p.Position), Group: p.Group}
}
