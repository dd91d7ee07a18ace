package taskindex

import (
	"farm/internal/api"
	"farm/scheduler/record"
)

// caveat is what an operator must know about a finished task, beyond its state.
type caveat uint8

const (
	noCaveat caveat = iota
	owed            // a cancelled reply for which its object still waits
	caveats         // number of values
)

func (d *contents) caveatOf(t *record.Task) caveat {
	if d.state.Owes(t) {
		return owed
	}
	return noCaveat
}

// addCaveats describes the tasks with each caveat, given their numbers.
func (o *overviewer) addCaveats(tasks [caveats]uint64) {
	describe := func(c caveat) *api.FailureGroup {
		if tasks[c] == 0 {
			return nil
		}
		g := &api.FailureGroup{Count: tasks[c]}
		// The newest task becomes the example of the group.
		o.findNewest(g, o.selectClasses(&filter{token: o.token, caveat: c}))
		return g
	}
	o.out.Owed = describe(owed)
}
