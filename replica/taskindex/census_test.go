package taskindex

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"farm/api"
	"farm/scheduler"
)

const backlog = 2 * stepTasks

// withBacklog returns a state with so many waiting tasks that queries share a census.
func withBacklog(t testing.TB) *indexedState {
	f := withWorker(t)
	for i := range backlog {
		f.apply(submit(fmt.Sprint(i), scheduler.TaskOptions{Needs: []string{"label:gpu=1"}}))
	}
	return f
}

func TestSearchSeesChangesSinceTheCensus(t *testing.T) {
	f := withBacklog(t)
	f.apply(&scheduler.Submit{ID: "flaky", Kind: scheduler.Run, Retries: 1, Options: new(inMail)})
	f.ask(overviewCall, nil)
	f.apply(&scheduler.SetQueue{Name: "mail", Paused: new(true)}, f.report("flaky", "error: refused"))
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
		f.apply(&scheduler.Cancel{ID: "0"})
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
