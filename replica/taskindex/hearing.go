package taskindex

import (
	"farm/internal/api"
	"farm/internal/work/source"
	"farm/scheduler/record"
)

// The hearing of a failed task says who knows of the failure. The task is unheard if nobody has
// waited for it, and unconfirmed if a client may know of the failure and may have repeated the
// work. The overview counts these groups separately.

// hearings has the hearings that a search accepts in place of a state.
var hearings = map[string]source.Hearing{"unheard": source.Unheard, "unconfirmed": source.Unconfirmed}

// Heard moves a finished task to the class of its new hearing, handling or caveat. The scheduler
// calls it.
func (d *contents) Heard(t *record.Task) {
	d.Removed(t.ID, t.Finished)
	d.insert(t)
}

// addHearings describes the failed tasks by their hearing. calls and awaited are the numbers of
// unconfirmed calls and of other unconfirmed tasks.
func (o *overviewer) addHearings(calls, awaited uint64) {
	describe := func(tasks uint64, part source.Hearing, hasSource func(source.Source) bool) *api.FailureGroup {
		g := &api.FailureGroup{Count: tasks}
		if tasks > 0 {
			f := &filter{token: o.token, state: record.Failed, onlyUnhandled: true, hearing: part, hasSource: hasSource}
			o.findNewest(g, o.selectClasses(f))
		}
		return g
	}
	if calls > 0 {
		o.out.Unconfirmed = describe(calls, source.Unconfirmed, source.Source.Answers)
	}
	if awaited > 0 {
		o.out.Awaited = describe(awaited, source.Unconfirmed, source.Source.NeedsHearing)
	}
	if calls+awaited > 0 {
		o.out.Unheard = describe(o.out.Tasks[record.Failed.String()]-calls-awaited, source.Unheard, nil)
	}
}
