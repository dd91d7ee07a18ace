package httpapi

import (
	"fmt"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view"
	"farm/tasks"
)

// Each request is repeated at a moment at which it would have an effect again.
func testRepeatedKeys(t *testing.T, u user) {
	keyed := u.with("Idempotency-Key", "again")
	failing := cell("func F(n int) int { return 1 / n }", `"call":"F","inputs":[0],"stop_after":1`)
	for range 2 {
		if job := decode[view.JobJSON](t, keyed.send("POST jobs?wait=2m", failing, 201, `"stopped"`)); job.Retries != 0 {
			t.Errorf("the start has retried the job: %+v", job)
		}
	}
	// A job can stop before it has the end of its input. Without a limit it cannot.
	keyed.send("DELETE jobs/again", "", 204)
	failing = strings.Replace(failing, `,"stop_after":1`, "", 1)
	keyed.send("POST jobs?wait=2m", failing, 201, `"state":"failed"`)
	keyed.send("DELETE jobs/again", "", 204)
	for range 2 {
		keyed.send("POST jobs/again/retry?wait=2m", `{"timeout":"1h"}`, 200, `"state":"failed"`, `"retries":1`)
	}
	keyed.send("POST jobs/again/retry", `{"timeout":"2h"}`, 409, "another body")
	u.with("Idempotency-Key", "other").send("POST jobs/again/retry?wait=2m", "", 200, `"retries":2`)
	keyed.send("POST jobs/again/retry", `{"timeout":"1h"}`, 200, `"state":"failed"`, `"retries":2`)
	keyed.send("POST jobs", failing, 201, `"state":"failed"`, `"retries":2`)

	u.send("POST jobs", `{"id":"idle","handler":"absent","inputs":[1]}`, 201)
	keyed.send("POST jobs/idle/cancel?wait=2m", "", 200, `"state":"cancelled"`)
	u.send("POST jobs/idle/retry", "", 200, `"state":"running"`)
	keyed.send("POST jobs/idle/cancel", "", 200, `"state":"running"`)
	u.send("POST jobs/idle/cancel?wait=2m", "", 200, `"state":"cancelled"`)

	u.send("POST tasks", `{"id":"lonely","handler":"absent"}`, 201)
	keyed.send("POST tasks/lonely/cancel", "", 200, `"state":"cancelled"`)
	must(u.farm.Retry(t.Context(), "lonely"))(t)
	keyed.send("POST tasks/lonely/cancel", "", 200, `"state":"queued"`)
	u.send("POST tasks/lonely/cancel", "", 200, `"state":"cancelled"`)
}

func testRaisedLimits(t *testing.T, u user) {
	const source = `import ("errors"; "farm")
var all []int
func Work(n int) (int, error) {
	if n == 2 && (farm.Memory() == 0 || farm.Attempt() < 2) { return 0, errors.New("too little") }
	return n, nil
}
func Add(n int) []int { all = append(all, n); return all }`
	const job = `"id":"raised","call":"Work","fold_namespace":"raised","fold_call":"Add","chunk":1,"stop_after":1,"inputs":[0,1,2,3,4]`
	u.send("POST jobs?wait=2m", cell(source, job, `"timeout":"1m"`), 201, `"state":"cancelled"`)
	u.send("POST jobs", cell(source, job, `"timeout":"30s"`), 409, "timeout")
	const higher = `"timeout":"2m","memory":209715200,"retries":1`
	u.with("Idempotency-Key", "raised").send("POST jobs", cell(source, job, higher), 409)
	for _, limits := range []string{higher, higher, `"timeout":"1m"`} {
		got := decode[view.JobJSON](t, u.send("POST jobs?wait=2m", cell(source, job, limits), 201, `"state":"succeeded"`))
		u.send("GET tasks/"+strings.ReplaceAll(got.LastFold, "/", "%2F"), "", 200, `"value":[0,1,2,3,4]`)
	}
	if o := must(u.farm.MapOptions(t.Context(), "raised"))(t); fmt.Sprint(o.Timeout, o.Memory, o.Retries) != "2m0s 209715200 1" {
		t.Errorf("the job shows the options %+v", o)
	}

	u.send("POST jobs?wait=2m", cell(source, `"id":"more","call":"Work","inputs":[2],"memory":209715200`), 201, `"state":"failed"`)
	u.send("POST jobs/more/retry?wait=2m", `{"retries":1}`, 200, `"state":"succeeded"`)

	// The refusal of a retry names the request that helps.
	must(u.farm.OpenJob(t.Context(), tasks.JobSpec{ID: "short", Source: source, Call: "Work"}))(t)
	u.send("POST jobs/short/cancel?wait=2m", "", 200)
	u.send("POST jobs/short/retry", `{"retries":1}`, 409, "with the field id")
	u.send("POST jobs?wait=2m", cell(source, `"id":"short","call":"Work","inputs":[2]`, higher), 201, `"state":"succeeded"`)

	// farm divides this batch, and the request still repeats the job.
	const fatal = `import "os"
func F(n int) int { if n == 1 { os.Exit(1) }; return n }`
	must(u.farm.Map(tasks.Map{ID: "divided", Source: fatal, Call: "F", Chunk: 2, Retries: 1, Backoff: -1}, tasks.Values([]int{1, 2})).Submit(t.Context()))(t)
	must(u.farm.JobHandle("divided").Wait(t.Context()))(t)
	u.send("POST jobs", cell(fatal, `"id":"divided","call":"F","inputs":[1,2],"retries":1,"backoff":"0s"`), 201)
}

func testVerdicts(t *testing.T, u user) {
	const source = `import "farm"
var total int
func Same(n int) int { return n }
func Join(n int) int { farm.Submit(farm.Task{Source: "panic(1)", InJob: true}); return n }
func Add(n int) int { total += 12 / n; return total }`
	start := func(id, namespace string) string {
		return cell(source, fmt.Sprintf(`"id":%q,"queue":%[1]q,"call":"Same","fold_namespace":%q,"fold_call":"Add","inputs":[1,2]`, id, namespace))
	}
	must(u.farm.SetQueue(t.Context(), "late", tasks.QueueChange{Paused: new(true)}))(t)
	u.send("POST jobs", start("late", "sums"), 201)
	u.send("POST jobs?wait=2m", start("early", "sums"), 201, `"state":"succeeded"`)
	must(u.farm.SetQueue(t.Context(), "late", tasks.QueueChange{Paused: new(false)}))(t)
	u.send("GET jobs/late?wait=2m", "", 200, `"state":"failed"`, "job early has used its variables in namespace sums")
	u.send("POST jobs/late/retry", "", 409, "a namespace of its own")
	u.send("POST jobs?wait=2m", start("anew", "own"), 201, `"state":"succeeded"`)
	u.send("GET namespaces/own/variables/total", "", 200, `"value":18`)

	u.send("POST jobs?wait=2m", cell(source, `"id":"odd","call":"Join","fold_namespace":"odd","fold_call":"Add","inputs":[1,0]`), 201, `"state":"failed"`)
	var got []string
	for _, f := range decode[ResultPage](t, u.send("GET jobs/odd/results", "", 200)).OtherFailures {
		if f.Fold {
			got = append(got, fmt.Sprint(f.Position, strings.Contains(f.Error.Message, "input 1")))
		} else if !f.Joined {
			t.Errorf("%+v has not joined the job", f)
		}
	}
	if fmt.Sprint(got) != "[1 true]" {
		t.Errorf("the failed folds are %v", got)
	}
	u.send("GET jobs/odd/results", "", 200, `"joined":true`)

	const silent = `import "errors"
func F(n int) (int, error) { return n, errors.New("") }`
	u.send("POST jobs?wait=2m", cell(silent, `"id":"silent","call":"F","inputs":[1]`), 201, `"state":"failed"`)
	u.send("GET jobs/silent/results", "", 200, "an error without a text")
}
