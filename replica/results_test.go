package replica

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/scheduler"
	"farm/tasks"
)

const largeProgram = `
import "strings"

var total int

func long(n int) string {
	if n == 3 {
		panic("no")
	}
	return strings.Repeat("x", n)
}

func add(s string) int { total += len(s); return total }
`

// Large results arrive completely at waiting clients, later readers and folds, also after a
// restart.
func TestLargeResults(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	n := startNode(t, dir)
	ctx := testContext(t)
	connect := func() *tasks.Client {
		c, err := tasks.Dial(ctx, n.API())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	c := connect()
	const size = 3 << 20
	value := func(i *tasks.Info, err error) string {
		t.Helper()
		var s string
		if err != nil || i.Decode(&s) != nil {
			t.Fatalf("%v %v", i, err)
		}
		return s
	}
	want := strings.Repeat("ab", size/2)
	source := fmt.Sprintf("import \"strings\"\nstrings.Repeat(\"ab\", %d)", size/2)
	if value(c.Run(ctx, tasks.Task{ID: "v", Source: source})) != want {
		t.Error("the value is not complete")
	}

	inputs := []int{400_000, 1, 500_000, 3, 2_000_000}
	results := func(id string, seq func(func(json.RawMessage, error) bool)) {
		t.Helper()
		i := 0
		for j, err := range seq {
			if failed := inputs[i] == 3; failed != (err != nil) || !failed && len(j) != inputs[i]+2 {
				t.Errorf("%s: result %d has %d bytes, %v", id, i, len(j), err)
			}
			i++
		}
		if i != len(inputs) {
			t.Errorf("%s: %d results", id, i)
		}
	}
	m := c.Map(tasks.Map{ID: "m", Source: largeProgram, Call: "long", FoldNamespace: "sum", FoldCall: "add", Chunk: len(inputs)}, tasks.Values(inputs))
	results("map", m.Results(ctx))
	last, err := m.Fold(ctx)
	if err != nil || string(last.Value) != "2900001" {
		t.Errorf("the fold returned %v, %v", last, err)
	}

	stopNode(t, n)
	n = startNode(t, dir)
	c = connect()
	if value(c.Get(ctx, "v")) != want || value(c.Wait(ctx, "v")) != want {
		t.Error("after a restart the value is not complete")
	}
	results("after a restart", c.JobHandle("m").Results(ctx))
	var failed []string
	for e, err := range c.JobHandle("m").Failures(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		failed = append(failed, string(e.Input))
	}
	if fmt.Sprint(failed) != "[3]" {
		t.Errorf("failed are %v", failed)
	}
	n.store.FSM.View(func(s *scheduler.State) {
		if parts, _ := s.Uploads(); parts > 0 {
			t.Errorf("nothing refers to %d chunks", parts)
		}
	})
}

type person struct {
	Name    string
	Share   float64
	Friend  *person
	Friends map[string]*person
	Any     any
}

// A Go value keeps its shared pointers when it is stored in a variable and read again. Cells
// see the dynamic types of the values in its interfaces.
func TestSetGoValues(t *testing.T) {
	tier.Nightly(t)
	n := startNode(t, t.TempDir())
	ctx := testContext(t)
	c, err := tasks.Dial(ctx, n.API())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ns := c.Namespace("c0")
	a := &person{Name: "a", Share: math.Inf(1), Any: 5}
	b := &person{Name: "b", Friend: a, Friends: map[string]*person{"a": a}}
	a.Friend = b
	if _, err := ns.Exec(ctx, "type person struct { Friend *person; Name string; Share float64; Friends map[string]*person; Any any }\nvar own *person"); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"own", "fresh"} {
		if err := ns.Set(ctx, key, a); err != nil {
			t.Fatal(err)
		}
		var got *person
		if err := ns.Get(ctx, key, &got); err != nil {
			t.Fatal(err)
		}
		if f := got.Friend; got.Name != "a" || !math.IsInf(got.Share, 1) || f.Name != "b" || f.Friend != got || f.Friends["a"] != got {
			t.Errorf("%s: %+v, %+v", key, got, f)
		}
	}
	if i, err := ns.Exec(ctx, "own.Any.(int) + len(own.Friend.Friend.Name)"); err != nil || string(i.Value) != "6" {
		t.Errorf("a cell sees %v, %v", i, err)
	}
	if err := ns.Set(ctx, "own", map[string]any{"Name": 1, "Any": math.NaN()}); err == nil {
		t.Error("a number is taken for a name")
	}
}
