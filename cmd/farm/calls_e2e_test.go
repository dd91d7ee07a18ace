package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/internal/testutil/till"
	"farm/localfarm"
	"farm/tasks"
)

var (
	tillAdd     = tasks.Method1[till.Till, int, int]((*till.Till).Add, tasks.Task{})
	tillPay     = tasks.Method2[till.Till, string, int, struct{}]((*till.Till).Pay, tasks.Task{})
	tillFile    = tasks.Method1[till.Till, till.Slip, int]((*till.Till).File, tasks.Task{})
	tillLast    = tasks.Method0[till.Till, till.Slip]((*till.Till).Last, tasks.Task{})
	tillRefuse  = tasks.Method2[till.Till, string, int, struct{}]((*till.Till).Refuse, tasks.Task{})
	tillForward = tasks.Method1[till.Till, string, string]((*till.Till).Forward, tasks.Task{})
)

// tillShop is a farm with the deployment of package till to till-*.
type tillShop struct {
	*testing.T
	dir    string
	nodes  *localfarm.Cluster
	client *tasks.Client
	token  string // for HTTP; if empty, the administrator's token
}

func (s tillShop) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s tillShop) equal(what string, got, want any) {
	s.Helper()
	if !reflect.DeepEqual(got, want) {
		s.Errorf("%s: got %.300v, want %.300v", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (s tillShop) is(what string, err, want error) {
	s.Helper()
	if !errors.Is(err, want) {
		s.Errorf("%s: got %v, want %v", what, err, want)
	}
}

func (s tillShop) farm(args ...string) commandResult {
	s.Helper()
	return runProcess(s.T, s.dir, "", args...)
}

func (s tillShop) submit(namespace, method string, flags ...string) commandResult {
	s.Helper()
	return s.farm(append([]string{"submit", "--ns", namespace, "--call", "Till." + method}, flags...)...)
}

// wantBalance takes its turn behind the calls that the namespace has received.
func (s tillShop) wantBalance(namespace string, want int) {
	s.Helper()
	got, err := tillAdd(namespace, 0).Call(s.Context(), s.client)
	s.must(err)
	s.equal("balance of "+namespace, got, want)
}

func (s tillShop) wantSerial(namespace string, want int64) {
	s.Helper()
	got, err := tillLast(namespace).Call(s.Context(), s.client)
	s.must(err)
	expected := till.NewSlip(got.Text, want)
	expected.Counts = got.Counts
	s.equal("slip of "+namespace, got, expected)
}

func TestCallsOfDeployedMethods(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	s := tillShop{T: t, dir: t.TempDir()}
	s.nodes = startFarm(t, s.dir)
	var err error
	s.client, err = tasks.Options{Token: s.nodes.Token(), Timeout: 2 * time.Minute}.Dial(t.Context(), s.nodes.Addrs()...)
	s.must(err)
	defer s.client.Close()
	program, err := s.client.Build(t.Context(), "../../internal/testutil/till", tasks.BuildOptions{})
	s.must(err)
	_, err = s.client.Deploy(t.Context(), tasks.Deployment{Pattern: "till-*", Program: program})
	s.must(err)
	for _, part := range []struct {
		name string
		run  func(tillShop)
	}{
		{"answers", tillShop.answers}, // first, while the farm has no problem
		{"final answers", tillShop.finalAnswers}, {"leaving callers", tillShop.leavingCallers}, {"role call", tillShop.roleCall},
		{"command", tillShop.command}, {"library", tillShop.library}, {"repetitions", tillShop.repetitions}, {"schedules", tillShop.schedules},
		{"handlers", tillShop.handlers}, {"HTTP", tillShop.overHTTP}, {"cells", tillShop.cells}, {"programs", tillShop.programs},
		{"sources", tillShop.sources}, {"table of sources", tillShop.tableOfSources},
		{"reads", tillShop.reads},
		{"other version", tillShop.otherVersion},
		{"pause", func(s tillShop) { s.deployDuringPause(program) }},
	} {
		t.Run(part.name, func(t *testing.T) { part.run(tillShop{T: t, dir: s.dir, nodes: s.nodes, client: s.client}) })
	}
}

func (s tillShop) answers() {
	ctx := s.Context()
	s.submit("till-e", "Pay", "--json-input", `["till-f", 1]`).check(s.T, 1, "", "insufficient funds\n")
	s.submit("till-e", "Add", "--json-input", `"one"`).has(s.T, 1, "the arguments do not fit Till.Add")
	_, err := tillRefuse("till-e", "1:2: no such file\n", 300).With(tasks.Task{Retries: 1, Backoff: -1}).Call(ctx, s.client)
	answer, ok := errors.AsType[*tasks.TaskError](err)
	if !ok {
		s.Fatalf("the error is %v", err)
	}
	s.equal("kind", answer.Kind, "error")
	s.equal("text", answer.Message, strings.Repeat("1:2: no such file\n", 300))
	s.wantBalance("till-e", 0)
	s.wantBalance("till-f", 0)
	s.wantFailures(0, 0)

	s.submit("till-e", "Jam").has(s.T, 1, "panic: jammed")
	message, err := tillForward("till-e", "till-f").Call(ctx, s.client)
	s.must(err)
	if _, err := s.client.Wait(ctx, message); err == nil {
		s.Error("the message has succeeded")
	}
	s.wantFailures(1, 1)
}

// wantFailures checks the number of failed tasks that the farm takes for problems.
func (s tillShop) wantFailures(unheard, unconfirmed int) {
	s.Helper()
	status, err := s.client.Status(s.Context())
	s.must(err)
	counts := map[string]int{}
	for _, p := range status.Problems {
		counts[p.Subject], _ = strconv.Atoi(strings.Fields(p.Message)[0])
	}
	s.equal("unheard tasks in the status", counts["tasks"], unheard)
	s.equal("unconfirmed tasks in the status", counts["calls"], unconfirmed)
	queue, err := s.client.Queue(s.Context(), tasks.DefaultQueue)
	s.must(err)
	s.equal("parked tasks", queue.Parked, unheard+unconfirmed)
}

func (s tillShop) command() {
	once := []string{"--json-input", "100", "--id", "once", "--retries", "2"}
	s.submit("till-c1", "Add", once...).check(s.T, 0, "100\n", "")
	repeated := s.submit("till-c1", "Add", once...)
	repeated.has(s.T, 0, "task once has already run on")
	s.equal("output of the repeated call", repeated.out, "100\n")
	s.submit("till-c1", "Add", "--json-input", "101", "--id", "once").has(s.T, 4, "exists and has succeeded, but with different inputs")
	s.submit("till-c{1..2}", "Add", "--json-input", "1").prints(s.T, "till-c1: 101\ntill-c2: 1\n")
	s.submit("till-c1,till-c2", "Add", "--json-input", "1", "--id", "many", "--detach").prints(s.T, "many-0\nmany-1\n")
	s.submit("till-c*", "Add", "--json-input", "0").prints(s.T, "till-c1: 102\ntill-c2: 2\n")
	s.submit("till-c*", "Print", "--out-dir", "out").prints(s.T, "")
	if !fileHas(filepath.Join(s.dir, "out/till-c2/receipt"), []byte("till-c2")) {
		s.Error("--out-dir has not written the file")
	}
	s.submit("till-c1", "Missing").has(s.T, 1, "has no method Till.Missing")
	s.submit("other", "Add").has(s.T, 1, "has no deployment")
	s.submit("till-c1", "Add", "--file", "out").has(s.T, 2, "the files of its deployment")

	s.submit("till-c1", "File", "--json-input", `{"Txet": "a"}`).has(s.T, 1, "Txet")
	_, err := tillFile("till-c1", till.NewSlip("a", 7)).Call(s.Context(), s.client)
	s.must(err)
	s.submit("till-c1", "Last").has(s.T, 0, "serial")
}

func (s tillShop) library() {
	ctx := s.Context()
	info, err := s.client.Run(ctx, tasks.Task{Namespace: "till-l1", Call: "Till.Add", Inputs: []json.RawMessage{[]byte("5")}})
	s.must(err)
	s.equal("JSON result", string(info.Value), "5")
	_, err = tillPay("till-l1", "till-l2", 2).Call(ctx, s.client)
	s.must(err)
	balances, err := tasks.CallEach[int](ctx, s.client.View("till-l1", "till-l2"), tasks.Method("Till.Add", 10))
	s.must(err)
	s.equal("balances", balances, []int{13, 12})

	list := []tasks.Task{tillAdd("till-l1", 1).Task(), tillFile("till-l1", till.NewSlip(strings.Repeat("x", 3<<20), 1<<62+1)).Task()}
	handles, err := s.client.SubmitMany(ctx, list)
	s.must(err)
	length, err := tasks.Result[int](ctx, s.client, handles[1].ID)
	s.must(err)
	s.equal("length of a large argument", length, 3<<20)
	s.wantSerial("till-l1", 1<<62+1)
	_, err = tillAdd("other", 1).Call(ctx, s.client)
	s.is("call without a deployment", err, tasks.ErrNotFound)
}

// Till is the till of a caller that was built with another version.
type Till struct{}

func (*Till) Add(int) string      { return "" }
func (*Till) Pay(string, int) int { return 0 }

func (s tillShop) otherVersion() {
	_, addErr := tasks.Method1[Till, int, string]((*Till).Add, tasks.Task{})("till-v1", 5).Call(s.Context(), s.client)
	_, payErr := tasks.Method2[Till, string, int, int]((*Till).Pay, tasks.Task{})("till-v1", "till-v2", 2).Call(s.Context(), s.client)
	for what, err := range map[string]error{"a result of another type": addErr, "no result": payErr} {
		if !strings.Contains(fmt.Sprint(err), "has succeeded") {
			s.Errorf("%s: the error %v hides that the call has taken effect", what, err)
		}
	}
	s.wantBalance("till-v1", 3)
}

func (s tillShop) repetitions() {
	ctx := s.Context()
	for _, size := range []int{1, 200 << 10} {
		file := func(serial int64) error {
			slip := till.NewSlip(strings.Repeat("x", size), serial)
			slip.Counts = map[string]int{}
			for i := range 50 { // each call sees them in another order
				slip.Counts[fmt.Sprint(i)] = i
			}
			_, err := tillFile("till-r", slip).With(tasks.Task{ID: fmt.Sprint("slip-", size)}).Call(ctx, s.client)
			return err
		}
		s.must(file(1))
		s.must(file(1))
		s.is("another unexported field", file(2), tasks.ErrConflict)
	}
	unique := tasks.Task{Unique: tasks.Unique{Key: "wage", For: time.Hour}}
	for range 2 {
		balance, err := tillAdd("till-r", 3).With(unique).Call(ctx, s.client)
		s.must(err)
		s.equal("result of the key's holder", balance, 3)
	}
	_, err := tillAdd("till-r", 4).With(unique).Call(ctx, s.client)
	s.is("the key of another call", err, tasks.ErrConflict)
}

func (s tillShop) schedules() {
	ctx := s.Context()
	for range 2 {
		s.farm("cron", "add", "--ns", "till-s", "--call", "Till.Add", "--json-input", "1", "json", "@yearly").has(s.T, 0)
		_, err := s.client.Schedule(ctx, tasks.Schedule{Name: "exact", Spec: "@yearly", Task: tillAdd("till-s", 10).Task()})
		s.must(err)
	}
	stored, err := s.client.GetSchedule(ctx, "exact")
	s.must(err)
	_, err = s.client.Schedule(ctx, tasks.Schedule{Name: "copy", Spec: "@yearly", Task: stored.Task})
	s.must(err)
	for _, name := range []string{"json", "exact", "copy"} {
		_, err := s.client.RunSchedule(ctx, name)
		s.must(err)
	}
	s.wantBalance("till-s", 21)
	s.farm("cron", "show", "json").printsPart(s.T, "Till.Add")
}

func (s tillShop) handlers() {
	mux := tasks.NewMux()
	tasks.Declare[string, struct{}]("order", tasks.Task{}).Handle(mux, func(ctx context.Context, to string) (struct{}, error) {
		a := tasks.FromContext(ctx)
		_, added := a.Submit(tillAdd(to, 5).Task())
		_, filed := a.Submit(tillFile(to, till.NewSlip(strings.Repeat("x", 200<<10), 9)).Task())
		if _, err := a.Submit(tillFile(to, till.NewSlip(strings.Repeat("x", 2<<20), 9)).Task()); !errors.Is(err, tasks.ErrLimit) {
			return struct{}{}, fmt.Errorf("too large arguments give %w", err)
		}
		return struct{}{}, errors.Join(added, filed, a.Tx(ctx).Namespace("orders").Set("last", to))
	})
	ctx, stop := context.WithCancel(s.Context())
	stopped := make(chan error)
	go func() { stopped <- s.client.Serve(ctx, mux, tasks.WorkerOptions{}) }()
	defer func() {
		stop()
		<-stopped
	}()
	_, err := tasks.Declare[string, any]("order", tasks.Task{}).Call(ctx, s.client, "till-h")
	s.must(err)
	_, err = tasks.Declare[string, any]("order", tasks.Task{}).Call(ctx, s.client, "other")
	s.is("subtask without a deployment", err, tasks.ErrNotFound)
	s.wantBalance("till-h", 5)
	s.wantSerial("till-h", 9)
	s.farm("get", "orders", "last").prints(s.T, "\"till-h\"\n")
}

func (s tillShop) post(path, key, body string, status int, part string) {
	s.Helper()
	s.request(http.MethodPost, path, key, body, status, part)
}

func (s tillShop) request(method, path, key, body string, status int, part string) {
	s.Helper()
	r, err := http.NewRequestWithContext(s.Context(), method, "http://"+s.nodes.HTTPAddrs()[0]+"/v1/"+path, strings.NewReader(body))
	s.must(err)
	r.Header.Set("Authorization", "Bearer "+cmp.Or(s.token, s.nodes.Token()))
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	r.Close = true
	answer, err := http.DefaultClient.Do(r)
	s.must(err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	s.must(err)
	s.equal("status of "+path, answer.StatusCode, status)
	if !strings.Contains(string(text), part) {
		s.Errorf("%s: the answer lacks %s: %s", path, part, text)
	}
}

func (s tillShop) overHTTP() {
	const call = "namespaces/till-w/call/"
	for range 2 {
		s.post(call+"Till.Add", "web-1", "100", http.StatusCreated, `"value":100`)
		s.post("tasks?wait=1m", "", `{"id":"web-2","namespace":"till-w","call":"Till.Add","inputs":[1],"retries":1}`, http.StatusCreated, `"value":101`)
	}
	s.post(call+"Till.Add", "web-1", "7", http.StatusConflict, "different inputs")
	s.post(call+"Till.Add?wait=0s", "", "1", http.StatusCreated, `"namespace":"till-w"`)
	s.post(call+"Till.Pay", "", `["till-x", 500]`, http.StatusCreated, `"kind":"error","message":"insufficient funds"`)
	s.post(call+"Till.Print", "", "", http.StatusCreated, `"state":"succeeded"`)
	s.post(call+"Till.Print", "", "1", http.StatusCreated, "it takes 0, and the call has 1")
	s.post(call+"Till.Missing", "", "", http.StatusNotFound, "has no method")
	s.post(call+"Add", "", "1", http.StatusBadRequest, "not the name of a method")
	s.post(call+"Till.Add", "", "one", http.StatusBadRequest, "one JSON value")
	s.post("tasks", "", `{"namespace":"till-w","call":"Till.Add","input":1}`, http.StatusBadRequest, "the list inputs")
	s.wantBalance("till-w", 102)
}

func (s tillShop) cells() {
	for _, engine := range []string{"vm", "yaegi"} {
		to := "till-" + engine
		run := func(code string) (*tasks.Info, error) {
			return s.client.Run(s.Context(), tasks.Task{Engine: engine, Source: fmt.Sprintf("import \"farm\"\nto := %q\n%s", to, code)})
		}
		_, err := run(`type Note struct { Text string; Counts map[string]int; serial int64 }
farm.Send(to, "Till.File", Note{Text: "a", serial: 1<<62 + 1})
farm.Send(to, "Till.Add", 5)
farm.Submit(farm.Task{Namespace: to, Call: "Till.Pay", Inputs: []string{farm.Input("till-bank", 2)}})`)
		s.must(err)
		s.wantBalance(to, 3)
		s.wantSerial(to, 1<<62+1)

		info, err := run("type Note struct { Text, extra string }\nfarm.Send(to, \"Till.File\", Note{\"a\", \"lost\"})")
		s.must(err)
		var message string
		s.must(info.Decode(&message))
		if _, err := s.client.Wait(s.Context(), message); !strings.Contains(fmt.Sprint(err), "extra") {
			s.Errorf("%s: a struct of another shape gives %v", engine, err)
		}
		_, err = run(`farm.Send(to, "Till.Missing")`)
		s.is("message to an unknown method", err, tasks.ErrNotFound)
	}
}

func (s tillShop) programs() {
	const source = `package clerk

import "farm"

type Clerk struct{}

func (*Clerk) Pay() {
	farm.Send("till-p", "Till.Add", 1)
	farm.Submit(farm.Task{Namespace: "till-p", Call: "Till.Add", Inputs: []string{"10"}})
}
`
	dir := s.TempDir()
	s.must(os.WriteFile(filepath.Join(dir, "clerk.go"), []byte(source), 0o666))
	program, err := s.client.Build(s.Context(), dir, tasks.BuildOptions{})
	s.must(err)
	_, err = s.client.View("clerk").Run(s.Context(), program.Method("Clerk.Pay"))
	s.must(err)
	s.wantBalance("till-p", 11)
}
