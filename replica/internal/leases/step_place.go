package leases

import (
	"slices"

	"farm/internal/api"
	"farm/internal/work/round"
)

// sentGroups mirrors a worker's cache of groups, the lists of the namespaces in a step. With it,
// the leader need not send a long list with each task.
type sentGroups struct {
	slots [round.GroupSlots][]string
	next  int // the slot with the oldest group
}

// stepPlace returns the round of a task and its position in the group. The caller must send the
// result, because the mirror is updated. The result contains the group only if the worker lacks it.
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
