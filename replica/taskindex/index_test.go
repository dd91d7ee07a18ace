package taskindex

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"farm/internal/api"
	"farm/scheduler/record"
)

var inMail = record.TaskOptions{Queue: "mail"}

func withWorker(t testing.TB) *indexedState {
	f := newIndexedState(t, record.NewestLevel)
	f.apply(workerUp("w", 1))
	return f
}

func FuzzGeneralize(f *testing.F) {
	for cause, want := range map[string]string{
		"timeout: timed out after 1.5s":              "timeout: timed out after #",
		"error: dial tcp 10.0.0.17:25: refused":      "error: dial tcp #:#: refused",
		`error: no user "a \" b" in t-01ab`:          "error: no user # in #",
		"panic: index [5] out of range\ngoroutine 7": "panic: index [#] out of range",
		`error: got "a text that was cut`:            "error: got #",
		"error: " + strings.Repeat("ä", 100):         "error: " + strings.Repeat("ä", 56),
	} {
		f.Add(cause)
		if generalize(cause) != want {
			f.Errorf("%q becomes %q, want %q", cause, generalize(cause), want)
		}
	}
	f.Fuzz(func(t *testing.T, cause string) {
		if g := generalize(cause); generalize(g) != g || len(g) > maxGeneralBytes || !utf8.ValidString(g) {
			t.Errorf("%q becomes %q, and then %q", cause, g, generalize(g))
		}
	})
}

func TestInvalidSearches(t *testing.T) {
	f := withWorker(t)
	for q, want := range map[*api.SearchTasks]string{
		{List: &api.ListTasks{State: "done"}}:         "unknown state",
		{List: &api.ListTasks{From: "f1"}}:            "invalid cursor",
		{List: &api.ListTasks{From: "u-1"}}:           "invalid cursor",
		{List: &api.ListTasks{Limit: 1001}}:           "at most 1000",
		{Text: strings.Repeat("x", MaxFilterBytes+1)}: "the limit is",
	} {
		if r := f.index.Answer(t.Context(), searchCall(q), nil, 0); !strings.Contains(r.GetError().GetMessage(), want) {
			t.Errorf("%v, want %q", r, want)
		}
	}
}

func TestReplacedState(t *testing.T) {
	f := withWorker(t)
	for _, id := range []string{"a", "b", "c"} {
		f.run(id, "", inMail)
	}
	q := &api.SearchTasks{List: &api.ListTasks{Limit: 1}}
	q.List.From = f.ask(searchCall(q), nil).GetTasks().Next
	f.beforeStep = f.reload
	if r := f.index.Answer(t.Context(), searchCall(q), nil, 0); r.GetError().GetCode() != api.Code_UNAVAILABLE {
		t.Errorf("a search over two states: %v", r)
	}
	f.beforeStep = nil
	if !f.ask(searchCall(q), nil).GetTasks().Indexing || !f.ask(overviewCall, nil).GetOverview().Indexing {
		t.Error("an answer does not admit that the index is incomplete")
	}
	f.index.Build(t.Context())
	if ids, _ := f.searchAll(q, nil); !slices.Equal(ids, []string{"b", "a"}) {
		t.Errorf("the cursor of the old index leads to %v", ids)
	}
}

// A cause with numbers or quoted text selects only the tasks that have them.
func TestDetailsOfCauses(t *testing.T) {
	f := withWorker(t)
	long := "error: " + strings.Repeat("x", maxGeneralBytes)
	for id, cause := range map[string]string{"a": `error: "x": HTTP 404 after 1.5s`, "b": `error: "x": HTTP 500 after 1.5s`,
		"c": "error: \"y\": HTTP 404 after 2s\nmore", "d": long + " one", "e": long + " two"} {
		f.run(id, cause, inMail)
	}
	for cause, want := range map[string]string{
		"error":                           "abcde",
		"error: #: HTTP # after #":        "abc",
		"error: #: HTTP 404 after #":      "ac",
		"error: #: HTTP 40 after #":       "",
		"error: #: HTTP # after 1.6s":     "",
		`error: "x": HTTP # after #`:      "ab",
		`error: "x": HTTP 404 after 1.5s`: "a",
		long[:maxGeneralBytes]:            "de",
		long + " one":                     "d",
	} {
		ids, _ := f.searchAll(&api.SearchTasks{Cause: cause}, nil)
		_, count := f.searchAll(&api.SearchTasks{Cause: cause, Count: true}, nil)
		slices.Sort(ids)
		if strings.Join(ids, "") != want || count != len(want) {
			t.Errorf("%s finds %v and counts %d, want %q", cause, ids, count, want)
		}
	}
}

// Each task has its own cause, and there are more than the index groups or one search examines.
func TestManyCauses(t *testing.T) {
	f := withWorker(t)
	word := func(i int) string {
		return strings.Map(func(r rune) rune { return r - '0' + 'a' }, fmt.Sprintf("%05d", i))
	}
	f.run("long", "error: "+strings.Repeat("x", record.MaxCauseBytes)+" Needle", inMail)
	for i := range maxCauses + 1 {
		f.pass(time.Millisecond)
		f.run(word(i), "error: "+word(i), inMail)
	}
	if o := f.ask(overviewCall, nil).GetOverview(); len(o.Failures) != MaxGroups || o.Tasks["failed"] != maxCauses+2 || len(f.index.data.classes.byKey) != maxCauses+1 {
		t.Errorf("%d groups of %v", len(o.Failures), o.Tasks)
	}
	for want, q := range map[string]*api.SearchTasks{"long": {Text: "needle"}, word(maxCauses): {Cause: "error: " + word(maxCauses)}} {
		if ids, _ := f.searchAll(q, nil); !slices.Equal(ids, []string{want}) {
			t.Errorf("%v finds %v", q, ids)
		}
	}
	for i := range maxCauses {
		if i%1000 != 0 {
			f.apply(&record.RemoveTask{ID: word(i)})
		}
	}
	if d := f.index.data; len(d.table.blocks) != 1 || len(d.classes.byKey) != 22 {
		t.Errorf("22 tasks keep %d blocks and %d classes", len(d.table.blocks), len(d.classes.byKey))
	}
}

func TestSharedCensus(t *testing.T) {
	f := newIndexedState(t, record.NewestLevel)
	const n = 3 * stepTasks
	for i := range n {
		f.apply(submit(fmt.Sprint(i), record.TaskOptions{}))
	}
	f.apply(submit("old", inMail), submit("cancelled", inMail))
	queued := func() uint64 { return f.ask(overviewCall, nil).GetOverview().Tasks["queued"] }
	queued()
	f.apply(submit("new", inMail), submit("newer", inMail), &record.Cancel{ID: "cancelled"})
	if ids, _ := f.searchAll(&api.SearchTasks{List: &api.ListTasks{Queue: "mail", State: "queued"}}, nil); !slices.Equal(ids, []string{"old", "new", "newer"}) {
		t.Errorf("a search with an old census finds %v", ids)
	}
	if queued() != n+2 {
		t.Error("the census is not shared")
	}
	f.pass(time.Second)
	if queued() != n+3 {
		t.Error("the census is not renewed")
	}
}

func TestReasonsForWaiting(t *testing.T) {
	f := withWorker(t)
	f.apply(&record.SetQueue{Name: "paused", Paused: new(true)}, &record.SetQueue{Name: "mail", KeyConcurrency: new(uint32(1))},
		submit("runs", record.TaskOptions{Queue: "mail", Key: "k"}), submit("key", record.TaskOptions{Queue: "mail", Key: "k"}),
		submit("paused", record.TaskOptions{Queue: "paused"}), submit("label", record.TaskOptions{Needs: []string{"label:gpu=1"}}),
		submit("after", record.TaskOptions{Timing: record.Timing{After: []string{"runs"}, AfterWhen: record.AllSucceeded}}))
	for i := 0; f.state.Queue("mail").Waiting == 1; i++ { // the worker gets some tasks in advance
		f.apply(submit(fmt.Sprint(i), inMail))
	}
	f.apply(submit("busy", inMail))
	var got []string
	for _, g := range f.ask(overviewCall, nil).GetOverview().Waiting {
		got = append(got, fmt.Sprintf("%s %d %v: %s", g.Queue, g.Count, g.Stuck, g.Reason))
	}
	want := []string{"default 1 true: label gpu=1, no worker has it", "paused 1 true: its queue, which is paused",
		"mail 2 false: a worker, all are busy or draining", "default 1 false: other tasks", "mail 1 false: a limit of its key"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestActivity(t *testing.T) {
	f := withWorker(t)
	f.run("too-old", "", inMail)
	f.pass(time.Duration(intervals * intervalTime))
	f.run("removed", "error: x", inMail)
	f.run("good", "", inMail)
	f.pass(time.Duration(intervalTime))
	f.apply(&record.RemoveTask{ID: "removed"}, &record.Submit{ID: "flaky", Kind: record.Run, Namespace: "a", Retries: 1, Options: new(inMail)})
	f.apply(f.report("flaky", "error: x"))
	f.apply(f.report("flaky", ""))
	for token, want := range map[*record.Token]string{nil: "[0 1 1] [0 1 0] [0 0 1]", tokenFor("a", "*"): "[0 0 1] [0 0 0] [0 0 1]"} {
		q := f.ask(overviewCall, token).GetOverview().Queues[1]
		if got := fmt.Sprint(q.Succeeded[intervals-3:], q.Failed[intervals-3:], q.Retried[intervals-3:]); got != want {
			t.Errorf("the series of %s end with %s, want %s", q.Name, got, want)
		}
	}
}

func TestAttemptsOfTask(t *testing.T) {
	f := withWorker(t)
	f.apply(&record.Submit{ID: "t", Kind: record.Run, Retries: 1})
	f.pass(5 * time.Second)
	failure := f.report("t", "error: x")
	failure.Duration = int64(2 * time.Second)
	f.apply(failure)
	f.pass(time.Second)
	f.apply(workerUp("v", 1), &record.WorkerLost{Worker: "w", Incarnation: 1, Guess: true, Cause: "silence"})
	snooze := f.report("t", "")
	snooze.Status = record.Snoozed
	f.apply(snooze)
	check := func(want ...string) {
		t.Helper()
		var got []string
		for _, a := range f.attempts(&api.ListAttempts{Task: "t"}, nil).Spans {
			got = append(got, fmt.Sprintf("%d %s %s %v %s", a.Number, a.Worker, a.Outcome, time.Duration(max(a.Ended-a.Started, 0)), a.Cause))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	check("1 w failed 2s error: x", "2 w lost 1s worker w was lost: silence", "3 v postponed 0s ", "4 v running 0s ")
	f.pass(time.Second)
	f.apply(f.report("t", ""))
	f.reload()
	check("1  failed 0s error: x", "2 w lost 0s worker w was lost: silence", "4 v succeeded 1s ")
}

func TestSlowAttemptOutlivesQuickOnes(t *testing.T) {
	f := withWorker(t)
	f.apply(submit("slow", inMail))
	f.pass(time.Second)
	f.apply(f.report("slow", ""))
	f.pass(time.Minute)
	for i := range RecentAttempts + 10 {
		f.run(fmt.Sprint(i), "", inMail)
	}
	f.apply(submit("runs", record.TaskOptions{}), submit("waits", record.TaskOptions{}))
	if l := f.attempts(&api.ListAttempts{Limit: 2}, nil); l.Spans[0].Task != "slow" || l.Spans[1].Task != "runs" || l.Omitted != RecentAttempts || l.Complete != f.now {
		t.Errorf("%v", l)
	}
	if l := f.attempts(&api.ListAttempts{Limit: 1, Queue: "mail", Window: int64(time.Second)}, nil); l.Spans[0].Task == "slow" || l.Omitted != RecentAttempts-1 {
		t.Errorf("in the last second: %v", l)
	}
	if l := f.attempts(&api.ListAttempts{}, tokenFor("*", "default")); len(l.Spans) != 1 || l.Omitted != 0 {
		t.Errorf("a token for another queue sees %d and %d attempts", len(l.Spans), l.Omitted)
	}
}

func TestTaskEndsDuringASearch(t *testing.T) {
	for end := range 5 {
		f, step := withWorker(t), 0
		f.apply(submit("t", inMail))
		f.beforeStep = func() {
			step++
			if step == end {
				f.apply(f.report("t", ""))
			}
		}
		if ids, _ := f.searchAll(&api.SearchTasks{}, nil); len(ids) != 1 {
			t.Errorf("with an end before step %d: %v", end, ids)
		}
	}
}

func TestAttemptsOfTaskKeepTheNewest(t *testing.T) {
	f := withWorker(t)
	f.apply(&record.Submit{ID: "t", Kind: record.Run, Retries: 1})
	f.apply(f.report("t", "error: x"))
	f.apply(f.report("t", ""))
	if l := f.attempts(&api.ListAttempts{Task: "t", Limit: 1}, nil); l.Spans[0].Number != 2 || l.Omitted != 1 {
		t.Errorf("%v", l)
	}
}
