package httpapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

func TestRoutes(t *testing.T) {
	tier.Gate(t)
	f := startFarm(t, localfarm.ClusterOptions{Nodes: 3})
	for i, test := range []struct {
		name string
		run  func(*testing.T, user)
	}{
		{"tasks", testTasks}, {"lists", testLists}, {"log", testLog}, {"jobs", testJobs}, {"namespaces", testNamespaces},
		{"repetitions", testRepetitions}, {"repeated options", testRepeatedOptions}, {"retry after", testRetryAfter},
		{"export", testExport}, {"mistakes", testMistakes}, {"loops", testLoops}, {"tokens", testTokens}, {"killed leader", testKilledLeader},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, f.user(t, i%3)) })
	}
}

func testTasks(t *testing.T, u user) {
	u.send("POST tasks?wait=2m", cell(`"<b>"`), 201, `"state":"succeeded"`, `"value":"<b>"`)
	u.send("POST tasks?wait=2m", cell(`panic("no")`), 201, `"state":"failed"`, `"kind":"panic"`)
	u.send("POST tasks?wait=2m", cell(`func Next(n int64) int64 { return n + 1 }`, `"call":"Next"`, `"inputs":[1,9007199254740992]`), 201, `"results":[2,9007199254740993]`)
	u.send("POST tasks?wait=2m", `{"command":["printenv","WORD"],"env":{"WORD":"a b"}}`, 201, `"kind":"command"`, `"value":"a b\n"`)

	u.send("POST tasks", cell("1", `"id":"late","delay":"1h","retries":2,"backoff":"0s","queue":"q","labels":{"a":"b"},"unique":"u"`), 201,
		`"state":"queued"`, `"retries":2`, `"backoff":"0s"`, `"queue":"q"`, `"labels":{"a":"b"}`, `"not_before":"`)
	u.send("POST tasks", cell("2", `"unique":"u"`), 200, `"id":"late"`, `"duplicate":true`)
	u.send("POST tasks?wait=1m", `{"handler":"bill","unique":"u"}`, 409, "belongs to task late")
	u.send("GET tasks/late?wait=50ms", "", 200, `"state":"queued"`)
	u.send("POST tasks/late/cancel", "", 200, `"state":"cancelled"`)
	u.send("GET tasks/late?wait=2m", "", 200, `"state":"cancelled"`)
	renewal := cell("1", `"id":"renewal","delay":"1h"`)
	u.send("POST tasks", renewal, 201)
	u.send("POST tasks", renewal, 201, `"existing":"queued"`)
	u.send("POST tasks/renewal/cancel", "", 200)
	u.send("POST tasks", renewal, 201, `"existing":"cancelled"`)
	u.send("POST tasks", cell("1", `"not_before":"2000-01-02T03:04:05Z","deadline":"tomorrow"`), 400, `deadline: \"tomorrow\" is not a date`)
	for _, request := range []string{"GET tasks/none", "GET tasks/none?wait=2m", "POST tasks/none/cancel", "GET tasks/none/log", "GET jobs/none", "GET jobs/none/results"} {
		u.send(request, "", 404, `"kind":"not-found"`)
	}
}

func testLists(t *testing.T, u user) {
	want := []string{"a", "b", "c", "d", "e"}
	for _, id := range want {
		u.send("POST tasks", `{"handler":"nobody","input":{"n":1},"queue":"listed","id":"`+id+`"}`, 201, `"handler":"nobody"`)
	}
	var got []string
	for page, first := (TaskPage{}), true; first || page.Next != ""; first = false {
		page = decode[TaskPage](t, u.send("GET tasks?queue=listed&state=queued&limit=2&cursor="+url.QueryEscape(page.Next), "", 200))
		for _, task := range page.Tasks {
			got = append(got, task.ID)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the pages have %v", got)
	}
	u.send("GET tasks?queue=listed&state=failed", "", 200, `"tasks":[]`)
}

// The log arrives while the task runs, and ends with it.
func testLog(t *testing.T, u user) {
	release, mux := make(chan struct{}), tasks.NewMux()
	tasks.Declare[int, struct{}]("talk", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (struct{}, error) {
		tasks.FromContext(ctx).Log("first")
		select {
		case <-release:
		case <-ctx.Done():
		}
		tasks.FromContext(ctx).Log("second")
		return struct{}{}, nil
	})
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error)
	go func() { served <- u.farm.Serve(ctx, mux, tasks.WorkerOptions{}) }()
	defer func() { stop(); <-served }()

	u.send("POST tasks", `{"id":"talk","handler":"talk","input":1}`, 201)
	answer := u.open("GET tasks/talk/log", "")
	defer answer.Body.Close()
	log := bufio.NewReader(answer.Body)
	first := must(log.ReadString('\n'))(t)
	close(release)
	if rest := string(must(io.ReadAll(log))(t)); first != "first\n" || rest != "second\n" {
		t.Errorf("the log has %q, then %q", first, rest)
	}
	u.send("GET tasks/talk/log", "", 200, "first\nsecond\n")
}

func testJobs(t *testing.T, u user) {
	must(u.farm.Map(tasks.Map{ID: "parts", Source: "func Part(n int) int { return 12 / n }", Call: "Part", Chunk: 2}, tasks.Values([]int{1, 0, 3})).Submit(t.Context()))(t)
	u.send("GET jobs/parts?wait=2m", "", 200, `"state":"failed"`, `"inputs":3`, `"done":2`)
	page := decode[ResultPage](t, u.send("GET jobs/parts/results?limit=2", "", 200, `"input":1,"value":12}`, `"input":0,"error":{"kind":"call"`))
	last := decode[ResultPage](t, u.send("GET jobs/parts/results?cursor="+url.QueryEscape(page.Next), "", 200, `"position":2`, `"value":4`))
	if len(page.Results) != 2 || len(last.Results) != 1 || last.Next != "" {
		t.Errorf("the pages are %+v and %+v", page, last)
	}
	u.send("GET tasks/"+url.PathEscape(last.Results[0].Task), "", 200, `"job":"parts"`)
}

func testNamespaces(_ *testing.T, u user) {
	u.send("PUT namespaces/sums/variables/n", "20", 204)
	u.send("POST namespaces/sums/exec", "\uFEFFn += 1\r\nn * 2", 201, `"value":42`)
	u.send("POST namespaces/sums/exec", "n++; missing()", 201, `"kind":"compile"`)
	u.send("PUT namespaces/sums/variables/n", `"text"`, 400, `"kind":"invalid"`)
	u.send("GET namespaces/sums/variables/n", "", 200, `"value":21`, `"type":"int"`)
	u.send("GET namespaces/sums/variables/m", "", 404)

	largest := `"` + strings.Repeat("x", 4<<20-2) + `"`
	u.send("PUT namespaces/sums/variables/text", largest, 204)
	u.send("GET namespaces/sums/variables/text", "", 200, largest)
	u.send("PUT namespaces/sums/variables/text", largest+" ", 413, "4194304 bytes")
}

func testRepetitions(t *testing.T, u user) {
	first := u.with("Idempotency-Key", "start")
	first.send("PUT namespaces/once/variables/n", "0", 204)
	for i, key := range []string{"plain", `"quoted"`, "a key/with+other=signs"} {
		for node := range 3 {
			v := u.with("Idempotency-Key", key)
			v.node = node
			v.send("POST namespaces/once/exec", "n++; n", 201, fmt.Sprintf(`"value":%d`, i+1))
			v.send("POST namespaces/once/exec", "n--; n", 409, `"kind":"conflict"`)
		}
	}
	first.send("PUT namespaces/once/variables/n", "0", 204)
	if v := decode[view.VariableJSON](t, u.send("GET namespaces/once/variables/n", "", 200)); string(v.Value) != "3" {
		t.Errorf("n is %s after three different requests", v.Value)
	}
	first.send("PUT namespaces/once/variables/n", "7", 409, "another change")
	first.send("PUT namespaces/once/variables/m", "0", 409, "another change")
	u.send("GET namespaces/once/variables/n", "", 200, `"value":3`)
	u.send("GET tasks/quoted", "", 200, `"value":2`)
	first.send("POST tasks", cell("1", `"id":"other"`), 400, "differ")
}

// Each option is equal to itself in a repeated request, before and after the end of the task, and
// differs from its absence.
func testRepeatedOptions(t *testing.T, u user) {
	u.send("POST tasks?wait=2m", cell("1", `"id":"earlier"`), 201)
	for i, options := range []string{
		`"timeout":"90s"`, `"retries":2`, `"retries":1,"backoff":"0s"`, `"retries":1,"backoff":"1m","backoff_max":"2m"`, `"fail_after_losses":-1`,
		`"priority":-3`, `"queue":"other"`, `"key":"k"`, `"unique":"u1"`, `"unique":"u2","unique_while":"1h"`, `"labels":{"a":"b"}`, `"cpus":1`,
		`"memory":500000000`, `"resources":{"gpu":1}`, `"duration":"1h"`, `"after":["earlier"]`, `"after":["earlier"],"after_when":"any"`,
		`"within":"2h"`, `"keep":"1h"`,
	} {
		for k, work := range []string{`"source":"1"`, `"command":["true"]`} {
			id := fmt.Sprintf("option-%d-%d", i, k)
			plain := fmt.Sprintf(`{"id":%q,"delay":"1h",%s`, id, work)
			with := plain + "," + strings.Replace(options, `"unique":"`, `"unique":"`+id, 1) + "}"
			u.send("POST tasks", with, 201)
			u.send("POST tasks", plain+"}", 409, "different options")
			u.send("POST tasks/"+id+"/cancel", "", 200)
			u.send("POST tasks", with, 201, `"state":"cancelled"`)
		}
	}
	u.send("POST tasks", cell("1", `"id":"earlier","queue":"default","labels":{},"resources":{},"after":[]`), 201)
}

// Only a limit that passes invites a repetition.
func testRetryAfter(t *testing.T, u user) {
	var labels []string
	for i := range 500 {
		labels = append(labels, fmt.Sprintf(`"l%d":"x"`, i))
	}
	u.send("POST tasks", cell("1", `"id":"awaited","delay":"1h"`), 201)
	defer u.send("POST tasks/awaited/cancel", "", 200)
	var err error
	for err == nil {
		_, err = u.farm.SubmitMany(t.Context(), slices.Repeat([]tasks.Task{{Source: "1", After: []string{"awaited"}}}, 1000))
	}
	waiting := cell("1", `"after":["awaited"]`)
	for body, want := range map[string]string{waiting: "429 1", cell("1", `"labels":{`+strings.Join(labels, ",")+"}"): "413 "} {
		answer := u.open("POST tasks", body)
		answer.Body.Close()
		if got := fmt.Sprint(answer.StatusCode, " ", answer.Header.Get("Retry-After")); got != want {
			t.Errorf("%.50s: the status and Retry-After are %q, not %q", body, got, want)
		}
	}
}

func testMistakes(_ *testing.T, u user) {
	for _, c := range []struct {
		request, body string
		status        int
		cause         string
	}{
		{"POST tasks", "", 400, "empty"},
		{"POST tasks", "{}", 400, "nothing to run"},
		{"POST tasks", `{"source":"func F(n int) int { return n }","inputs":[1]}`, 400, "needs call"},
		{"POST tasks", `{"source":"func F(n int) int { return n }","call":"F","inputs":[]}`, 400, "inputs is empty"},
		// A field that cannot change the result is no mistake.
		{"POST tasks", `{"source":"1","backoff":"1s","inputs":[]}`, 201, `"id"`},
		{"POST tasks", `{"handler":"h","engine":"vm"}`, 201, `"id"`},
		{"POST tasks", `{"source":"1","input":1}`, 400, "input"},
		{"POST tasks", `{"source":"1","env":{"A":"b"}}`, 400, "variables"},
		{"POST tasks/a/cancel", `{"wait":"1s"}`, 400, "no body"},
		{"GET tasks", "state=failed", 400, "put state into the query"},
		{"POST tasks/nobody/cancel", `{"reason":"no wait"}`, 404, "not-found"},
		{"POST tasks", "source=1", 400, "invalid request body"},
		{"POST tasks", `{"source":"1"} {"source":"2"}`, 400, "continues"},
		{"POST tasks", `{"source":"1","Source":"2"}`, 400, "two values for the field source"},
		{"POST tasks", `{"source":"1","retry":1}`, 400, `unknown field \"retry\"`},
		{"POST tasks", `{"source":"1","timeout":30}`, 400, "the field timeout cannot be a JSON number"},
		{"POST tasks", `{"source":"1","timeout":"30"}`, 400, "timeout: "},
		{"POST tasks", `{"source":"1","retries":-1}`, 400, "etries"},
		{"POST tasks", `{"source":"1","id":"a b"}`, 400, "a b"},
		{"POST tasks", `{"source":"1","handler":"h"}`, 400, "andler"},
		{"POST tasks", "{\"source\":\"\xe4\"}", 400, "UTF-8"},
		{"POST tasks", `{"handler":"h","input":` + strings.Repeat("[", 1<<20), 400, "depth"},
		{"POST tasks", cell(strings.Repeat(" ", MaxTaskBytes) + "1"), 413, "limit"},
		{"POST tasks", `{"command":["./routes_test.go"]}`, 400, "relative path"},
		{"POST tasks?wait=11m", cell("1"), 400, "at most 10m"},
		{"POST tasks?wait=30", cell("1"), 400, "such as 30s"},
		{"POST tasks?wiat=1s", cell("1"), 400, "only wait"},
		{"GET tasks?state=done", "", 400, "succeeded"},
		{"GET tasks?limit=1001", "", 400, "1 to 1000"},
		{"GET tasks?cursor=x", "", 400, "cursor"},
		{"GET tasks?queue=a&queue=b", "", 400, "only once"},
		{"DELETE tasks/a", "", 405, "GET"},
		{"GET task", "", 404, "no route"},
		{"POST namespaces/a/exec", "", 400, "empty"},
		{"POST namespaces/a%20b/exec", "1", 400, "a b"},
		{"PUT namespaces/a/variables/x", "text", 400, "quotation marks"},
	} {
		u.send(c.request, c.body, c.status, c.cause)
	}
}

func testTokens(t *testing.T, u user) {
	create := func(o tasks.TokenOptions) (user, string) {
		token, info, err := u.farm.CreateToken(t.Context(), o)
		check(t, err)
		must(u.farm.Status(t.Context()))(t)
		return u.with("Authorization", "Bearer "+token), info.ID
	}
	// The node runs as the user who owns the farm, and could find that user's token.
	for _, header := range []string{"", "Basic YTpi", "Bearer ", "Bearer nonsense"} {
		u.with("Authorization", header).send("GET tasks", "", 401, `"send the header \"Authorization: Bearer TOKEN`)
	}
	u.with("X-Forwarded-Proto", "http").send("GET tasks", "", 403, "plain text")
	u.with("Host", "farm.example").send("GET tasks", "", 200)

	reader, _ := create(tasks.TokenOptions{Role: tasks.RoleRead})
	reader.send("GET tasks", "", 200)
	reader.send("POST tasks", cell("1"), 403, `"kind":"denied"`)

	team, id := create(tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"team*"}})
	u.send("PUT namespaces/secret/variables/n", "1", 204)
	team.send("POST namespaces/team/exec", "1", 201, `"by":"`+id)
	team.send("POST tasks", `{"command":["true"]}`, 403)
	team.send("GET namespaces/secret/variables/n", "", 403)
	team.send("PUT namespaces/secret/variables/n", "2", 403)
	must(u.farm.RemoveToken(t.Context(), id))(t)
	for range 2 { // with the connection that it had, and with a new one
		team.send("POST namespaces/team/exec", "1", 401)
	}
}

// A request that waits at a follower gets its result although the leader dies.
func testKilledLeader(t *testing.T, u user) {
	name := must(u.farm.Status(t.Context()))(t).Leader
	leader := slices.IndexFunc(u.farm.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == name })
	u.node = (leader + 1) % 3
	check(t, u.farm.PauseQueue(t.Context(), "held"))
	u.send("POST tasks", cell(`import "fmt"; fmt.Println("alive")`, `"id":"survivor","queue":"held"`), 201)
	answer := u.open("GET tasks/survivor/log", "")
	defer answer.Body.Close()
	check(t, u.farm.nodes.Kill(leader))
	check(t, u.farm.ResumeQueue(t.Context(), "held"))
	if log := string(must(io.ReadAll(answer.Body))(t)); answer.StatusCode != http.StatusOK || !strings.HasSuffix(log, "alive\n") {
		t.Errorf("status %d, log %q", answer.StatusCode, log)
	}
	u.send("GET tasks/survivor?wait=2m", "", 200, `"state":"succeeded"`)
}
