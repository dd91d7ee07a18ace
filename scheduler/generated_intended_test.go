package scheduler_test

import (
	"slices"
	"strings"

	. "farm/scheduler/record"
)

// openLevel has all in which the open level differs from the level of the last release. A release
// empties it.
var openLevel = levelChange{intended: []intendedDifference{{
	reason:     "a loop that starts or continues begins no round while a change of its group may be half done",
	transcript: "wholechanges",
	needs:      "run rounds, model loop, step in a loop, killed client, small portions, busy entry",
	occurs:     mayOvertakeChange,
}}}

// mayOvertakeChange reports whether the part of a step waits outside the queues of a loop's group,
// while that loop starts or continues, or while a later entry has yet to release tasks.
func mayOvertakeChange(h *history, e *event) bool {
	opened := ""
	if c, opens := e.command.(*OpenStep); opens {
		opened = c.ID
	}
	return slices.ContainsFunc(h.s.Loops(nil), func(x *StepInfo) bool {
		isWaitingPart := func(t *Task) bool {
			return t.Awaiting && t.IsPart() && !t.Link().InLoop && slices.Contains(x.Group, t.Namespace)
		}
		return x.State == Running && (x.ID == opened || h.isPortionDue()) && slices.ContainsFunc(h.live(), isWaitingPart)
	})
}

// levelChange describes a level by comparison with the one before it.
type levelChange struct {
	newFeatures []string // the actions and features that the older level lacks
	intended    []intendedDifference

	// avoided has the features that occur only in the histories of an intended difference, because
	// they would excuse too many of the mixed histories.
	avoided []string

	planted func(Command) // imitates a rule by changing the commands of the newer farm, or is nil
}

// intendedDifference is a change that the open level makes on purpose. It says only when the levels
// may differ. Its transcript says how.
type intendedDifference struct {
	reason     string
	transcript string // shows the new rule, and the nearest use that the rule must not change
	needs      string // all actions and features of its own histories, separated by ", "

	// occurs reports whether the new rule applies to an event. It sees only the older farm, after
	// the event. From then on, the farms may differ.
	occurs func(older *history, e *event) bool
}

func (d *intendedDifference) subject() *subject {
	return &subject{name: d.needs, frequent: strings.Split(d.needs, ", "), isPure: true}
}
