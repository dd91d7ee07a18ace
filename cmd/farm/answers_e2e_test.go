package main

import (
	"net/http"
	"strings"

	"farm/internal/testutil/till"
	"farm/tasks"
)

// front returns the shop as a new token with the role call sees it through the library and HTTP.
func (s tillShop) front(methods string) tillShop {
	s.Helper()
	created := s.farm("token", "create", "--role", "call", "--ns", "till-*", "--method", methods)
	created.has(s.T, 0)
	s.token = strings.TrimSpace(created.out)
	var err error
	s.client, err = tasks.Options{Token: s.token}.Dial(s.Context(), s.nodes.Addrs()...)
	s.must(err)
	s.Cleanup(func() { s.client.Close() })
	return s
}

func (s tillShop) finalAnswers() {
	const pay, input = "namespaces/till-a/call/Till.Pay", `["till-b", 100]`
	s.farm("task", "remove", "--all").has(s.T, 0)
	front := s.front("Till.Pay")
	front.post(pay, "declined", input, http.StatusCreated, "insufficient funds")
	front.post(pay+"?wait=0s", "no-wait", input, http.StatusCreated, "no-wait")
	_, err := tillPay("till-a", "till-b", 100).With(tasks.Task{ID: "submitted"}).Submit(s.Context(), front.client)
	s.must(err)
	s.submit("till-a", "Pay", "--json-input", `["till-b", 1]`, "--detach", "--id", "detached").has(s.T, 0)
	s.submit("till-a", "Pay", "--json-input", `["till-b", 2]`).has(s.T, 1)
	s.submit("till-a", "Forward", "--json-input", `"till-a"`, "--id", "sender").has(s.T, 0)
	s.submit("till-a", "Add", "--json-input", "1000").has(s.T, 0)
	s.wantFailures(1, 3)
	s.farm("task", "list", "--state", "unconfirmed", "-o", "{{.id}}").prints(s.T, "detached\nsubmitted\nno-wait\n")

	s.farm("task", "retry", "--all", "--state", "unheard").check(s.T, 0, "sender/1\n", "farm: retried 1 task\n")
	s.wantBalance("till-a", 1000)
	s.farm("task", "retry", "--all").has(s.T, exitRefused, "left out 2 tasks with cautions", "2 seen", "--accept seen")
	s.farm("task", "retry", "--all", "--accept", "seen").has(s.T, 0, "left out 3 calls with a final answer")
	s.wantBalance("till-a", 997)
	front.post(pay, "declined", input, http.StatusCreated, "insufficient funds")
	s.farm("task", "remove", "--all", "--state", "unconfirmed").has(s.T, 0, "removed 2 tasks")
	s.wantFailures(1, 0)
}

func (s tillShop) leavingCallers() {
	ctx, front := s.Context(), s.front("Till.Pay")
	s.must(s.client.PauseQueue(ctx, tasks.DefaultQueue))
	front.post("namespaces/till-left/call/Till.Pay?wait=1ms", "left", `["till-b", 1]`, http.StatusCreated, "queued")
	s.must(s.client.ResumeQueue(ctx, tasks.DefaultQueue))
	s.wantBalance("till-left", 0)
	s.farm("task", "remove", "--ns", "till-left", "--state", "unconfirmed").has(s.T, 0, "removed 1 task")
}

func (s tillShop) roleCall() {
	ctx, front := s.Context(), s.front("Till.Add,Till.File")
	balances, err := tasks.CallEach[int](ctx, front.client.View("till-k1", "till-k2"), tasks.Method("Till.Add", 10))
	s.must(err)
	s.equal("balances", balances, []int{10, 10})
	length, err := tillFile("till-k1", till.NewSlip(strings.Repeat("x", 3<<20), 1)).Call(ctx, front.client)
	s.must(err)
	s.equal("length of a large argument", length, 3<<20)

	_, err = front.client.Run(ctx, tasks.Task{Namespace: "till-k1", Source: "Balance++"})
	s.is("a cell", err, tasks.ErrDenied)
	_, err = front.client.Run(ctx, tasks.Task{Namespace: "till-k1", Call: "Till.Add", Args: map[string]string{"fee": "0"}})
	s.is("a named argument", err, tasks.ErrDenied)
	s.submit("till-k1", "Add", "--json-input", "0", "--id", "foreign").has(s.T, 0)
	_, err = front.client.Get(ctx, "foreign")
	s.is("the call of another token", err, tasks.ErrDenied)
	status, err := front.client.PeekStatus(ctx, true)
	s.must(err)
	s.equal("visible workers", len(status.Workers), 0)

	front.post("tasks?wait=1m", "", `{"namespace":"till-k1","call":"Till.Add","inputs":[1]}`, http.StatusCreated, `"value":11`)
	front.post("namespaces/till-k1/call/Till.Last", "", "", http.StatusForbidden, "method Till.Last")
	front.post("namespaces/till-k1/exec", "", "Balance++", http.StatusForbidden, "role call")
	s.farm("token", "create", "--role", "run", "--method", "Till.Add").has(s.T, 2, "--role call")
	s.farm("token", "create", "--role", "call", "--method", "Add").has(s.T, 2, "matches no method")
}
