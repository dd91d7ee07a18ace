package taskindex

import (
	"farm/internal/api"
	"farm/scheduler/record"
)

// caveat is what an operator must know about a finished task, beyond its state.
type caveat uint8

const (
	noCaveat   caveat = iota
	owed              // the task is the reply to a request, and was cancelled while the requester still waits
	numCaveats        // number of values
)

func (d *contents) caveatOf(t *record.Task) caveat {
	if d.state.IsOwedReply(t) {
		return owed
	}
	return noCaveat
}

// addCaveats adds a group to the overview for each caveat that some tasks have. The argument has
// the number of tasks by caveat.
func (o *overviewBuilder) addCaveats(tasks [numCaveats]uint64) {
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
