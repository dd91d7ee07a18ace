package main

import (
	"strconv"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

func TestJobCommands(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	f.jobs = map[string]*api.Job{"bad": {Id: "bad", State: "failed", Total: 3, Succeeded: 2, Failed: 1, FirstError: "bad.1", Created: 1_000_000_000, Finished: 2_000_000_000}}
	f.tasks["bad.1"] = &api.Task{Id: "bad.1", State: "failed", Error: &api.TaskError{Kind: "panic", Message: "no"}}
	run := func(args ...string) commandResult { t.Helper(); return farmCommand(t.Context(), t, f, "", args...) }
	const open = `job j2 has not received the end of its input; if its command has ended, repeat it with "--id j2" to continue the job`
	run("job", "list").check(t, 0, "j2\topen\t3\t0\t\t1970-01-01T00:00:02Z\t\t\t\t\nj1\tfailed\t8/9\t1\t8/8\t1970-01-01T00:00:01Z\t1.5s\t\t\t\n", "farm: "+open+"\n")
	run("job", "list", "--json").check(t, 0, `{"id":"j2","state":"open","total":0,"succeeded":3,"failed":0,"created":"1970-01-01T00:00:02Z","incomplete":`+strconv.Quote(open)+"}\n"+
		`{"id":"j1","state":"failed","total":9,"succeeded":8,"failed":1,"folds":8,"folded":8,"created":"1970-01-01T00:00:01Z","finished":"1970-01-01T00:00:02.5Z"}`+"\n", "")
	run("job", "wait", "good").check(t, 0, "{\n  \"sum\": 10\n}\n", "")
	run("job", "wait", "bad").check(t, 1, "", "farm: task bad.1:\n  panic: no\nfarm: job bad failed: 2 of 3 tasks succeeded; "+
		`"farm job failures bad" lists what is missing, and "farm job retry bad" runs it again`+"\n")
	run("job", "wait", "-o", "{{.failed}} of {{.total}}", "bad").check(t, 1, "1 of 3\n", "")
	run("job", "show", "bad").check(t, 0, "id           bad\nstate        failed\ntasks        3\nsucceeded    2\nfailed       1\nfirst error  bad.1\n"+
		"created      1970-01-01T00:00:01Z\nfinished     1970-01-01T00:00:02Z\ntook         1s\n", "")
	run("job", "cancel", "a", "b").check(t, 0, "", "")
	run("job", "results", "good").check(t, 0, "", "")
	run("job", "retry", "bad").check(t, 0, "", "farm: job bad is running: 5/8 inputs done\n")
	f.mu.Lock()
	r := f.calls[len(f.calls)-1].GetRetryJob()
	f.mu.Unlock()
	if r.GetId() != "bad" || r.GetRound() != 1 {
		t.Errorf("asked for %v", r)
	}
	run("job", "retry", "--json", "bad").check(t, 0, `{"id":"bad","state":"running","total":0,"succeeded":0,"failed":0,"inputs":8,"done":5,"retries":1,"created":"1970-01-01T00:00:01Z"}`+"\n", "")
	run("job", "failures", "bad").check(t, 0, "7\t{\"n\":7}\tpanic: no\tbad.4\nfold\t\tcancelled\tbad.0/fold\n", "")
	run("job", "failures", "expired").check(t, 1, "7\t{\"n\":7}\tpanic: no\tbad.4\nfold\t\tcancelled\tbad.0/fold\n",
		"farm: failures of job expired: not found: farm no longer keeps 1 of the failed tasks\n")
	run("job", "failures", "--json", "bad").check(t, 0, `{"task":"bad.4","position":7,"input":{"n":7},"error":{"kind":"panic","message":"no"}}`+"\n"+
		`{"task":"bad.0/fold","position":0,"fold":true,"error":{"kind":"cancelled","message":""}}`+"\n", "")
}
