package view

import (
	"slices"
	"testing"
	"time"

	"farm/tasks"
)

func TestSummaryNamesTheStoredRound(t *testing.T) {
	const shown = " of 99; the namespaces show round 10"
	for want, l := range map[string]tasks.Loop{
		"runs round 17" + shown:                             {State: tasks.Running, RunningRound: 17},
		"stores round 11" + shown:                           {State: tasks.Running, RunningRound: 11, Storing: true},
		"will stop after storing at least round 17" + shown: {State: tasks.Running, RunningRound: 17, Stopping: true},
		"has failed in round 17" + shown:                    {State: tasks.Failed, FailedRound: 17},
		"runs round 11 of 99":                               {State: tasks.Running, RunningRound: 11},
		"has stopped after round 10 of 99":                  {State: tasks.Cancelled, RunningRound: 10},
	} {
		l.ID, l.Rounds, l.Done, l.StoreEvery = "heat", 99, 10, time.Minute
		if got := LoopSummary(&l); got != "loop heat "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEachNewsOfALoopComesOnce(t *testing.T) {
	l := &tasks.Loop{ID: "heat", State: tasks.Running, StoreEvery: time.Minute, Done: 10, RunningRound: 17}
	var news LoopNews
	expect := func(want ...string) {
		t.Helper()
		if got := slices.Concat(news.Next(l), news.Next(l)); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	l.Losses, l.LastLoss = 2, "it happened yesterday"
	expect()
	l.Losses, l.LastLoss = 3, "worker n2 was lost"
	expect("loop heat repeats the rounds since its last store: worker n2 was lost")
	l.StoresBecause = "a task has kept files"
	expect("loop heat stores more often than every 1m0s, because a task has kept files")
	l.StoresBecause = ""
	expect()
	l.StoresBecause = "a task has kept files"
	expect()
	l.StoresBecause = "its loops have 99 MiB of variables"
	expect("loop heat stores more often than every 1m0s, because its loops have 99 MiB of variables")
	l.StoresBecause = "its loops have 100 MiB of variables"
	expect()
	l.Stopping = true
	expect("loop heat stores at least round 17 before it stops")
}
