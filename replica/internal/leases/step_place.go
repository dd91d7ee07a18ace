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
func (s *Session) stepPlace(roundNumber uint64, position int, group []string) *api.StepPlace {
	place := &api.StepPlace{Round: roundNumber, Position: int32(position)}
	sent := &s.groups
	slot := slices.IndexFunc(sent.slots[:], func(known []string) bool { return round.SameGroup(known, group) })
	if slot < 0 { // the worker lacks the group, which replaces its oldest one
		place.Group = group
		slot = sent.next
		sent.next = (slot + 1) % round.GroupSlots
	}
	sent.slots[slot] = group
	place.GroupSlot = uint32(slot)
	return place
}
