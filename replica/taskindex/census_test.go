package taskindex

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
	"farm/scheduler/record"
)

const backlog = 2 * stepTasks

// withBacklog returns a state with so many waiting tasks that queries share a census.
func withBacklog(t testing.TB) *indexedState {
	f := withWorker(t)
	for i := range backlog {
		f.apply(submit(fmt.Sprint(i), record.TaskOptions{Needs: []string{"label:gpu=1"}}))
	}
	return f
}

func TestSearchSeesChangesSinceTheCensus(t *testing.T) {
	f := withBacklog(t)
	f.apply(&record.Submit{ID: "flaky", Kind: record.Run, Retries: 1, Options: new(inMail)})
	f.ask(overviewCall, nil)
	f.apply(&record.SetQueue{Name: "mail", Paused: new(true)}, f.report("flaky", "error: refused"))
	for _, q := range []*api.SearchTasks{{Text: "refused"}, {Waiting: "its queue, which is paused"}} {
		if ids, _ := f.searchAll(q, nil); !slices.Equal(ids, []string{"flaky"}) {
			t.Errorf("%v finds %v", q, ids)
		}
	}
	f.apply(submit("new", inMail))
	if _, n := f.searchAll(&api.SearchTasks{Count: true, Until: f.now + 1}, nil); n != backlog+2 {
		t.Errorf("%d tasks up to now, want %d", n, backlog+2)
	}
}

func TestQueryDoesNotWaitForARecount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := withBacklog(t)
		queued := func() uint64 { return f.ask(overviewCall, nil).GetOverview().Tasks["queued"] }
		queued()
		f.apply(&record.Cancel{ID: "0"})
		f.pass(time.Duration(backlog * censusAgePerTask))
		if queued() != backlog {
			t.Error("the query has counted")
		}
		go f.index.Run(t.Context())
		synctest.Wait()
		if queued() != backlog-1 {
			t.Error("Run has not counted")
		}
	})
}

func TestSearchForProblemsCountsNoTimers(t *testing.T) {
	f := withBacklog(t)
	timer := submit("timer", record.TaskOptions{Needs: []string{"label:gpu=1"}})
	timer.Delay = int64(time.Hour)
	f.apply(timer)
	expect := func(when string, want uint64) {
		t.Helper()
		o, err := f.index.OverviewOfProblems(t.Context(), nil, f.now)
		if got := o.GetTasks()["queued"]; err != nil || got != want {
			t.Errorf("%s, the search has counted %d tasks, want %d: %v", when, got, want, err)
		}
	}
	expect("before the start time", backlog)
	if got := f.ask(overviewCall, nil).GetOverview().Tasks["queued"]; got != backlog+1 {
		t.Errorf("the next overview has %d tasks, want %d", got, backlog+1)
	}
	f.pass(time.Hour)
	f.apply(&record.Tick{})
	expect("at the start time", backlog+1)
}
