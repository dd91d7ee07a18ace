package scheduler_test

import (
	"maps"
	"slices"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	. "farm/scheduler/record"
)

// The files generated_*_test.go play histories in which all features of the scheduler meet. There
// are only a few names of tasks, jobs and namespaces, so the features get in each other's way. The
// package is external, so the checks know no more than a node does.
//
//	plan, dice                 the random choices of a history, and its shrinking
//	history, records, trace    two replicas apply its commands
//	tasks, jobs, steps,        the actions of users and operators, by subject
//	services, access, operation
//	intervals                  loops that store now and then, with their promises
//	fastpath                   the leader that runs their rounds, and a loop whose result is known
//	steering                   changes, cuts and readers of a loop that runs
//	marks                      what a loop tells a script that starts again
//	cautions                   the facts that follow the failure of a task
//	ends                       workers that leave or join during such loops
//	queries, damage            two larger actions: all questions, and commands with a wrong byte
//	options                    what a submission can ask for
//	workers, reports           what workers and the code on them do
//	ledger, messages,          the promises that hold at all times
//	placement, reservations
//	turns                      the promise that nobody starves
//	ending                     the promise that all work finishes, or is a problem
//	levels, view, intended     the comparison of the open level with that of the last release
//
// The checks are promises that the manual makes. None of them predicts a choice of the scheduler,
// such as whose turn it is, because it would become a second scheduler with faults of its own.
// The transcripts in testdata show these choices. So a seed that fails has found a bug.
//
// A new feature is a row in the actions of its subject, in taskOptions, in failedAttempts or in
// deeds.

// subjects has all actions. Each history concentrates on one subject.
var subjects = []*subject{&taskSubject, &transactionSubject, &jobSubject, &turnSubject, &stepSubject, &loopSubject, &storeIntervalSubject,
	&steeringSubject, &serviceSubject, &accessSubject, &workerSubject, &operationSubject}

// maxSearched is the number of fixed seeds among which a test must find the cases that it needs.
const maxSearched = 1000

func TestGeneratedHistories(t *testing.T) {
	for seed := range seeds.Range(150, 700) {
		p := newPlan(seed)
		if h := p.play(); len(h.faults) > 0 {
			t.Fatal(p.explain(h.faults[0].kind))
		}
	}
}

// An action or a feature that the farm always refuses would test nothing.
func TestGeneratedFeaturesTakeEffect(t *testing.T) {
	tier.Gate(t)
	tookEffect := map[string]bool{}
	for _, s := range subjects {
		for _, a := range s.actions {
			tookEffect[a.name] = false
		}
	}
	for seed := range uint64(maxSearched) {
		h := newHistory(newPlan(seed), NewestLevel)
		h.isAlone = tookEffect["restart a replica"] // no other action needs the second one
		for name, took := range h.play().tookEffect {
			tookEffect[name] = tookEffect[name] || took
		}
		if !slices.Contains(slices.Collect(maps.Values(tookEffect)), false) {
			t.Logf("%d histories have used %d actions and features", seed+1, len(tookEffect))
			return
		}
	}
	maps.DeleteFunc(tookEffect, func(_ string, took bool) bool { return took })
	t.Errorf("these never took effect: %q", slices.Sorted(maps.Keys(tookEffect)))
}
