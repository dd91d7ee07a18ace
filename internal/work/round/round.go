// Package round carries the place of a task in a step from the leader to the running code. A step
// runs one task in each namespace of a group, in one or several rounds.
//
// Each task of a step can ask for the whole group. If each request contained it, a round over n
// namespaces would move n² names. So both ends of a connection remember the group: a worker's
// stream keeps GroupSlots groups, and the pipe to a process keeps the last one.
package round

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
)

// GroupSlots is the number of groups that a worker keeps for its stream. It is a part of the
// protocol, see api.StepPlace.
const GroupSlots = 64

// Place is the place of a task in a step. It is zero for all other tasks.
type Place struct {
	Round    int      // from 1
	Position int      // of the task's namespace in the group, or -1
	Group    []string // shared, so nobody changes it
}

// MustExist panics if the task is not part of a step. function names the function of package farm
// that has asked for the place, and that has no right answer then.
func (p Place) MustExist(function string) {
	if p.Round == 0 {
		panic("farm." + function + ": this task is not part of a step: run it in a group of namespaces or with --rounds")
	}
}

// SameGroup reports whether two groups are equal. It takes constant time if they share memory.
func SameGroup(a, b []string) bool {
	isShared := len(a) == len(b) && len(a) > 0 && &a[0] == &b[0]
	return isShared || slices.Equal(a, b)
}

// Append appends the encoding of the place.
func (p Place) Append(b []byte) []byte {
	b = wire.AppendInt(b, int64(p.Round))
	b = wire.AppendInt(b, int64(p.Position))
	return frame.AppendStrings(b, p.Group)
}

// Read is the opposite of Append.
func Read(r *wire.Reader) Place {
	return Place{Round: int(r.Int()), Position: int(r.Int()), Group: frame.ReadStrings(r)}
}

// Pipe is one end of the pipe between a worker and a process, which remembers the last group. The
// sender calls Shorten, and both ends call Pass. The zero value is ready for use.
type Pipe struct{ lastGroup []string }

// Shorten returns the place without its group if the other end has that group.
func (p *Pipe) Shorten(place Place) Place {
	if SameGroup(place.Group, p.lastGroup) {
		place.Group = nil
	}
	return place
}

// Pass records that a place has gone through the pipe, and returns it with its group.
func (p *Pipe) Pass(place Place) Place {
	if len(place.Group) > 0 {
		p.lastGroup = place.Group
	} else if place.Round > 0 { // the sender has left the group out
		place.Group = p.lastGroup
	}
	return place
}
