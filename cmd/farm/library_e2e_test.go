package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// dialNewFarm starts a farm in dir and returns a client of it.
func dialNewFarm(t *testing.T, dir string) *tasks.Client {
	t.Helper()
	c, err := tasks.Dial(t.Context(), startFarm(t, dir).Addrs()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestSetKeepsFloats(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ns := dialNewFarm(t, t.TempDir()).Namespace("a")
	if _, err := ns.Exec(t.Context(), "import \"fmt\"\nvar old int\nvar own T\ntype T int\n"+
		"func (t *T) UnmarshalJSON(b []byte) error { *t = T(len(b)); return nil }"); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		key   string
		value any
		want  string
	}{
		{"f", 2.0, "float64 2"},
		{"short", []float32{2, 0.1}, "[]float64 [2 0.1]"},
		{"list", []float32{1, 2}, "[]float64 [1 2]"},
		{"byName", map[string]float64{"a": 1}, "map[string]float64 map[a:1]"},
		{"tagged", struct {
			X float64 `json:"x"`
			Y float64 `json:"y,omitempty"`
			z int
		}{X: 1}, "map[string]float64 map[x:1]"},
		{"old", 2.0, "int 2"},
		{"own", 2.5, "main.T 3"},
	} {
		if err := ns.Set(t.Context(), x.key, x.value); err != nil {
			t.Fatal(err)
		}
		info, err := ns.Exec(t.Context(), `fmt.Sprintf("%T %[1]v", `+x.key+")")
		if err != nil {
			t.Fatal(err)
		}
		if string(info.Value) != fmt.Sprintf("%q", x.want) {
			t.Errorf("%s is %s, want %s", x.key, info.Value, x.want)
		}
	}
	err := ns.Set(t.Context(), "hidden", struct{ X, z float64 }{X: 1, z: 1})
	if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "the unexported field z") {
		t.Errorf("an unexported field with data: %v", err)
	}
}

func TestLibraryAcceptsEngineVM(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	c, ctx := dialNewFarm(t, t.TempDir()), t.Context()
	task := tasks.Task{Engine: "vm", Source: "1"}
	if _, err := c.Run(ctx, task); err != nil {
		t.Error(err)
	}
	for _, err := range c.Map(tasks.Map{Engine: "vm", Source: "func F(n int) int { return n }", Call: "F"}, tasks.Values([]int{1})).Results(ctx) {
		if err != nil {
			t.Error(err)
		}
	}
	if s, err := c.Schedule(ctx, tasks.Schedule{Name: "s", Spec: "0 0 1 1 *", Task: task}); err != nil || s.Task.Engine != "ssa" {
		t.Errorf("schedule: %+v, %v", s, err)
	}
	if _, err := c.Run(ctx, tasks.Task{Source: "import \"farm\"\nfarm.Submit(farm.Task{Engine: \"vm\", Source: \"1\"})"}); err != nil {
		t.Error(err)
	}
	if _, err := c.Run(ctx, tasks.Task{Engine: "nope", Source: "1"}); err == nil || !strings.Contains(err.Error(), "use vm or yaegi") {
		t.Errorf("unknown engine: %v", err)
	}
}
