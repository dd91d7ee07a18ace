package main

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"farm/localfarm"
	"farm/tasks"
)

func (s tillShop) reads() {
	ctx := s.Context()
	_, err := tillAdd("till-read1", 7).Call(ctx, s.client)
	s.must(err)
	front := s.front("Till.Add,Till.Refuse,Till.Jam")
	s.farm("queue", "pause", "default").has(s.T, 0)
	defer func() { s.farm("queue", "resume", "default").has(s.T, 0) }()

	balance, err := tillAdd("till-read1", 0).Read(ctx, front.client)
	s.must(err)
	s.equal("balance", balance, 7)
	_, err = tillLast("till-read1").Read(ctx, front.client)
	s.is("another method", err, tasks.ErrDenied)
	_, err = tillAdd("other", 0).Read(ctx, front.client)
	s.is("another namespace", err, tasks.ErrDenied)
	_, err = tillAdd("till-read1", 0).With(tasks.Task{ID: "x"}).Read(ctx, front.client)
	s.is("an ID", err, tasks.ErrInvalid)

	s.farm("call", "--read", "till-read1", "Till.Add", "0").prints(s.T, "7\n")
	s.farm("call", "--read", "--json", "till-read*", "Till.Add", "0").printsPart(s.T, `"namespace":"till-read1"`, `"value":7`)
	s.farm("call", "--read", "till-read1", "Till.Refuse", "no", "2").check(s.T, 1, "", "nono\n")
	s.farm("call", "--read", "--detach", "till-read1", "Till.Add", "0").has(s.T, 2, "cannot have --detach")
	group := s.farm("call", "--read", "till-read0,till-read1", "Till.Add", "0")
	if group.code == 0 || group.out != "till-read1: 7\n" || !strings.Contains(group.err, "there is no object till-read0") {
		s.Errorf("a group with a missing object: %+v", group)
	}

	get := func(path string, status int, part string) {
		s.Helper()
		front.request(http.MethodGet, "namespaces/till-read"+path, "", "", status, part)
	}
	get("1/call/Till.Add?input=1", http.StatusInternalServerError, "changed the field Balance")
	get("1/call/Till.Add?input=0", http.StatusOK, `"value":7`)
	get("1/call/Till.Add?input=x", http.StatusBadRequest, "one JSON value")
	get("1/call/Till.Add", http.StatusUnprocessableEntity, "do not fit")
	get("1/call/Till.Refuse?input="+url.QueryEscape(`["no",1]`), http.StatusUnprocessableEntity, `{"kind":"error","message":"no"}`)
	get("1/call/Till.Jam", http.StatusMethodNotAllowed, "//farm:read")
	get("1/call/Till.Last", http.StatusForbidden, "method Till.Last")
	s.front("Till.Gone").request(http.MethodGet, "namespaces/till-read1/call/Till.Gone", "", "", http.StatusNotFound, `"code":"no-method"`)
	get("0/call/Till.Add?input=0", http.StatusNotFound, "there is no object")

	left, err := s.client.List(ctx, tasks.Filter{Namespace: "till-read*"})
	s.must(err)
	s.equal("tasks", len(left), 1)
	_, err = s.client.Namespace("till-read0").Show(ctx)
	s.is("the missing object", err, tasks.ErrNotFound)
	metrics := metricsOfAllNodes(s.T, s.nodes)
	for _, result := range []string{"succeeded", "failed", "error", "not-found"} {
		if series := `farm_reads_total{deployment="till-*",method="Till.Add",result="` + result; !strings.Contains(metrics, series) {
			s.Errorf("the metrics lack %s", series)
		}
	}

	s.farm("call", "--detach", "--id", "reads", "--rounds", "1", "till-read{0..1}", "Till.Add", "0").has(s.T, 0)
	if r := s.farm("call", "--read", "till-read{0..1}", "Till.Add", "0"); !strings.Contains(r.err, "loop reads has not ended") {
		s.Errorf("a group in the middle of a round: %+v", r)
	}
	s.farm("queue", "resume", "default").has(s.T, 0)
	s.farm("task", "wait", "reads").has(s.T, 0, "has ended")
}

func metricsOfAllNodes(t *testing.T, nodes *localfarm.Cluster) string {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	var all strings.Builder
	for _, address := range nodes.HTTPAddrs() {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/metrics", nil)
		must(err)
		r.Header.Set("Authorization", "Bearer "+nodes.Token())
		r.Close = true
		answer, err := http.DefaultClient.Do(r)
		must(err)
		_, err = io.Copy(&all, answer.Body)
		answer.Body.Close()
		must(err)
	}
	return all.String()
}
