package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
	"farm/tasks"
)

// teller uses transactions through the client library.
type teller struct {
	*tasks.Client
	t       *testing.T
	ctx     context.Context
	cluster *securedCluster
}

func (x teller) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x teller) fails(err, kind error, text string) {
	x.t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		x.t.Errorf("got %v, want %v with %q", err, kind, text)
	}
}

func (x teller) exec(namespace, source, want string) *tasks.Info {
	x.t.Helper()
	info, err := x.Run(x.ctx, tasks.Task{Namespace: namespace, Source: source})
	x.must(err)
	if string(info.Value) != want {
		x.t.Errorf("%s: got %s, want %s", source, info.Value, want)
	}
	return info
}

// block submits a task and returns when it waits for a change.
func (x teller) block(id, namespace, source string) {
	x.t.Helper()
	_, err := x.Submit(x.ctx, tasks.Task{ID: id, Namespace: namespace, Source: source})
	x.must(err)
	eventually(x.t, id+" waits", func() bool {
		info, err := x.Get(x.ctx, id)
		return err == nil && info.Blocked
	})
}

func (x teller) expect(key string, want []int, names ...string) {
	x.t.Helper()
	got, err := tasks.DeclareVar[int](key).Pull(x.ctx, x.View(names...))
	x.must(err)
	if !slices.Equal(got, want) {
		x.t.Errorf("%s of %v is %v, want %v", key, names, got, want)
	}
}

func move(tx *tasks.Tx, from, to string) error {
	var a, b int
	if err := errors.Join(tx.Namespace(from).Get("n", &a), tx.Namespace(to).Get("n", &b)); err != nil {
		return err
	}
	return errors.Join(tx.Namespace(from).Set("n", a-1), tx.Namespace(to).Set("n", b+1))
}

func TestTransactions(t *testing.T) {
	tier.Gate(t)
	c := startSecured(t)
	for name, test := range map[string]func(teller){
		"skew": testWriteSkew, "wait": testWaiting, "messages": testMessages, "large": testLargeImports, "fold": testImportingFold,
		"schedule": testImportingSchedule, "update": testUpdate, "mistakes": testUpdateMistakes, "handler": testHandlerTx,
		"snapshot": testSnapshots, "rights": testImportRights, "submitter": testSubmitterRights,
	} {
		t.Run(name, func(t *testing.T) { test(teller{c.admin, t, testContext(t), c}) })
	}
}

func testWriteSkew(x teller) {
	x.must(tasks.DeclareVar[int]("on").Push(x.ctx, x.View("s0", "s1"), 1))
	var g errgroup.Group
	for i := range 2 {
		g.Go(func() error {
			_, err := x.Run(x.ctx, tasks.Task{Source: fmt.Sprintf(`import ("time"; me "ns/s%d"; other "ns/s%d")
				if other.on == 1 { time.Sleep(200 * time.Millisecond); me.on = 0 }`, i, 1-i)})
			return err
		})
	}
	x.must(g.Wait())
	x.exec("", `import ("ns/s0"; "ns/s1"); s0.on + s1.on`, "1")
}

func testWaiting(x teller) {
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.View("w0", "w1", "w2"), 0))
	x.block("first", "w0", `import ("farm"; "ns/w1"); n++; farm.Wait(w1.n > 0)`)
	x.block("second", "w1", `import ("farm"; "ns/w0"); n++; farm.Wait(w0.n > 0)`)
	x.exec("w2", "n++", "")
	list, err := x.List(x.ctx, tasks.Filter{Namespace: "w0", State: tasks.Queued})
	x.must(err)
	if list[0].Attempt != 1 || list[0].Waiting != "a change of namespace w1 or w0; tasks first and second wait for each other" {
		x.t.Errorf("%+v", list[0])
	}
	o, err := x.Overview(x.ctx)
	x.must(err)
	if !slices.ContainsFunc(o.Waiting, func(g tasks.WaitingGroup) bool {
		return g.Stuck && g.Count == 2 && g.Reason == "each other (farm.Wait)"
	}) {
		x.t.Errorf("the overview does not show the cycle: %+v", o.Waiting)
	}
	x.must(x.Namespace("w1").Set(x.ctx, "n", 10))
	info, err := x.Wait(x.ctx, "first")
	x.must(err)
	if info.RerunBy != "w1" || len(info.Causes) > 0 {
		x.t.Errorf("%+v", info)
	}
	_, err = x.Wait(x.ctx, "second")
	x.must(err)
	x.expect("n", []int{1, 11}, "w0", "w1")

	info, _ = x.Run(x.ctx, tasks.Task{Namespace: "w0", Source: "farm.Wait(false)", Within: 200 * time.Millisecond})
	if info == nil || info.Error.Kind != "expired" {
		x.t.Errorf("at the deadline: %+v", info)
	}
	_, err = x.Run(x.ctx, tasks.Task{Source: `import "farm"; farm.Wait(false)`})
	x.fails(err, tasks.ErrInvalid, "wait forever")
}

// Every third message reaches a function with an import, which its first attempt lacks.
func testMessages(x teller) {
	x.exec("tally", "n := 0", "")
	x.exec("inbox", `import ("farm"; "slices"; "ns/tally"); var got []int
		func Note(i int) { got = append(got, i) }
		func Count(i, by int) { Note(i); tally.n += by }`, "")
	x.block("reader", "inbox", `farm.Wait(len(got) == 60); slices.IsSorted(got)`)
	x.exec("", `import "farm"; for i := range 60 { if i%3 == 0 { farm.Send("inbox", "Count", i, 2) } else { farm.Send("inbox", "Note", i) } }`, "")
	info, err := x.Wait(x.ctx, "reader")
	x.must(err)
	if string(info.Value) != "true" {
		x.t.Error("the messages are not in order")
	}
	x.expect("n", []int{40}, "tally")

	x.exec("tally", fmt.Sprintf(`import "farm"; func Step(left int) { if n = left; left > 0 { farm.Send("tally", "Step", left-1) } }; Step(%d)`, record.MaxDepth+2), "")
	x.exec("tally", "farm.Wait(n == 0)", "")
}

func testLargeImports(x teller) {
	x.exec("big", "type P struct{ X float64 }; xs, ps, n := make([]float64, 1e5), make([]P, 1e5), 1; last := &xs[99999]", "")
	x.exec("copy", `import "ns/big"; big.n++; *big.last = 2; ys := big.xs`, "")
	x.exec("copy", `ys[0] = 3; []float64{ys[99999], big.xs[0], big.xs[99999], float64(big.n)}`, "[2,0,2,2]")
	x.exec("big", `import c "ns/copy"; type P struct{ X, Y float64 }; c.ys[0]`, "3")
	x.exec("big", `ps[99999]`, `{"X":0,"Y":0}`)
}

func testImportingFold(x teller) {
	x.exec("config", "factor, folded := 2, 0", "")
	for _, id := range []string{"fold1", "fold2"} {
		_, err := x.Map(tasks.Map{ID: id, Call: "F", FoldNamespace: "digits", FoldCall: "Add", Chunk: 1, Continue: true, Source: `import "ns/config"; var n int
			func F(i int) int { return i * config.factor }
			func Add(i int) { n = n*10 + i; config.folded++ }`}, func(yield func(json.RawMessage, error) bool) {
			for i := 1; i <= 4 && yield(fmt.Append(nil, i), nil); i++ {
			}
		}).Submit(x.ctx)
		x.must(err)
		_, err = x.JobHandle(id).Wait(x.ctx)
		x.must(err)
	}
	x.exec("digits", "[]int{n, config.folded}", "[24682468,8]")
}

func testImportingSchedule(x teller) {
	x.exec("clock", "n := 0", "")
	_, err := x.Schedule(x.ctx, tasks.Schedule{Name: "tick", Spec: "@every 1s", Task: tasks.Task{
		Source: "import (\"farm\"; \"ns/clock\"); clock.n |= 1; farm.Submit(farm.Task{Source: `import \"ns/clock\"; clock.n |= 2`})"}})
	x.must(err)
	x.exec("clock", `import "farm"; farm.Wait(n == 3)`, "")
	x.must(x.RemoveSchedule(x.ctx, "tick"))
}

func testUpdate(x teller) {
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.View("u0", "u1", "guard"), 0))
	var g errgroup.Group
	for range 12 {
		g.Go(func() error { return x.Update(x.ctx, func(tx *tasks.Tx) error { return move(tx, "u0", "u1") }) })
	}
	x.must(g.Wait())
	x.expect("n", []int{-12, 12}, "u0", "u1")

	var seen []int
	x.must(x.Update(x.ctx, func(tx *tasks.Tx) error {
		var n int
		x.must(tx.Namespace("guard").Get("n", &n))
		seen = append(seen, n)
		if n == 0 { // the new namespace has the same version
			x.must(errors.Join(x.Namespace("guard").Drop(x.ctx), x.Namespace("guard").Set(x.ctx, "n", 7)))
		}
		var f float64
		x.must(errors.Join(tx.Namespace("fresh").Set("f", math.Inf(1)), tx.Namespace("fresh").Get("f", &f)))
		if !math.IsInf(f, 1) {
			x.t.Errorf("the transaction reads its own write as %v", f)
		}
		return tx.Namespace("fresh").Set("n", n)
	}))
	x.expect("n", []int{7}, "fresh")
	if !slices.Equal(seen, []int{0, 7}) {
		x.t.Errorf("the function saw %v", seen)
	}
}

func testUpdateMistakes(x teller) {
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.View("m0", "m1"), 0))
	var ended *tasks.Tx
	set := func(namespace string, v any, err error) error {
		return x.Update(x.ctx, func(tx *tasks.Tx) error {
			ended = tx
			return errors.Join(tx.Namespace("m0").Set("n", 1), tx.Namespace(namespace).Set("n", v), err)
		})
	}
	x.fails(set("m1", 1, context.Canceled), context.Canceled, "")
	x.fails(set("m1", "text", nil), tasks.ErrInvalid, "m1")
	x.fails(set("a/b", 1, nil), tasks.ErrInvalid, `"a/b"`)
	x.fails(set("m2", strings.Repeat("x", tasks.MaxTxBytes), nil), tasks.ErrLimit, "use a cell")
	x.fails(ended.Namespace("m0").Set("n", 1), tasks.ErrClosed, "over")
	x.fails(x.Read(x.ctx, func(tx *tasks.Tx) error { return move(tx, "m0", "m1") }), tasks.ErrInvalid, "only read")
	x.fails(x.Update(x.ctx, func(tx *tasks.Tx) error { return move(tx, "m0", "none") }), tasks.ErrNotFound, "none")
	x.expect("n", []int{0, 0}, "m0", "m1")
}

var moveOne = tasks.Declare[[]string, bool]("move", tasks.Task{})

// serveMoves serves a handler that moves 1 between two namespaces, and fails if its input has a
// third name.
func (x teller) serveMoves(c *tasks.Client) {
	mux := tasks.NewMux()
	moveOne.Handle(mux, func(ctx context.Context, names []string) (bool, error) {
		if err := move(tasks.FromContext(ctx).Tx(ctx), names[0], names[1]); err != nil || len(names) == 2 {
			return true, err
		}
		return false, errors.New(names[2])
	})
	served := make(chan error, 1)
	go func() { served <- c.Serve(x.ctx, mux, tasks.WorkerOptions{Slots: 8}) }()
	x.t.Cleanup(func() { <-served })
}

func testHandlerTx(x teller) {
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.View("h0", "h1"), 0))
	x.serveMoves(x.Client)
	var g errgroup.Group
	for range 20 {
		g.Go(func() error {
			_, err := moveOne.Call(x.ctx, x.Client, []string{"h0", "h1"})
			return err
		})
		g.Go(func() error {
			_, err := x.Namespace("h1").Exec(x.ctx, "n += 100")
			return err
		})
	}
	x.must(g.Wait())
	if _, err := moveOne.Call(x.ctx, x.Client, []string{"h0", "h1", "fail"}); err == nil {
		x.t.Error("the handler did not fail")
	}
	x.expect("n", []int{-20, 2020}, "h0", "h1")
}

func testSnapshots(x teller) {
	view, err := x.Select(x.ctx, "p{0..29}")
	x.must(err)
	_, err = view.Exec(x.ctx, `import "strings"; n, text := 0, strings.Repeat("x", 200_000)`)
	x.must(err)
	list, err := view.Pull(x.ctx, "text") // needs two answers
	x.must(err)
	if list[0].Index == 0 || list[29].Index != list[0].Index || len(list[29].JSON) != 200_002 {
		x.t.Errorf("indexes %d and %d", list[0].Index, list[29].Index)
	}
	runs := 0
	x.must(x.Read(x.ctx, func(tx *tasks.Tx) error {
		var a, b int
		x.must(tx.Namespace("p0").Get("n", &a))
		runs++
		if runs == 1 {
			x.exec("", `import ("ns/p0"; "ns/p1"); p0.n--; p1.n++`, "")
		}
		err := tx.Namespace("p1").Get("n", &b)
		if err == nil && (a != -1 || b != 1 || tx.Index() <= list[0].Index) {
			x.t.Errorf("read %d and %d at index %d", a, b, tx.Index())
		}
		return err
	}))
}

func testImportRights(x teller) {
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.View("mine1", "mine2", "secret"), 5))
	foreign := x.exec("mine1", `import "ns/secret"; func Peek() int { return secret.n }; Peek()`, "5")
	user := x
	user.Client = x.cluster.login(x.cluster.token(tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"mine*"}, Handlers: []string{"*"}}))
	user.exec("", `import "ns/mine2"; mine2.n`, "5")
	x.serveMoves(x.Client)
	for _, task := range []tasks.Task{
		{Source: `import "ns/secret"; secret.n`},
		{Namespace: "mine1", Source: "Peek()"},
		{Source: "import \"farm\"; farm.Submit(farm.Task{Source: `import \"ns/secret\"`})"},
		{Handler: "move", Input: []byte(`["secret", "mine1"]`)},
	} {
		_, err := user.Run(x.ctx, task)
		x.fails(err, tasks.ErrDenied, "namespace secret")
	}
	x.fails(user.Update(x.ctx, func(tx *tasks.Tx) error { return tx.Namespace("secret").Set("n", 0) }), tasks.ErrDenied, "namespace secret")
	list, err := user.View("mine1", "secret").Pull(x.ctx, "n")
	x.fails(err, tasks.ErrDenied, "namespace secret")
	if list[0] == nil || list[1] != nil {
		x.t.Errorf("pulled %v", list)
	}
	_, err = user.Get(x.ctx, foreign.ID)
	x.fails(err, tasks.ErrDenied, "")
	listed, err := user.List(x.ctx, tasks.Filter{Namespace: "mine1"})
	x.must(err)
	if slices.ContainsFunc(listed, func(i *tasks.Info) bool { return i.ID == foreign.ID }) {
		x.t.Error("the list has a result from another namespace")
	}
	x.expect("n", []int{5}, "secret")
}

// A handler whose result the farm would refuse stops at its read, before it charges anybody.
func testSubmitterRights(x teller) {
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.View("ann", "bob"), 0))
	login := func(role tasks.Role, namespaces ...string) *tasks.Client {
		return x.cluster.login(x.cluster.token(tasks.TokenOptions{Role: role, Namespaces: namespaces, Handlers: []string{"charge"}}))
	}
	var charges atomic.Int32
	charge := tasks.Declare[string, struct{}]("charge", tasks.Task{})
	mux := tasks.NewMux()
	charge.Handle(mux, func(ctx context.Context, customer string) (struct{}, error) {
		home := tasks.FromContext(ctx).Tx(ctx).Namespace(customer)
		if err := home.Get("n", new(int)); err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return struct{}{}, err
		}
		return struct{}{}, home.Set("n", int(charges.Add(1)))
	})
	user, worker := login(tasks.RoleRun, "ann"), login(tasks.RoleWork, "*")
	served := make(chan error, 1)
	go func() { served <- worker.Serve(x.ctx, mux, tasks.WorkerOptions{}) }()
	x.t.Cleanup(func() { <-served })

	for _, customer := range []string{"bob", "absent"} {
		_, err := charge.With(tasks.Task{Retries: 25}).Call(x.ctx, user, customer)
		x.fails(err, tasks.ErrDenied, "--role run --handler 'charge' --ns 'ann' --ns '"+customer+"'")
	}
	_, err := charge.Call(x.ctx, user, "ann")
	x.must(err)
	x.expect("n", []int{1, 0}, "ann", "bob")
}

func TestCommitIsRepeatable(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := dial(t, startFakeNode(t, t.TempDir()).API())
		commit := &api.Call{Op: &api.Call_Commit{Commit: &api.Commit{Id: "c", Access: &api.Access{
			Reads: []*api.Stamp{{Namespace: "a"}}, Sets: []*api.SetKey{{Namespace: "a", Key: "n", Json: []byte("1")}}}}}}
		for range 2 {
			if r := c.call(commit); r.GetTask().GetState() != "succeeded" {
				t.Fatal(r)
			}
		}
	})
}
