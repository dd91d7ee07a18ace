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

// addHearings adds the groups of failed tasks by their hearing. The unconfirmed tasks form two
// groups: calls is the number of those whose returned errors are ordinary results
// (source.Source.Answers), and awaited is the number of the others. All further failed tasks are
// unheard.
func (o *overviewBuilder) addHearings(calls, awaited uint64) {
	describe := func(tasks uint64, hearing source.Hearing, hasSource func(source.Source) bool) *api.FailureGroup {
		g := &api.FailureGroup{Count: tasks}
		if tasks > 0 {
			f := &filter{token: o.token, state: record.Failed, onlyUnhandled: true, hearing: hearing, matchesSource: hasSource}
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
		unheard := o.out.Tasks[record.Failed.String()] - calls - awaited
		o.out.Unheard = describe(unheard, source.Unheard, nil)
	}
}
