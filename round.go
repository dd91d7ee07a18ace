package farm

import (
	"slices"

	"farm/internal/program/host"
)

// Round returns the number of the round to which the running task belongs, beginning with 1. A
// message belongs to the round of its sender, and a step without --rounds has one round. Round
// panics outside a step.
func Round() int { return host.Place("Round").Round }

// Group returns the namespaces of the running step in their order, and the position of this
// namespace among them. The position is -1 in the receiver of a message outside the group. Group
// panics outside a step.
func Group() (names []string, position int) {
	p := host.Place("Group")
	return slices.Clone(p.Group), p.Position
}

// VoteToStop votes for ending the loop after this round. The loop ends if all its namespaces vote
// in the same round, each in the step's own task or in the receiver of a message. A vote counts
// only if its task succeeds. VoteToStop returns, and the task continues. It panics outside a step.
func VoteToStop() { check("VoteToStop", host.VoteToStop()) }
