package scheduler_test

import (
	"testing"

	"farm/internal/dev/seeds"
	. "farm/scheduler"
)

// The files generated_*_test.go play histories in which all features of the scheduler meet. There
// are only a few names of tasks, jobs and namespaces, so the features get in each other's way. The
// package is external, so the checks know no more than a node does.
//
//	plan, dice                              the random choices of a history, and its shrinking
//	history, records, trace                     two replicas apply its commands
//	tasks, jobs, steps, services,           the actions of users and operators, by subject
//	access, operation
//	options                                 what a submission can ask for
//	workers, reports                        what workers and the code on them do
//	messages, placement, ending             the promises
//	levels, intended                        the comparison with the last released level
//	faults                                  faults of a release that the promises must reveal
//
// A new feature is a row in the actions of its subject, in taskOptions, in setbacks or in deeds.

// subjects has all actions. Each history concentrates on one subject.
var subjects = []*subject{&taskSubject, &jobSubject, &turnSubject, &stepSubject, &loopSubject, &serviceSubject,
	&accessSubject, &workerSubject, &operationSubject}

// maxSearched is the number of fixed seeds among which a test must find the cases that it needs.
const maxSearched = 1800

func TestGeneratedHistories(t *testing.T) {
	for seed := range seeds.Range(150, 1000) {
		p := newPlan(seed)
		if h := p.play(NewestLevel); len(h.faults) > 0 {
			t.Fatal(p.explain(NewestLevel, h.faults[0].kind))
		}
	}
}
