package host

import (
	"farm/internal/program/protocol"
	"farm/internal/work/round"
)

// Place returns the round of the running method, and its position in the group of its step. Outside
// a step it panics, with the name of the calling function of package farm.
func Place(function string) (p round.Place) {
	if r := TestRecording(); r != nil {
		p = r.Place
	} else {
		p = Current(function).Place
	}
	p.MustExist(function)
	return p
}

// VoteToStop adds a vote for ending the loop to the report of the running method.
func VoteToStop() error {
	Place("VoteToStop") // panics outside a step
	if r := TestRecording(); r != nil {
		r.VotesToStop.Store(true)
		return nil
	}
	_, err := Current("VoteToStop").call(protocol.FrameVote, nil)
	return err
}
