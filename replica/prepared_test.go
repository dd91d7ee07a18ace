package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace/form"
	"farm/internal/value/gotypes"
	"farm/tasks"
)

func dialLibrary(t *testing.T, n *Node) *tasks.Client {
	t.Helper()
	c, err := tasks.Dial(testContext(t), n.API())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestLargeSetsOfTheLibrary(t *testing.T) {
	ctx, n := testContext(t), startNode(t, t.TempDir())
	c, raw := dialLibrary(t, n), dial(t, n.API())
	group, list := c.View("a", "b"), tasks.DeclareVar[[]float64]("x")
	numbers := make([]float64, 600_000)
	for i := range numbers {
		numbers[i] = float64(i)
	}
	expect := func(what string, err error, versions int) {
		t.Helper()
		got, gatherErr := list.Gather(ctx, group)
		if err := errors.Join(err, gatherErr); err != nil || !slices.Equal(got, numbers) || len(raw.history("a")) != versions {
			t.Fatalf("%s: %d numbers in version %d, %v", what, len(got), len(raw.history("a")), err)
		}
	}
	expect("scatter", list.Scatter(ctx, group.WithID("start"), numbers), 1)
	expect("the same value", list.Scatter(ctx, group, numbers), 1)
	half, _ := json.Marshal(numbers[:len(numbers)/2])
	expect("the same value as JSON", c.Namespace("a").SetJSON(ctx, "x", half), 1)

	first := slices.Clone(numbers)
	numbers[len(numbers)/2-1] = -1
	expect("the same first chunk", list.Scatter(ctx, group, numbers), 2)
	expect("a receipt", list.Scatter(ctx, group.WithID("start"), first), 2)
	if err := list.Scatter(ctx, group.WithID("start"), numbers); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("another value for the ID: %v", err)
	}

	wrong := strings.Replace(string(half), ",7,", `,"seven",`, 1)
	if err := c.Namespace("a").SetJSON(ctx, "x", []byte(wrong)); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "$[7]") {
		t.Errorf("a text among the numbers: %v", err)
	}
	integers := make([]int64, len(numbers))
	integers[len(integers)-1] = 1<<53 + 1
	if err := group.ScatterArray(ctx, "x", integers); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("an integer that is no float: %v", err)
	}
	expect("the refusals", nil, 2)

	padded := "[1" + strings.Repeat(" ", chunk.LargeBytes) + "]"
	if err := c.Namespace("a").SetJSON(ctx, "small", []byte(padded)); err != nil || raw.get("a", "small") != "[1]" {
		t.Errorf("JSON that shrinks: %v", err)
	}
}

// The description of a type can be longer than the first chunk, as for the objects of Kubernetes.
func TestLargeSetOfALongType(t *testing.T) {
	n := startNode(t, t.TempDir())
	c, raw := dialLibrary(t, n), dial(t, n.API())
	source := fmt.Sprintf("type T struct{ N int `doc:%q` }; var x []T", strings.Repeat("a", chunk.MaxFirstBytes))
	succeeded(t, "the declaration", raw.cell("declare", "a", source))
	rows := "[" + strings.Repeat(`{"N":1234567},`, 100_000) + `{"N":7}]`
	if err := c.Namespace("a").SetJSON(testContext(t), "x", []byte(rows)); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		if task := raw.cell(fmt.Sprint("add", i), "a", "x[100000].N++; x[100000].N"); string(task.Value) != fmt.Sprint(8+i) {
			t.Errorf("%v", task)
		}
	}
}

// The ID of a repeatable set covers the elements of an array, which stay in the memory of the
// caller.
func TestRequestWithAnotherLargeArray(t *testing.T) {
	ctx, ns := testContext(t), dialLibrary(t, startNode(t, t.TempDir())).Namespace("a")
	numbers := make([]float64, 100_000)
	if err := ns.SetArrayAs(ctx, "request", "x", numbers); err != nil {
		t.Fatal(err)
	}
	numbers[99_999] = 1
	if err := ns.SetArrayAs(ctx, "request", "x", numbers); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("another array: %v", err)
	}
}

func TestWrongPreparedItemsAreRefused(t *testing.T) {
	n := startNode(t, t.TempDir())
	c, pc := dial(t, n.API()), partsClient(t, n.API())
	encode := func(v any) []byte {
		unit, err := gotypes.Exact.Encode(reflect.ValueOf(v))
		if err != nil {
			t.Fatal(err)
		}
		return unit
	}
	sets := 0
	set := func(p *api.PreparedItem, item []byte, change func(*chunk.Manifest)) *api.Reply {
		if item != nil {
			m, chunks := transfer.SplitVariable(item, chunk.Long)
			if err := transfer.Upload(testContext(t), pc, "", chunks); err != nil {
				t.Fatal(err)
			}
			if change != nil {
				change(&m)
			}
			p.Item = transfer.EncodeManifest(&m)
		}
		sets++
		return c.call(&api.Call{Op: &api.Call_Set{Set: &api.SetKey{Id: fmt.Sprint("s", sets), Namespace: "a", Key: "x", Prepared: p}}})
	}
	succeeded(t, "the first value", c.set("first", "a", "x", "[true]").GetTask())
	f := form.Form(set(&api.PreparedItem{}, nil, nil).GetVariable().GetUnit())
	unit := encode(make([]bool, 3<<20))
	head := f.HeadFor(unit)
	sound := slices.Concat(head, unit)
	for name, x := range map[string]struct {
		item   []byte
		change func(*chunk.Manifest)
	}{
		"a wrong bool at the end": {item: append(slices.Clone(sound[:len(sound)-1]), 2)},
		"a missing byte":          {item: sound[:len(sound)-1]},
		"another type":            {item: slices.Concat(head, encode(make([]byte, 1<<20)))},
		"no head":                 {item: unit},
		"only a head":             {item: head},
		"a wrong size":            {sound, func(m *chunk.Manifest) { m.Size++ }},
		"a size below the head":   {sound, func(m *chunk.Manifest) { m.Size = 1 }},
		"a further chunk":         {sound, func(m *chunk.Manifest) { m.Chunks = append(m.Chunks, m.Chunks[0]) }},
		"a missing chunk":         {sound, func(m *chunk.Manifest) { m.Chunks[1][0]++ }},
		"a file as first chunk":   {sound, func(m *chunk.Manifest) { m.Chunks = m.Chunks[1:] }},
	} {
		if r := set(&api.PreparedItem{Form: f}, x.item, x.change); r.Error.GetCode() != api.Code_INVALID || c.get("a", "x") != "[true]" {
			t.Errorf("%s: %v", name, r)
		}
	}
	floats := slices.Concat(form.Typed("[]float64", nil, false).HeadFor([]byte{0}), encode(make([]float64, 600_000)))
	succeeded(t, "the removal", c.call(&api.Call{Op: &api.Call_Delete{Delete: &api.DeleteKey{Id: "d", Namespace: "a", Key: "x"}}}).GetTask())
	cutShort := func(m *chunk.Manifest) { m.Chunks = m.Chunks[:len(m.Chunks)-1] } // the check reads only the first chunk of floats
	if r := set(&api.PreparedItem{Form: form.Inferred()}, floats, cutShort); r.Error.GetCode() != api.Code_INVALID {
		t.Errorf("floats without their last chunk: %v", r)
	}
	succeeded(t, "the first value again", c.set("again", "a", "x", "[true]").GetTask())
	if r := set(&api.PreparedItem{Form: form.Inferred()}, sound, nil); !slices.Equal(r.GetVariable().GetUnit(), f) || c.get("a", "x") != "[true]" {
		t.Errorf("an outdated form: %v", r)
	}
	succeeded(t, "the sound item", set(&api.PreparedItem{Form: f}, sound, nil).GetTask())
	if task := c.cell("e", "a", "len(x)"); string(task.Value) != fmt.Sprint(3<<20) {
		t.Errorf("%v", task)
	}
}
