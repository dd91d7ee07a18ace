package live

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/farm"
	"farm/internal/work/taskopts"
)

// submitter is the task that runs the cells of the tests.
var submitter = ns.TaskInfo{ID: "t1", Namespace: "lab", Attempt: 1, Job: "j"}

func submits(t *testing.T, l *Loaded, src string) (ns.RunResult, error) {
	t.Helper()
	return l.Run(t.Context(), ns.Run{Task: submitter, Source: "import \"farm\"\n" + src})
}

func ids(list []ns.Submission) (out []string) {
	for i := range list {
		out = append(out, list[i].ID)
	}
	return out
}

// TestSubmit checks that the result contains the submitted tasks with all their options.
func TestSubmit(t *testing.T) { onEngines(t, submitWorks) }

func submitWorks(t *testing.T, engine string) {
	r, err := submits(t, newOn(t, engine, LoadOptions{}), `import ("fmt"; "time")
type P struct { X int; Name string }
first := farm.Submit(farm.Task{Source: "1 + 1"})
t := farm.Task{Namespace: "bank", Call: "Pay", Timeout: 3 * time.Second, Delay: time.Minute, Retries: 2, Priority: -1, InJob: true}
t.Inputs = append(t.Inputs, farm.Input("a", P{1, "x"}), farm.Input(5), farm.Input())
t.Args = map[string]string{"k": "v"}
second := farm.Submit(t)
named := farm.Submit(farm.Task{ID: "mine", Source: "x++", Namespace: "bank"})
fmt.Sprintf("%s %s %s %T", first, second, named, t)`)
	if err != nil {
		t.Fatal(err)
	}
	if string(r.JSON) != `"t1/1 t1/2 mine farm.Task"` {
		t.Errorf("the cell sees %s", r.JSON)
	}
	want := []ns.Submission{
		{ID: "t1/1", Source: "1 + 1"},
		{ID: "t1/2", Namespace: "bank", Job: "j", Call: "Pay", Args: map[string]string{"k": "v"}, Options: taskopts.Values{Timeout: 3 * time.Second, Delay: time.Minute, Retries: 2, Priority: -1},
			Inputs: []json.RawMessage{[]byte(`["a",{"X":1,"Name":"x"}]`), []byte("5"), []byte("null")}},
		{ID: "mine", Source: "x++", Namespace: "bank"},
	}
	if !reflect.DeepEqual(r.Submissions, want) {
		t.Errorf("submitted:\n%+v\nwant\n%+v", r.Submissions, want)
	}
}

// TestSameAgain checks that a program can submit itself.
func TestSameAgain(t *testing.T) { onEngines(t, sameAgain) }

func sameAgain(t *testing.T, engine string) {
	src := "import \"farm\"\nfunc F(n int) string {\n\tfarm.Submit(farm.Task{Source: farm.Source(), Call: \"F\", Inputs: []string{farm.Input(n + 1)}})\n\treturn farm.Job()\n}"
	r, err := newOn(t, engine, LoadOptions{}).Run(t.Context(), ns.Run{Task: submitter, Source: src, Call: "F", Inputs: []json.RawMessage{[]byte("1")}, Discard: true})
	if err != nil || len(r.Submissions) != 1 || r.Submissions[0].Source != src || string(r.Submissions[0].Inputs[0]) != "2" || string(r.Results[0].JSON) != `"j"` {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestTaskIsKept checks that a variable can hold a farm.Task, also in another process.
func TestTaskIsKept(t *testing.T) { onEngines(t, taskIsKept) }

func taskIsKept(t *testing.T, engine string) {
	warm, cold := newOn(t, engine, LoadOptions{}), newOn(t, engine, LoadOptions{})
	if _, err := submits(t, warm, `t := farm.Task{Call: "F", Inputs: []string{"1"}, Retries: 3}`); err != nil {
		t.Fatal(err)
	}
	if err := cold.Restore(warm.Items()); err != nil {
		t.Fatal(err)
	}
	r, err := submits(t, cold, `t.Retries++
farm.Submit(t)
t`)
	if err != nil || len(r.Submissions) != 1 || r.Submissions[0].Options.Retries != 4 || r.Submissions[0].Call != "F" || !strings.Contains(string(r.JSON), `"Retries":4`) {
		t.Errorf("%+v %s, %v", r.Submissions, r.JSON, err)
	}
}

// TestSubmitRefused checks that an invalid task fails the run with a clear reason, even if
// the code recovers from the panic.
func TestSubmitRefused(t *testing.T) { onEngines(t, submitRefused) }

func submitRefused(t *testing.T, engine string) {
	private := func(src string) string { return fmt.Sprintf("farm.Submit(farm.Task{Source: %q})", src) }
	for name, c := range map[string]struct{ src, want string }{
		"nothing":       {`farm.Submit(farm.Task{Namespace: "x"})`, "set Source, Call or Handler"},
		"negative":      {`farm.Submit(farm.Task{Source: "1", Retries: -1})`, "out of range"},
		"no call":       {`farm.Submit(farm.Task{Source: "1", Inputs: []string{"1"}})`, "need a Call"},
		"no JSON":       {`farm.Submit(farm.Task{Call: "F", Inputs: []string{"1", "{"}})`, "input 2 is not valid JSON"},
		"type":          {private("x := 1\nx + \"a\""), "submission 1: 2:1: invalid operation"},
		"import":        {private(`import "net"`), `package "net"`},
		"function":      {`farm.Submit(farm.Task{Source: "func F() {}", Call: "G"})`, "G is not a function"},
		"syntax":        {`farm.Submit(farm.Task{Namespace: "x", Source: "n++\nif {"})`, "submission 1: 2:"},
		"its import":    {`farm.Submit(farm.Task{Namespace: "x", Source: "import \"os/exec\""})`, "os/exec"},
		"second":        {private("1") + "\n" + private("undefinedThing"), "submission 2: 1:1: undefined: undefinedThing"},
		"recovered":     {"func() {\n\tdefer func() { recover() }()\n\t" + private("y") + "\n}()\n" + private("1"), "submission 1: 1:1: undefined: y"},
		"in a call":     {"func f() { " + private("y") + " }\nf()", "submission 1: "},
		"too many":      {"for i := 0; i <= 500; i++ {\n\tfarm.Submit(farm.Task{Call: \"F\"})\n}", "501 is over the limit of 500"},
		"too large":     {"import \"strings\"\nfor i := 0; i < 5; i++ {\n\tfarm.Submit(farm.Task{Call: \"F\", Inputs: []string{farm.Input(strings.Repeat(\"x\", 250<<10))}})\n}", fmt.Sprint("is over the limit of ", ns.MaxSubmissionBytes)},
		"a long source": {"import \"strings\"\nfarm.Submit(farm.Task{Source: strings.Repeat(\" \", 300<<10)})", "source: "},
		"from a panic":  {private("1") + "\npanic(\"no\")", "panic: no"},
	} {
		c2 := newOn(t, engine, LoadOptions{})
		began := len(c2.Items())
		r, err := submits(t, c2, "n := 1\n"+c.src)
		if err == nil || !strings.Contains(err.Error(), c.want) || len(r.Submissions) != 0 || len(c2.Items()) != began {
			t.Errorf("%s: %v, want %q; submitted %v", name, err, c.want, ids(r.Submissions))
		}
		var e *ns.SubmitError
		if errors.As(err, &e) == (name == "from a panic") {
			t.Errorf("%s: the error is a %T", name, err)
		}
	}
	r, err := newOn(t, engine, LoadOptions{}).Run(t.Context(), ns.Run{Task: ns.TaskInfo{ID: "t2"}, Source: "import \"farm\"\nfarm.Submit(farm.Task{InJob: true})"})
	if err == nil || !strings.Contains(err.Error(), "does not belong to a job") {
		t.Errorf("a job that there is not: %+v, %v", r, err)
	}
}

// TestNamespaceCellIsNotChecked checks that a cell for a named namespace can use unknown
// names, because they may be declared before it runs.
func TestNamespaceCellIsNotChecked(t *testing.T) { onEngines(t, namespaceCellIsNotChecked) }

func namespaceCellIsNotChecked(t *testing.T, engine string) {
	r, err := submits(t, newOn(t, engine, LoadOptions{}), `farm.Submit(farm.Task{Namespace: "x", Source: "declaredThere(thing)"})`)
	if err != nil || len(r.Submissions) != 1 {
		t.Errorf("%+v, %v", r.Submissions, err)
	}
}

// TestSubmitFromCalls checks function calls that keep no changes. A failed call loses only
// its own submissions. The tasks that the program submits are submitted once, even if the
// program must run again.
func TestSubmitFromCalls(t *testing.T) { onEngines(t, submitFromCalls) }

func submitFromCalls(t *testing.T, engine string) {
	program := `import "farm"
farm.Submit(farm.Task{ID: "program", Call: "F"})
func f(n int) int {
	id := farm.Submit(farm.Task{Call: "F", Inputs: []string{farm.Input(n)}})
	if n == 2 {
		panic(id)
	}
	return n
}`
	var inputs []json.RawMessage
	for n := range 4 {
		inputs = append(inputs, json.RawMessage(fmt.Sprint(n)))
	}
	r, err := newOn(t, engine, LoadOptions{}).Run(t.Context(), ns.Run{Task: ns.TaskInfo{ID: "t1"}, Source: program, Call: "f", Inputs: inputs, Discard: true})
	if err != nil {
		t.Fatal(err)
	}
	if got := ids(r.Submissions); !slices.Equal(got, []string{"program", "t1/2", "t1/3", "t1/4"}) || r.Results[2].Error != "panic: t1/4" && !strings.Contains(r.Results[2].Error, "t1/4") {
		t.Errorf("submitted %q, results %+v", got, r.Results)
	}
	if in := r.Submissions[3].Inputs; string(in[0]) != "3" {
		t.Errorf("the last call submitted %s", in)
	}
}

// TestSubmitFromGoroutines checks that all submissions arrive and have different IDs.
func TestSubmitFromGoroutines(t *testing.T) { onEngines(t, submitFromGoroutines) }

func submitFromGoroutines(t *testing.T, engine string) {
	r, err := submits(t, newOn(t, engine, LoadOptions{}), `import "sync"
var wg sync.WaitGroup
for i := 0; i < 50; i++ {
	wg.Add(1)
	go func() {
		defer wg.Done()
		farm.Submit(farm.Task{Source: "1"})
	}()
}
wg.Wait()`)
	if err != nil {
		t.Fatal(err)
	}
	got := ids(r.Submissions)
	slices.Sort(got)
	if len(slices.Compact(got)) != 50 {
		t.Errorf("submitted %q", got)
	}
}

// TestSubmitStopped checks that a stopped run returns the reason for the stop, whatever it
// submitted.
func TestSubmitStopped(t *testing.T) { onEngines(t, submitStopped) }

func submitStopped(t *testing.T, engine string) {
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err := newOn(t, engine, LoadOptions{}).Run(ctx, ns.Run{Task: submitter, Source: "import \"farm\"\nfunc() {\n\tdefer func() { recover() }()\n\tfarm.Submit(farm.Task{})\n}()\nfor {\n}"})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
}

// TestExitKeepsSubmissions checks that the submissions count if os.Exit(0) ends the cell
// successfully.
func TestExitKeepsSubmissions(t *testing.T) { onEngines(t, exitKeepsSubmissions) }

func exitKeepsSubmissions(t *testing.T, engine string) {
	r, err := submits(t, newOn(t, engine, LoadOptions{}), "import \"os\"\nfarm.Submit(farm.Task{Call: \"F\"})\nos.Exit(0)")
	if err != nil || len(r.Submissions) != 1 {
		t.Errorf("%+v, %v", r.Submissions, err)
	}
}

// TestInputRefusesWhatItMisreads checks that yaegi refuses types that encoding/json would
// encode differently.
func TestInputRefusesWhatItMisreads(t *testing.T) { onEngines(t, inputRefusesWhatItMisreads) }

func inputRefusesWhatItMisreads(t *testing.T, engine string) {
	_, err := submits(t, newOn(t, engine, LoadOptions{}), "type T struct{ a int }\nfarm.Input(1, T{1})")
	if engine == ns.EngineVM { // encoding/json sees the real types
		if err == nil || !strings.Contains(err.Error(), "JSON would drop the field a") {
			t.Errorf("a field with data: %v", err)
		}
		_, err = submits(t, newOn(t, engine, LoadOptions{}), "type T struct{ N, a int; b int `json:\"-\"` }\nfarm.Input(1, T{N: 1, b: 2})")
		if err != nil {
			t.Error(err)
		}
		return
	}
	if _, ok := errors.AsType[*ns.NotAllowedError](err); !ok || !strings.Contains(err.Error(), "unexported field a") {
		t.Errorf("%v", err)
	}
}

// TestTaskIsWhatCellsAreCheckedAgainst checks that the types of package farm have the same
// fields as their declarations for cells.
func TestTaskIsWhatCellsAreCheckedAgainst(t *testing.T) {
	k := cell.NewCompiler()
	env, err := ns.Env(k, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, is := range map[string]reflect.Type{"Task": reflect.TypeFor[farm.Task](), "Unique": reflect.TypeFor[farm.Unique]()} {
		u, err := k.Compile(env, "import \"farm\"\nvar t farm."+name)
		if err != nil {
			t.Fatal(err)
		}
		declared := u.Vars[0].Type.Underlying().(*types.Struct)
		if is.NumField() != declared.NumFields() {
			t.Fatalf("%s: %d fields are declared, there are %d", name, declared.NumFields(), is.NumField())
		}
		for i := range is.NumField() {
			if f, d := is.Field(i), declared.Field(i); f.Name != d.Name() || strings.ReplaceAll(f.Type.String(), "uint8", "byte") != d.Type().String() {
				t.Errorf("%s: field %d is %s %s, and declared as %s", name, i, f.Name, f.Type, d)
			}
		}
	}
}

// TestOldTask checks that a stored farm.Task from a version with fewer fields keeps its
// content.
func TestOldTask(t *testing.T) { onEngines(t, oldTask) }

// oldTasks is the item of such a variable, from a version whose task had eleven fields.
const oldTasks = "AQELW11mYXJtLlRhc2sAAQEIFAGVBGZhcm0EVGFzawsCSUQAAAIJTmFtZXNwYWNlAAACBlNvdXJjZQAAAgRDYWxsAAACBklucHV0cwAAAwRBcmdzAAAEBUluSm9iAAAFB1RpbWVvdXQAAAYFRGVsYXkAAAYHUmV0cmllcwAABwhQcmlvcml0eQAABxEUAhcCAgGGBHRpbWUIRHVyYXRpb24CAAABAQEBAQEBAQAAATEAAAAAAAAGCg=="

func oldTask(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	src := "t := []farm.Task{{Source: \"1\", Retries: 3, Priority: 5}}"
	if _, err := submits(t, l, src); err != nil {
		t.Fatal(err)
	}
	old := maps.Clone(l.Items())
	item, err := base64.StdEncoding.DecodeString(oldTasks)
	if err != nil || bytes.Equal(item, old["v/t"]) {
		t.Fatalf("the type has not changed, %v", err)
	}
	old["v/t"] = item
	again := newOn(t, engine, LoadOptions{})
	if err := again.Restore(old); err != nil {
		t.Fatal(err)
	}
	r, err := submits(t, again, "t[0].Queue = \"q\"\nt[0]")
	if err != nil || !strings.Contains(string(r.JSON), `"Retries":3`) || !strings.Contains(string(r.JSON), `"Queue":"q"`) || !strings.Contains(string(r.JSON), `"Priority":5`) {
		t.Errorf("%s, %v", r.JSON, err)
	}
}

// TestSubmitNamesTheVM checks that both names of the vm select it.
func TestSubmitNamesTheVM(t *testing.T) {
	for _, name := range []string{"vm", "ssa"} {
		r, err := submits(t, newOn(t, ns.EngineVM, LoadOptions{}), fmt.Sprintf(`farm.Submit(farm.Task{Source: "1", Engine: %q})`, name))
		if err != nil || len(r.Submissions) != 1 || r.Submissions[0].Engine != ns.EngineVM {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
}
