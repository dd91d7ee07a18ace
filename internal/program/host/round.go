package host

import (
	"farm/internal/program/protocol"
	"farm/internal/work/round"
)

// Place returns the place of the running method in its step, for the named function of package
// farm. It panics outside a step.
func Place(function string) (p round.Place) {
	if r := TestRecording(); r != nil {
		p = r.Place
	} else {
		p = Current(function).Place
	}
	p.MustExist(function)
	return p
}

// VoteToStop adds a vote to the report of the running method.
func VoteToStop() error {
	Place("VoteToStop")
	if r := TestRecording(); r != nil {
		r.VotesToStop.Store(true)
		return nil
	}
	_, err := Current("VoteToStop").call(protocol.FrameVote, nil)
	return err
}
