package attempts

import (
	"farm/internal/api"
	"farm/internal/work/round"
)

// groupSlots has the groups of steps. A new stream fills each slot before it refers to it.
type groupSlots [round.GroupSlots][]string

// complete keeps the group of a place, or adds the group that the leader has left out.
func (g *groupSlots) complete(p *api.StepPlace) {
	switch {
	case p == nil || p.GroupSlot >= round.GroupSlots:
	case len(p.Group) > 0:
		g[p.GroupSlot] = p.Group
	default:
		p.Group = g[p.GroupSlot]
	}
}

// Place returns the place of the attempt in its step.
func (a *Attempt) Place() round.Place {
	p := a.Assign.Step
	if len(p.GetGroup()) == 0 {
		return round.Place{}
	}
	return round.Place{Round: int(p.Round), Position: int(p.Position), Group: p.Group}
}
