package httpapi

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/tasks"
)

func (u user) withToken(role tasks.Role) user {
	token, _, err := u.farm.CreateToken(u.t.Context(), tasks.TokenOptions{Role: role})
	check(u.t, err)
	return u.with("Authorization", "Bearer "+token)
}

// begin sends the header of a request with a body of size bytes, and the first of them.
func (u user) begin(request string, size int, first string) net.Conn {
	method, path, _ := strings.Cut(request, " ")
	conn := must(net.Dial("tcp", u.farm.nodes.HTTPAddrs()[u.node]))(u.t)
	u.t.Cleanup(func() { conn.Close() })
	must(fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		method, Prefix+path, u.header.Get("Authorization"), u.header.Get("Content-Type"), size, first))(u.t)
	return conn
}

// Each route that changes something refuses a token without the role before its body arrives.
func testRoleBeforeBody(t *testing.T, u user) {
	senders := map[int][]user{
		403: {u.withToken(tasks.RoleRead), u.withToken(tasks.RoleWork), u.withToken(tasks.RoleRead).archives()},
		401: {u.with("Authorization", "")},
	}
	for _, rt := range routes {
		if rt.method == http.MethodGet {
			continue
		}
		request := rt.method + " " + strings.NewReplacer("{", "", "}", "").Replace(rt.path)
		for status, users := range senders {
			for _, sender := range users {
				conn := sender.begin(request, 100_000, "")
				if got := lastStatus(t, conn); got != status {
					t.Errorf("%s: status %d, not %d", request, got, status)
				}
			}
		}
	}
	// A client that reads only after it has sent everything gets the answer too.
	const size = 16 << 20
	conn := senders[403][2].begin("POST jobs", size, strings.Repeat("\x00", size))
	if got := lastStatus(t, conn); got != 403 {
		t.Errorf("after the whole body: status %d", got)
	}
}

// lastStatus returns the status of the answer on a connection, and closes the connection.
func lastStatus(t *testing.T, conn net.Conn) int {
	t.Helper()
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	check(t, err)
	check(t, conn.Close())
	_ = answer.Body.Close() // the connection is gone
	return answer.StatusCode
}

// Unfinished bodies hold up neither the requests of their own token, nor the archives of another.
func testSlowSenders(t *testing.T, u user) {
	slow := u.withToken(tasks.RoleRun)
	for range MaxTransfers + 1 {
		slow.begin("POST tasks", 4<<20, strings.Repeat(" ", 2*smallValueBytes))
		slow.archives().begin("POST jobs", 4<<20, pack(t, "a", "1")[:512])
	}
	slow.send("POST tasks", cell("1")+strings.Repeat(" ", 3<<20), 201)
	u.archives().send("POST jobs", pack(t, jobStartName, `{"handler":"absent","inputs":[1]}`), 201)
}

func testLargeBodies(t *testing.T, u user) {
	// Each of these needs the whole share of its token, and gives it back before it waits.
	padded := `{"id":"padded","handler":"absent"}` + strings.Repeat(" ", 4<<20-100)
	u.begin("POST tasks?wait=10m", len(padded), padded)
	for found := false; !found; {
		_, err := u.farm.Get(t.Context(), "padded")
		found = err == nil
	}
	u.send("POST tasks", padded, 201)
	job := `{"handler":"absent","inputs":[ {"a" : [1, "],\""]} ]}`
	u.archives().send("POST jobs", pack(t, jobStartName, job+strings.Repeat(" ", MaxStartBytes-len(job))), 201, `"inputs":1`)
	u.archives().send("POST jobs", pack(t, jobStartName, job+strings.Repeat(" ", MaxStartBytes)), 413, "job.json has")
	u.archives().send("POST jobs", pack(t, jobStartName, `{"command":[""`+strings.Repeat(`,""`, MaxElements)+`]}`), 413, "elements")
	u.send("POST jobs", `{"handler":"absent","inputs":{}}`, 400, "the field inputs cannot be a JSON object")
	u.send("GET tasks", strings.Repeat("1", 1<<20), 400, "no body")
}

func TestBudgetLeavesCreditForOtherTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newNamedBudget(10, "room"), t.Context()
		first := must(b.take(ctx, tokenKey{1}, 1000))(t) // more than the whole budget runs alone in its share
		if _, err := b.take(ctx, tokenKey{1}, 1); statusOf(err) != http.StatusServiceUnavailable {
			t.Errorf("beyond the share: %v", err)
		}
		second := must(b.take(ctx, tokenKey{2}, 5))(t)
		if _, err := b.take(ctx, tokenKey{3}, 1); statusOf(err) != http.StatusServiceUnavailable {
			t.Errorf("beyond the budget: %v", err)
		}
		time.AfterFunc(MaxBudgetWait/2, first)
		must(b.take(ctx, tokenKey{3}, 5))(t)()
		first() // has no further effect
		second()
		must(b.take(ctx, tokenKey{1}, 5))(t)
		must(b.take(ctx, tokenKey{2}, 5))(t)
	})
}

// A body waits for memory, also on a node that has no temporary folder.
func TestBodiesReserveMemory(t *testing.T) {
	for _, temp := range []string{t.TempDir(), "/absent"} {
		t.Setenv("TMPDIR", temp)
		synctest.Test(t, func(t *testing.T) {
			body, shared := strings.Repeat("1", 3<<20), newBudgets()
			receive := func() (*call, error) {
				r := httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/", strings.NewReader(body))
				c := &call{budgets: shared, w: httptest.NewRecorder(), r: r, source: &requestBody{from: r.Body}}
				return c, c.receiveBody(route{body: wholeBody})
			}
			first := must(receive())(t)
			if string(first.body) != body {
				t.Errorf("the body has %d bytes", len(first.body))
			}
			if _, err := receive(); statusOf(err) != http.StatusServiceUnavailable {
				t.Errorf("a second body: %v", err)
			}
			first.dropBody()
			must(receive())(t)
		})
	}
}

func TestTinyInputsNeedLittleMemory(t *testing.T) {
	c := &call{body: []byte(`{"handler":"h","inputs":[1` + strings.Repeat(",1", 1<<19) + "]}")}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	var s JobStart
	check(t, c.decode(&s))
	_, _, err := s.toMap(&archive{})
	check(t, err)
	runtime.ReadMemStats(&after)
	if n := (after.TotalAlloc - before.TotalAlloc) / uint64(len(c.body)); n > 8 {
		t.Errorf("each byte of the body needs %d bytes", n)
	}
}

func randomJSON(rnd *rand.Rand, depth int) any {
	switch kind := rnd.IntN(4); {
	case kind == 0 || depth == 0:
		return []any{nil, 1.5, true, "", `\`, `"`, `",]} <`, `\"[{:`}[rnd.IntN(8)]
	case kind == 1:
		return map[string]any{`a"`: randomJSON(rnd, depth-1), ",": randomJSON(rnd, depth-1)}
	}
	list := []any{}
	for range rnd.IntN(4) {
		list = append(list, randomJSON(rnd, depth-1))
	}
	return list
}

func TestListsAgreeWithPackageJSON(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		values := make([]any, rnd.IntN(5))
		for i := range values {
			values[i] = randomJSON(rnd, 3)
		}
		text := must(json.MarshalIndent(values, "", "\t"))(t)
		var want []json.RawMessage
		check(t, json.Unmarshal(text, &want))
		if got := jsonList(text).slice(); !reflect.DeepEqual(got, want) {
			t.Fatalf("%s has the elements %s", text, got)
		}
		i := 0
		for got, err := range jsonList(text).compacted {
			if err != nil || string(got) != string(must(plainjson.Marshal(want[i]))(t)) {
				t.Fatalf("element %d of %s is %s: %v", i, text, got, err)
			}
			i++
		}
		cut := `{"a":` + string(text[:rnd.IntN(len(text))]) + `,"}`
		check(t, checkElements([]byte(cut)))
	}
}

// A request reads a large result only when it has the memory, also after a wait.
func testResultsReserveMemory(t *testing.T, u user) {
	h := must(u.farm.Submit(t.Context(), tasks.Task{Source: "import \"strings\"\nstrings.Repeat(\"x\", 1<<20)"}))(t)
	shared := newBudgets()
	const size = 1 << 20 * memoryPerResultByte
	c := &call{ctx: t.Context(), r: httptest.NewRequest(http.MethodGet, "/", nil), farm: u.farm.Client, budgets: shared, wait: time.Minute}
	must(c.awaitTask(h.ID, "", h.Wait))(t)
	if shared.results.budget.TryTake(c.token, MaxResultMemory/2-size+1) != nil {
		t.Fatal("the result has reserved too little")
	}
	c.dropResult()
	if shared.results.budget.TryTake(c.token, MaxResultMemory) == nil {
		t.Error("the memory is not free again")
	}
}

// On a small node, one large variable takes the whole share of its token, and still gets through.
func testVariablesReserveMemory(t *testing.T, u user) {
	check(t, u.farm.Namespace("reserving").Set(t.Context(), "text", strings.Repeat("x", 2<<20)))
	shared := newBudgets()
	shared.values = newNamedBudget(16<<20, "memory")
	c := &call{ctx: t.Context(), w: httptest.NewRecorder(), r: httptest.NewRequest(http.MethodGet, "/", nil), farm: u.farm.Client, budgets: shared}
	c.r.SetPathValue("namespace", "reserving")
	c.r.SetPathValue("key", "text")
	check(t, getVariable(c))
	if shared.values.budget.TryTake(c.token, 1) != nil {
		t.Error("the variable has reserved too little")
	}
}
