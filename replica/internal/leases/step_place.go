package leases

import (
	"slices"

	"farm/internal/api"
	"farm/internal/work/round"
)

// sentGroups mirrors the groups that a worker keeps for its stream.
type sentGroups struct {
	slots [round.GroupSlots][]string
	next  int // the slot with the oldest group
}

// stepPlace returns the place of a task for its assignment, which the caller must send. The place
// contains the group only if the worker lacks it.
func (x *Session) stepPlace(number uint64, position int, group []string) *api.StepPlace {
	p := &api.StepPlace{Round: number, Position: int32(position)}
	sent := &x.groups
	slot := slices.IndexFunc(sent.slots[:], func(known []string) bool { return round.SameGroup(known, group) })
	if slot < 0 {
		slot, p.Group = sent.next, group
		sent.next = (slot + 1) % round.GroupSlots
	}
	sent.slots[slot], p.GroupSlot = group, uint32(slot)
	return p
}
