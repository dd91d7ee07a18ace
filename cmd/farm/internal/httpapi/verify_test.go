package httpapi

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/internal/work/taskopts"
	"farm/localfarm"
	"farm/tasks"
)

// The namespace of a fold can declare what the source of its job lacks.
func testFoldFromItsNamespace(t *testing.T, u user) {
	u.send("POST namespaces/declared/exec?wait=2m", "var total int\nfunc Add(n int) { total += n }", 201, `"state":"succeeded"`)
	job := cell("func F(n int) int { return n }", `"call":"F","fold_namespace":"declared","fold_call":"Add","fold_continue":true,"inputs":[1,2]`)
	u.send("POST jobs?wait=2m", job, 201, `"state":"succeeded"`)
	u.send("GET namespaces/declared/variables/total", "", 200, `"value":3`)
}

// A continued job keeps its settings, and says so if a request has others.
func testKeptSettings(t *testing.T, u user) {
	const source = "func F(n int) int { return n }\nfunc Add(int) {}"
	const job = `"id":"kept","call":"F","fold_namespace":"kept","fold_call":"Add","inputs":[1]`
	for range 2 {
		if answer := u.send("POST jobs?wait=2m", cell(source, job, `"fold_any_order":true`), 201); strings.Contains(answer, "warnings") {
			t.Errorf("the same request gets %s", answer)
		}
	}
	u.send("POST jobs", cell(source, job, `"strict":true`), 201, `"code":"unfollowed"`, "in any order", "ignores the unknown fields")
}

// A map whose consumer leaves cancels its job, unless another map has continued that job.
func testContinuedJobOutlivesItsFirstMap(t *testing.T, u user) {
	for id, continued := range map[string]bool{"alone": false, "continued": true, "pipe": true} {
		const source = "import \"time\"\nfunc F(hours int) { time.Sleep(time.Duration(hours) * time.Hour) }"
		start := func() *tasks.MapRun {
			return u.farm.Map(tasks.Map{ID: id, Source: source, Call: "F", Chunk: 1, Timeout: time.Hour}, tasks.Values([]int{0, 1, 1, 1, 1, 1, 1, 1}))
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		for _, err := range start().Results(ctx) {
			check(t, err)
			if continued {
				must(start().Submit(t.Context()))(t)
			}
			if id == "pipe" { // as the command does after a failed write
				cancel(syscall.EPIPE)
			}
			break
		}
		cancel(nil)
		if continued {
			u.send("GET jobs/"+id, "", 200, `"state":"running"`, `"failed":0`)
			must(u.farm.JobHandle(id).Cancel(t.Context()))(t)
		}
		u.send("GET jobs/"+id+"?wait=2m", "", 200, `"state":"cancelled"`)
	}
}

func TestNodeWithoutAWorkerChecksCode(t *testing.T) {
	tier.Nightly(t)
	u := startFarm(t, localfarm.ClusterOptions{Nodes: 1, Args: []string{"--no-work"}}).user(t, 0)
	u.send("POST jobs", cell("func F(n int) int { return m }", `"call":"F","inputs":[1]`), 400, `"code":"compile"`, "undefined: m")

	const counting, job = "var n int\nfunc F(int) { n++ }", `"id":"begun","call":"F","inputs":[1]`
	u.send("POST jobs", cell(counting, job), 400, `"code":"package-variables"`)
	u.send("POST jobs", cell("//farm:cache\n"+counting, `"call":"F","inputs":[1]`), 201)
	unchecked := u.farm.Map(tasks.Map{ID: "begun", Source: counting, Call: "F"}, tasks.Values([]int{1})) // as of an earlier release
	must(unchecked.Submit(taskopts.AfterCheck(t.Context())))(t)
	u.send("POST jobs", cell(counting, job), 201, `"code":"package-variables"`)
}
