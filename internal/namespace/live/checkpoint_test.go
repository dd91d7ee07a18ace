package live

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

// savedCheckpoints has the checkpoints of one task by input.
type savedCheckpoints map[int][]byte

func (s savedCheckpoints) options() LoadOptions {
	return LoadOptions{
		SaveCheckpoint: func(_ context.Context, input int, data []byte) error { s[input] = data; return nil },
		LoadCheckpoint: func(_ context.Context, input int) ([]byte, error) { return s[input], nil },
	}
}

// The second attempt runs in another instance, which has declared other types before.
func TestCheckpointIsExact(t *testing.T) { onEngines(t, checkpointIsExact) }

func checkpointIsExact(t *testing.T, engine string) {
	for _, c := range []struct{ types, local, set, show, want string }{
		{"type S struct{ N int; hidden []float64; Keys map[int]string }", "", `s = S{1 << 62, []float64{math.NaN(), math.Inf(1)}, map[int]string{3: "\xff"}}`,
			`s.N, s.hidden, len(s.Keys[3])`, "4611686018427387904 [NaN +Inf] 1"},
		{"", "type S struct{ n int }", "s.n = 4", "s.n", "4"},
		{"type S struct{ N int; Next *S } // only vm", "", "s.N = 1; s.Next = &S{N: 2}; s.Next.Next = &s", "s.Next.N, s.Next.Next == &s", "2 true"},
		{"type Unit float64\nfunc (u Unit) Twice() float64 { return 2 * float64(u) }\ntype S struct{ U Unit }\nfunc (s *S) Set() { s.U = 2 }", "", "s.Set()", "s.U.Twice()", "4"},
		{"type In struct{ A int }\ntype S struct{ In; T time.Time; B *big.Int; R *rand.PCG }", "", "s.A = 1; s.T = time.Unix(5, 0); s.B = big.NewInt(9); s.R = rand.NewPCG(1, 2)",
			"s.A, s.T.Unix(), s.B.Int64(), s.R.Uint64() == rand.NewPCG(1, 2).Uint64()", "1 5 9 true"},
		{"type S struct{ N int; Kids []S } // only vm", "", "s.Kids = []S{{N: 3}}", "s.Kids[0].N", "3"},
		{"type S struct{ M map[string]*T }\ntype T struct{ N int; Up *S } // only vm", "", `s.M = map[string]*T{"": {N: 3}}`, `s.M[""].N`, "3"},
		{"type S struct{ V any } // only vm", "", "s.V = int8(3)", "s.V == int8(3)", "true"},
		{"type I interface{ F() }\ntype S struct{ V I } // only vm", "", "", "s.V == nil", "true"},
		{"type P struct{ N int }\ntype S struct{ A, B *P; C [][2]P }", "", "s.A = &P{1}; s.B = s.A; s.C = [][2]P{{{2}, {3}}}", "s.A == s.B, s.C[0][1].N", "true 3"},
		{"type S = []int", "", "s = S{1, 2}", "s", "[1 2]"},
	} {
		source := fmt.Sprintf(`import ("farm"; "fmt"; "math"; "math/big"; "math/rand/v2"; "time")
%s
func Work() string {
	%s
	var s S
	found, err := farm.LoadCheckpoint(&s)
	if err != nil { return err.Error() }
	if found { return fmt.Sprintln(%s) }
	%s
	return fmt.Sprintln(farm.SaveCheckpoint(&s))
}
Work()`, c.types, c.local, c.show, c.set)
		saved, wants := savedCheckpoints{}, []string{"<nil>\n", c.want + "\n"}
		if engine == ns.EngineYaegi && strings.Contains(c.types, "only vm") {
			wants = []string{"farm.LoadCheckpoint: with the engine yaegi a checkpoint cannot have interfaces or recursive types: use other types, or the engine vm"}
		}
		for attempt, want := range wants {
			l := newOn(t, engine, saved.options())
			if attempt > 0 {
				mustRun(t, l, "func Other() int { type S struct{ X int }; return S{1}.X }\nOther()")
			}
			var got string
			if err := json.Unmarshal(mustRun(t, l, source).JSON, &got); err != nil || got != want {
				t.Errorf("%s%s: attempt %d gives %q, %v; want %q", c.types, c.local, attempt+1, got, err, want)
			}
			l.Close()
		}
	}
}

func TestCheckpointAfterEffects(t *testing.T) { onEngines(t, checkpointAfterEffects) }

func checkpointAfterEffects(t *testing.T, engine string) {
	l := newOn(t, engine, savedCheckpoints{}.options())
	defer l.Close()
	mustRun(t, l, "import (\"farm\"; \"fmt\")\ntotal, list := 1, []int{1}\nalias := list\nfunc Add() { total++ }")
	for _, c := range []struct{ before, want string }{
		{"", "<nil>"},
		{"fresh := total + list[0]; fresh++", "<nil>"},
		{"view := list; _ = view", "<nil>"},
		{"total++; total--", "<nil>"},
		{"total++", "changed the variable total"},
		{"Add()", "changed the variable total"},
		{"view := alias; view[0]++", "changed the variable alias or list"},
		{`farm.Submit(farm.Task{Source: "1"})`, "has submitted a task"},
		{`farm.Send("other", "F")`, "has submitted a task"},
	} {
		var got string
		if err := json.Unmarshal(mustRun(t, l, c.before+"\nfmt.Sprint(farm.SaveCheckpoint(1))").JSON, &got); err != nil || !strings.Contains(got, c.want) {
			t.Errorf("after %q: %s, %v; want %s", c.before, got, err, c.want)
		}
	}
	if r := mustRun(t, l, "err := farm.SaveCheckpoint(total); total = 100; kept := farm.SaveCheckpoint(make(chan int)); []bool{err == nil, kept != nil}"); string(r.JSON) != "[true,true]" || r.Delta.Put["v/total"] == nil {
		t.Errorf("a change after the checkpoint: %s, %v", r.JSON, r.Delta)
	}
}

// A patch gives the objects of a variable other numbers than the encoding with which a checkpoint
// compares it.
func TestCheckpointAfterPatch(t *testing.T) { onEngines(t, checkpointAfterPatch) }

func checkpointAfterPatch(t *testing.T, engine string) {
	l := newOn(t, engine, savedCheckpoints{}.options())
	defer l.Close()
	mustRun(t, l, "import (\"farm\"; \"fmt\")\ntype Row struct{ N int }\nrows := map[int]*Row{}\nfor i := 0; i < 100; i++ { rows[i] = &Row{i} }\nlast := rows[99]")
	if engine == ns.EngineVM { // only the engine can decode these values
		mustRun(t, l, "type Box[T any] struct{ V T }\nvar held any = Box[*Row]{last}\nget := func(r *Row) func() int { return func() int { return r.N } }(last)")
	}
	mustRun(t, l, "rows[-1] = &Row{7}")
	for _, discard := range []bool{false, true} {
		for _, c := range []struct{ before, want string }{
			{"_ = rows[3].N", "<nil>"},
			{"rows[3].N++", "the code has changed the variable"},
			{"rows[4], rows[5] = rows[5], rows[4]", "the code has changed the variable"},
		} {
			res, err := l.Run(t.Context(), ns.Run{Source: c.before + "\nfmt.Sprint(farm.SaveCheckpoint(1))", Discard: discard})
			if err != nil {
				t.Fatal(err)
			}
			var got string
			if err := json.Unmarshal(res.JSON, &got); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("after %q with Discard %t: %s, want %s", c.before, discard, got, c.want)
			}
		}
	}
}

func TestCheckpointWithImports(t *testing.T) {
	l := New(savedCheckpoints{}.options())
	defer l.Close()
	(&town{t, l, ns.Imports{}}).play(`
		a> Money := 100
		> import ("farm"; "ns/a"); err := farm.SaveCheckpoint(a.Money); a.Money++; err == nil => true
		> import ("farm"; "ns/a"); a.Money++; panic(farm.SaveCheckpoint(1)) => !changed the variable Money of namespace a
		a> Money => 101`)
}

func TestCheckpointOfEachInput(t *testing.T) { onEngines(t, checkpointOfEachInput) }

func checkpointOfEachInput(t *testing.T, engine string) {
	const source = `import "farm"
var top = farm.SaveCheckpoint(0)
func Work(n int) (int, error) {
	if top == nil { panic("the top level has saved") }
	old := -1
	if _, err := farm.LoadCheckpoint(&old); err != nil { return 0, err }
	err := farm.SaveCheckpoint(n)
	farm.Submit(farm.Task{Source: "1"})
	return old, err
}`
	l := newOn(t, engine, savedCheckpoints{}.options())
	defer l.Close()
	r := ns.Run{Task: ns.TaskInfo{ID: "j.0", Job: "j"}, Source: source, Call: "Work", Inputs: []json.RawMessage{[]byte("5"), []byte("6")}, Discard: true}
	for _, want := range []string{"-1 -1", "5 6"} {
		res, err := l.Run(t.Context(), r)
		if err != nil || fmt.Sprintf("%s %s", res.Results[0].JSON, res.Results[1].JSON) != want {
			t.Fatalf("%+v, %v; want %s", res.Results, err, want)
		}
	}
	r.Task.Namespace, r.Discard = "fold", false
	if _, err := l.Run(t.Context(), r); err == nil || !strings.Contains(err.Error(), "a fold, or a map in a namespace, has no checkpoint") {
		t.Errorf("a fold: %v", err)
	}
}
