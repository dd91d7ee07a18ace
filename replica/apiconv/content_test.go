package apiconv

import (
	"strings"
	"testing"

	"farm/internal/api"
	"farm/scheduler/record"
)

func TestOtherWorkWithSameID(t *testing.T) {
	submit := func(s *api.Submit) *record.Submit {
		s.Id = "t"
		c, err := Submit(s)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	work := func(change func(*api.Work)) *api.Submit {
		w := &api.Work{Source: "f()", Call: "F", Inputs: [][]byte{[]byte("1"), []byte(`"a"`)}, First: 4,
			Args: map[string]string{"a": "1", "b": "2"}, Files: map[string][]byte{"x": {1}, "y": {2}}, Engine: "ssa"}
		change(w)
		return &api.Submit{Namespace: "c0", Work: w}
	}
	first := submit(work(func(*api.Work) {}))
	task := &record.Task{ID: "t", Namespace: first.Namespace, Kind: first.Kind, Body: first.Body}
	other := work(func(*api.Work) {})
	other.Namespace = "c1"
	for _, c := range []struct {
		request *api.Submit
		want    string // part of the message; empty if the work is the same
	}{
		{work(func(*api.Work) {}), ""},
		{work(func(w *api.Work) { w.Inputs[1] = []byte(` "\u0061"`) }), ""},
		{work(func(w *api.Work) { w.Engine = "yaegi" }), ""},
		{work(func(w *api.Work) { w.Inputs[0] = []byte("1.0") }), "different inputs:"},
		{work(func(w *api.Work) { w.Inputs = w.Inputs[:1] }), "different inputs:"},
		{work(func(w *api.Work) { w.First = 0 }), "different inputs:"},
		{work(func(w *api.Work) { w.Source, w.Args["b"] = "g()", "3" }), "different code and arguments:"},
		{work(func(w *api.Work) { w.Call = "G" }), "different function:"},
		{work(func(w *api.Work) { w.Files["x"] = nil }), "different files:"},
		{other, "different namespace:"},
	} {
		if got := TaskConflict(task, submit(c.request)); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%v: %q, want %q", c.request, got, c.want)
		}
	}
	if got := TaskConflict(&record.Task{ID: "t", Namespace: "c0", Kind: record.Drop}, first); !strings.Contains(got, "different work") {
		t.Errorf("a task that removes a namespace: %q", got)
	}
}
