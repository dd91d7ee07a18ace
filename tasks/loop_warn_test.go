package tasks

import (
	"slices"
	"strings"
	"testing"
	"time"

	"farm/api"
	"farm/internal/dev/faketime"
	"farm/internal/work/remark"
	"farm/tasks/internal/fake"
)

func TestKeepsResultsOfLoop(t *testing.T) {
	version := func(task, change, variable string) VersionChanges {
		return VersionChanges{Task: task, Items: []ItemChange{{Name: variable, Variable: true, Change: change}}}
	}
	setup, part, message := version("heat-setup", "added", "u"), version("heat/r9-0-1", "changed", "u"), version("heat/r9-1-1/0", "changed", "sum")
	large := version("heat/r9-0-1", "changed", "sum")
	large.Partial = true
	for name, c := range map[string]struct {
		history []VersionChanges
		want    bool
	}{
		"a new namespace":              {nil, false},
		"only the setup":               {[]VersionChanges{setup}, false},
		"another loop":                 {[]VersionChanges{version("heat2/r9-0-1", "changed", "u")}, false},
		"a skipped setup":              {[]VersionChanges{message, part, setup}, true},
		"a new parameter":              {[]VersionChanges{version("set", "changed", "rate"), part}, true},
		"a new setup":                  {[]VersionChanges{version("again", "changed", "u"), message, part}, false},
		"an analysis of a large state": {[]VersionChanges{version("look", "added", "mean"), large}, true},
		"a new setup of a large state": {[]VersionChanges{version("again", "changed", "u"), large}, false},
	} {
		if got := keepsResultsOfLoop(c.history, "heat"); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// clientOfLoop returns the client of a farm that answers all calls except the status with one loop.
func clientOfLoop(t *testing.T, x *api.Step) *Client {
	return dialFake(t, Options{}, fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
		if c.GetStatus() == nil {
			return &api.Reply{Result: &api.Reply_Step{Step: x}}
		}
		return fake.Default(n, st, c)
	}))
}

func TestWarningsOfALostInterval(t *testing.T) {
	const slow = "stores after each task"
	for _, row := range []struct {
		state State
		done  uint64
		every time.Duration
		want  []string
	}{
		{state: Running, want: []string{slow}},
		{state: Running, every: time.Second},
		{state: Cancelled},
		{state: Failed},
		{state: Succeeded, done: 9},
	} {
		faketime.Test(t, func(t *testing.T) {
			x := &api.Step{Id: "heat", Age: 1, State: string(row.state), Rounds: 9, Done: row.done, StoreEvery: int64(time.Minute)}
			c := clientOfLoop(t, x)
			var told []string
			ctx := remark.To(t.Context(), func(text string) { told = append(told, text) })
			task := &Task{ID: "heat", Args: map[string]string{"rate": "2"}}
			_, err := (&View{c: c}).warnBeforeLoop(ctx, task, &StepOptions{Rounds: 9, StoreEvery: row.every})
			if err != nil || !slices.EqualFunc(told, row.want, strings.Contains) {
				t.Errorf("%+v: the warnings are %q (%v)", row, told, err)
			}
		})
	}
}
