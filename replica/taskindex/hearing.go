package taskindex

import (
	"farm/api"
	"farm/scheduler"
)

// hearing divides the failed tasks that are problems into two parts. It is 0 for all other tasks.
type hearing uint8

const (
	unheard     hearing = iota + 1 // no caller of a deployed method knows of the failure, so a retry surprises nobody
	unconfirmed                    // such a caller may know of it
)

// hearings has the names under which a search takes the parts as its state.
var hearings = map[string]hearing{"unheard": unheard, "unconfirmed": unconfirmed}

func hearingOf(t *scheduler.TaskRecord) hearing {
	if t.State != scheduler.Failed || t.Answered() {
		return 0
	}
	if heard, _ := t.Heard(); heard {
		return unconfirmed
	}
	return unheard
}

// addHearings describes both parts if there are unconfirmed tasks.
func (o *overviewer) addHearings(unconfirmedTasks uint64) {
	if unconfirmedTasks == 0 {
		return
	}
	describe := func(part hearing, tasks uint64) *api.FailureGroup {
		g := &api.FailureGroup{Count: tasks}
		if tasks > 0 {
			o.findNewest(g, o.selectClasses(&filter{token: o.token, state: scheduler.Failed, hearing: part}))
		}
		return g
	}
	o.out.Unconfirmed = describe(unconfirmed, unconfirmedTasks)
	o.out.Unheard = describe(unheard, o.out.Tasks[scheduler.Failed.String()]-unconfirmedTasks)
}
