package methods

import (
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"testing"

	"farm/chaos/methods/model"
	"farm/internal/base/wire/changes"
	"farm/internal/base/wire/frame"
	"farm/internal/program/protocol"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestArgumentsAndResultsAreExact(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	view := shared.client.View(u.ns.Name(), u.ns.Name()+"b")
	for _, length := range []int{1, 20_000, 400_000} {
		sent := model.Exact{Numbers: make([]float64, length), Any: int64(math.MaxInt64), Big: big.NewInt(5)}.Hide("\xff")
		sent.Numbers[length-1] = math.Inf(-1)
		task := u.program.Method("Tool.Echo", sent)
		task.ID = tasks.NewID()
		got, err := tasks.CallEach[model.Exact](t.Context(), view, task)
		if err != nil || !reflect.DeepEqual(got, []model.Exact{sent, sent}) {
			t.Fatalf("%d numbers do not return unchanged: %v", length, err)
		}
		other := u.program.Method("Tool.Echo", sent.Hide("other"))
		other.ID = task.ID
		if _, err := view.Run(t.Context(), other); !errors.Is(err, tasks.ErrConflict) {
			t.Errorf("the same ID with other arguments: %v", err)
		}
	}
}

func TestProcessStaysWarm(t *testing.T) {
	tier.Gate(t)
	var users []*user
	for range 8 { // more than the processes that wait for other tasks
		users = append(users, newUser(t))
	}
	calls := func(u *user, want int) {
		t.Helper()
		task := u.task("Tool.Calls")
		task.Labels = map[string]string{"node": "a"}
		if got := u.run(task).Value; string(got) != strconv.Itoa(want) {
			t.Fatalf("the cache has seen %s calls, want %d", got, want)
		}
	}
	for round := range 3 {
		for _, u := range users {
			calls(u, round+1)
		}
	}
	u := users[0]
	u.cell("3", "other := max; other")
	calls(u, 4)
	u.cell("", "Rate++")
	calls(u, 1)
	before := u.version()
	u.run(u.task("Tool.Echo", model.Exact{}))
	if u.version() != before {
		t.Error("a call without a change has created a version")
	}
}

// After a removal the worker loads the namespace again, and then lacks the bytes that the warm
// process patches.
func TestWarmProcessPatchesAReloadedField(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	task := u.task("Buffer.Bump")
	task.Labels = map[string]string{"node": "a"}
	for _, want := range []string{"[1,1]", "[2,2]", "[3,3]"} {
		if got := u.run(task).Value; string(got) != want {
			t.Fatalf("the byte and the calls of the process are %s, want %s", got, want)
		}
		u.must(u.ns.Set(t.Context(), "other", 1))
		u.must(u.ns.Delete(t.Context(), "other"))
	}
}

func TestFilesAndForeignTypes(t *testing.T) {
	tier.Gate(t)
	for _, engine := range []string{"vm", "yaegi"} {
		u := newUser(t)
		u.run(tasks.Task{Namespace: u.ns.Name(), Source: "other := 1", Engine: engine})
		task := u.task("Tool.Load", "words.txt")
		task.Files, task.KeepFiles = map[string][]byte{"words.txt": []byte("to be")}, true
		dir := t.TempDir()
		err := shared.client.SaveFiles(t.Context(), u.run(task).ID, dir)
		u.must(err)
		if text, _ := os.ReadFile(filepath.Join(dir, "loud.txt")); string(text) != "TO BE" {
			t.Errorf("the created file has %q", text)
		}
		u.cell(`"bewords.txtwords.txt"`, "Place.Line++; Words.List[other] + Place.Filename + Pair.First")
		if engine == "vm" { // yaegi refuses such a value
			u.cell("8", "Any.(*Entry).Amount++; Any.(*Entry).Amount")
		}
		task = u.task("Tool.Load", "source/tool.go")
		u.fails("no such file", task)
		task.Grants = []string{"read:source"}
		u.run(task)
		u.cell(`"model"`, "Words.List[Place.Line]")
	}
}

func TestFieldsAdoptVariables(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	u.cell("", "Rate, Points := 2, [][]int{{1, 2}, {3, 4, 5}}")
	task := tasks.Task{Namespace: u.ns.Name(), Program: u.program, Call: "Tool.Scale", Inputs: []json.RawMessage{[]byte("[1,0]")}}
	u.fails("3 elements do not fit", task)
	u.cell("", "Points[1] = Points[1][:2]; func twice() int { return 2 * Rate }")
	u.fails("twice", task)
	u.must(u.ns.Delete(t.Context(), "twice"))
	if got := u.run(task).Value; string(got) != "6" {
		t.Errorf("the result is %s, want 6", got)
	}
	u.cell("0.5", "Rate / Points[1][1]")
	for _, alias := range []string{"Alias", "alias"} { // before and after the field in their unit
		u.cell("", alias+" := Points[:1]")
		u.fails("Points shares memory with the variable "+alias, task)
		u.cell("", alias+" = nil")
		u.run(task)
	}
}

func TestEditedCode(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	u.call("1", "Grown.Step")
	u.call("", "Retyped.Step")
	u.call("1", "Account.Open", 1)
	u.cell("", "saved := Notes; func (n NotesType) Size() int { return len(n.Text) }")

	u.program = shared.second
	u.fails("add the line Gone struct{}", u.task("Grown.Step"))
	u.must(u.ns.Delete(t.Context(), "Gone"))
	u.call("12", "Grown.Step")
	u.fails("the variable has the type string", u.task("Retyped.Step"))
	u.cell("", "Data := []byte(Data)")
	u.call("4", "Retyped.Step")
	u.call("1", "Account.Mark", 5)
	u.cell("6", "Notes.Marks[0] + len(saved.Marks) + saved.Size()")

	u.program = shared.first
	u.fails("saved still holds a value", u.task("Account.Book", 1))
	u.must(u.ns.Delete(t.Context(), "saved"))
	u.fails("field Marks is gone from NotesType, and the line Marks struct{}", u.task("Account.Book", 1))
}

// Two versions of a program take turns, as in a rolling deploy.
func TestVersionsSideBySide(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	u.call(`[1,5,"a"]`, "Ledger.Add", 5)
	u.program = shared.second
	u.call(`[2,6,"ab"]`, "Ledger.Add", 1)
	u.cell(`[0.5,true,"ab",{}]`, "[]any{Calls / 4, Last == Lines[0], Owner.Address.Street, Index}")
	u.program = shared.first
	u.call(`[3,6,"aba"]`, "Ledger.Add", 7)
	u.program = shared.second
	u.call(`[4,7.5,"abab"]`, "Ledger.Add", 0.5)
	u.program = shared.first
	u.fails("the number 7.5 does not fit int32", u.task("Ledger.Add", 1))
	u.cell("4", "Calls")
}

func TestRefusals(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	u.cell("", "func Kept() {}")
	for want, task := range map[string]tasks.Task{
		"Pipe.Events cannot be kept: it is a channel": u.task("Pipe.Step"),
		"Log.Outputs.File cannot be kept":             u.task("Log.Step"),
		"Tree.Parent cannot be kept":                  u.task("Tree.Step"),
		"the name of the field Kept":                  u.task("Grown.Step"),
		"a goroutine still runs":                      u.task("Tool.Leak"),
		"returns 2 values":                            u.task("Tool.Two"),
		"it takes 2, and the call has 1":              u.task("Tool.Scale", 1),
		"argument 2":                                  u.task("Tool.Scale", 1, 0.5),
		"argument 1: value is a channel":              u.task("Tool.Scale", make(chan int)),
		"did you mean Tool.Scale?":                    u.task("Tool.scale"),
		"several calls":                               u.task("Post.Save"),
		"needs a Namespace":                           u.program.Method("Tool.Calls"),
		"needs a namespace for its fields":            {Program: u.program, Call: "Tool.Calls"},
	} {
		u.fails(want, task)
	}
}

func TestPointersToPackageLevelDataAreRefused(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	u.call("", "Keeper.Hold", "ordinary")
	u.fails("package-level variable errEmpty", u.task("Keeper.Hold", "wrapped"))
	u.fails("package-level variable errSold", u.task("Keeper.Hold", "computed"))
	u.fails("package-level model.Order", u.task("Keeper.Hold", "address"))
	u.fails("package-level errors.errorString", u.task("Keeper.Hold", "foreign"))
}

func TestJSONInputFitsOrFails(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	total := func(input string) tasks.Task {
		return tasks.Task{Namespace: u.ns.Name(), Program: u.program, Call: "Keeper.Total", Inputs: []json.RawMessage{[]byte(input)}}
	}
	if got := u.run(total(`[{"unit_price":3},2]`)).Value; string(got) != "6" {
		t.Errorf("the total is %s, want 6", got)
	}
	u.fails(`which fills no field of Order`, total(`[{"price":3},2]`))
}

func TestMessages(t *testing.T) {
	tier.Gate(t)
	from, to := newUser(t), newUser(t)
	to.cell("", "var Got []int; func note(list []float64) { Got = append(Got, -len(list)) }")
	from.call("", "Post.Send", to.ns.Name(), "Post.Take", 1, 400_000, 3)
	from.fails("panic", from.task("Post.Send", to.ns.Name(), "Post.Take", 9, -1))
	from.call("", "Post.Send", to.ns.Name(), "note", 4, 300_000)
	from.call("", "Post.Submit", to.ns.Name())
	to.cell("[1,400000,3,-4,-300000,2]", "Got")
}

func TestRights(t *testing.T) {
	tier.Gate(t)
	u, other := newUser(t), newUser(t)
	as := func(allow ...string) *tasks.Client {
		token, _, err := shared.client.CreateToken(t.Context(), tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{u.ns.Name()}, Allow: allow})
		u.must(err)
		c, err := tasks.Options{Token: token}.Dial(t.Context(), shared.nodes.Addrs()...)
		u.must(err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	if _, err := as().Run(t.Context(), u.task("Grown.Step")); !errors.Is(err, tasks.ErrDenied) {
		t.Errorf("without the right for programs: %v", err)
	}
	allowed := as("program")
	if _, err := allowed.Run(t.Context(), other.task("Grown.Step")); !errors.Is(err, tasks.ErrDenied) {
		t.Errorf("without the right for the namespace: %v", err)
	}
	if shared.nodes.MissingSandbox() != nil {
		t.Skip("without the sandbox, only the owner of the farm runs programs")
	}
	_, err := allowed.Run(t.Context(), u.task("Grown.Step"))
	u.must(err)
	if _, err := allowed.Run(t.Context(), u.task("Post.Send", other.ns.Name(), "Post.Take", 1)); err == nil || other.version() != 0 {
		t.Errorf("a message to a foreign namespace: %v", err)
	}
}

func TestInvalidChangesAreRefused(t *testing.T) {
	tier.Gate(t)
	u := newUser(t)
	u.cell("", "Own, other := 1, 2")
	forge := func(c protocol.Change) tasks.Task {
		b, err := frame.End(c.Append(frame.Start(nil, protocol.FrameStore)))
		u.must(err)
		return u.task("Forger.Write", protocol.ResponseFD, b)
	}
	for _, c := range []protocol.Change{
		{Data: []byte{1}},
		{Unit: []string{"other"}, Data: []byte{1}},
		{Unit: []string{"Own", "Own"}, Data: []byte{1}},
		{Unit: []string{"Own"}, Patch: changes.Patch{{From: 0, To: 1 << 20}}},
		{Unit: []string{"Own"}, Patch: changes.Patch{{From: -2, To: 1}}},
	} {
		u.fails("crash", forge(c))
	}
	// The worker does not decode values. Each reader refuses a damaged value, and the other
	// variables stay usable.
	u.run(forge(protocol.Change{Unit: []string{"Own"}, Data: []byte{1, 1, 0xff}}))
	if err := u.ns.Get(t.Context(), "Own", new(int)); err == nil {
		t.Error("a damaged value is readable")
	}
	u.cell("2", "other")
}
