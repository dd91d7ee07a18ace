package live

import (
	"slices"

	"farm/internal/work/round"
)

// place returns the round, the group and the position of the running task in its step. Outside a
// step it panics with a message that names the given function of package farm.
func (s *hostPackages) place(function string) round.Place {
	t := s.ownTask()
	p := round.Place{Round: t.Round, Position: t.Position, Group: t.Group}
	p.MustExist(function)
	return p
}

// round is farm.Round.
func (s *hostPackages) round() int { return s.place("Round").Round }

// group is farm.Group.
func (s *hostPackages) group() (names []string, position int) {
	p := s.place("Group")
	return slices.Clone(p.Group), p.Position
}

// voteToStop is farm.VoteToStop.
func (s *hostPackages) voteToStop() {
	s.place("VoteToStop")
	s.submissions.Load().votesToStop.Store(true)
}
