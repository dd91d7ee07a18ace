package live

import (
	"slices"

	"farm/internal/work/round"
)

// placeInStep returns the round, the group and the position of the running task in its step.
// Outside a step it panics with a message that names the given function of package farm.
func (s *hostPackages) placeInStep(function string) round.Place {
	t := s.ownTask()
	p := round.Place{Round: t.Round, Position: t.Position, Group: t.Group}
	p.MustExist(function)
	return p
}

// round is farm.Round.
func (s *hostPackages) round() int { return s.placeInStep("Round").Round }

// group is farm.Group.
func (s *hostPackages) group() (names []string, position int) {
	p := s.placeInStep("Group")
	return slices.Clone(p.Group), p.Position
}

// voteToStop is farm.VoteToStop.
func (s *hostPackages) voteToStop() {
	s.placeInStep("VoteToStop")
	s.submissions.Load().votesToStop.Store(true)
}
