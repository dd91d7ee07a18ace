package attempts

import (
	"farm/internal/api"
	"farm/internal/work/round"
)

// groupSlots caches the groups of steps, which are lists of namespaces. The leader sends a group
// once with an index into this array (GroupSlot), and from then on only that index. On a new
// stream, the leader sends each group again before it refers to it.
type groupSlots [round.GroupSlots][]string

// saveOrFill saves the group of an assignment in its slot, or fills in the group that the leader
// has left out.
func (g *groupSlots) saveOrFill(step *api.StepPlace) {
	if step == nil || step.GroupSlot >= round.GroupSlots {
		return
	}
	if len(step.Group) > 0 {
		g[step.GroupSlot] = step.Group
	} else {
		step.Group = g[step.GroupSlot]
	}
}

// Place returns the round of the attempt, and its position in the group of its step.
func (a *Attempt) Place() round.Place {
	step := a.Assign.Step
	if len(step.GetGroup()) == 0 {
		return round.Place{}
	}
	return round.Place{Round: int(step.Round), Position: int(step.Position), Group: step.Group}
}
