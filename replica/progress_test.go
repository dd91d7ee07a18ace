package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// TestTransactionsUnderLoad checks promises that only matter while other tasks run. Each case gets
// its sizes and orders from a seeded generator.
func TestTransactionsUnderLoad(t *testing.T) {
	tier.Nightly(t)
	c := startSecured(t)
	for name, test := range map[string]func(teller, *rand.Rand){
		"one moment": testOneMoment, "read finishes": testReadFinishes, "update finishes": testUpdateFinishes, "readers": testReadersBlockNobody,
		"channel": testChannelOrder, "receivers": testReceivers, "guards": testGuardsLoseNoWakeUp, "own message": testOwnMessage, "last failure": testLastFailureHook,
	} {
		t.Run(name, func(t *testing.T) { test(teller{c.admin, t, testContext(t), c}, rand.New(rand.NewPCG(23, 4))) })
	}
}

// keepRunning repeats each private cell until stop is called.
func (x teller) keepRunning(sources []string) (stop func()) {
	var stopped atomic.Bool
	var g errgroup.Group
	for _, source := range sources {
		g.Go(func() (err error) {
			for err == nil && !stopped.Load() {
				_, err = x.Run(x.ctx, tasks.Task{Source: source})
			}
			return err
		})
	}
	return func() {
		stopped.Store(true)
		x.must(g.Wait())
	}
}

func (x teller) submit(namespace, source string) *tasks.Submitted {
	x.t.Helper()
	s, err := x.Submit(x.ctx, tasks.Task{Namespace: namespace, Source: source})
	x.must(err)
	return s
}

func (x teller) await(s *tasks.Submitted) *tasks.Info {
	x.t.Helper()
	info, err := s.Wait(x.ctx)
	x.must(err)
	return info
}

// Each kind of value needs several requests, between which the accounts change.
func testOneMoment(x teller, rnd *rand.Rand) {
	for _, kind := range []struct {
		name           string
		accounts, size int
		declarations   string
	}{
		{"method", 12, 0, `func (b *B) MarshalJSON() ([]byte, error) { reads++; return []byte(fmt.Sprintf("{\"N\":%d}", b.N)), nil }`},
		{"many", 24, 200_000, ""},
		{"large", 4, 300_000, ""},
	} {
		if kind.size > 0 && !tier.IsNightly {
			continue // large values take minutes with the race detector
		}
		x.ctx = testContext(x.t) // on a busy machine, all kinds together can need more than one deadline
		view, err := x.Select(x.ctx, fmt.Sprintf("%s{0..%d}", kind.name, kind.accounts-1))
		x.must(err)
		_, err = view.Exec(x.ctx, fmt.Sprintf("import (\"fmt\"; \"strings\"); type B struct{ N int; Text string }; var reads int; b := &B{Text: strings.Repeat(fmt.Sprint(1), %d)}\n%s", kind.size, kind.declarations))
		x.must(err)
		names := view.Names()
		var transfers []string
		for _, i := range rnd.Perm(len(names) / 2)[:min(4, len(names)/2)] {
			transfers = append(transfers, fmt.Sprintf(`import (from "ns/%s"; to "ns/%s"); from.b.N--; to.b.N++`, names[i], names[len(names)-1-i]))
		}
		stop := x.keepRunning(transfers)
		for range 4 {
			list, err := view.Pull(x.ctx, "b")
			x.must(err)
			total := 0
			for _, v := range list {
				var b struct{ N int }
				x.must(json.Unmarshal(v.JSON, &b))
				total += b.N
				if v.Index == 0 || v.Index != list[0].Index {
					x.t.Fatalf("%s: the values have the indexes %d and %d", kind.name, list[0].Index, v.Index)
				}
			}
			if total != 0 {
				x.t.Errorf("%s: the total is %d", kind.name, total)
			}
		}
		stop()
	}
}

// Each try meets more changes between two reads than the history of a namespace keeps.
func testReadFinishes(x teller, _ *rand.Rand) {
	_, err := x.View("r0", "r1").Exec(x.ctx, `import "fmt"; type N int; func (n N) MarshalJSON() ([]byte, error) { return fmt.Append(nil, int(n)), nil }
		var n N; big := make([]int8, 300_000)`)
	x.must(err)
	tries := 0
	x.must(x.Read(x.ctx, func(tx *tasks.Tx) error {
		tries++
		if tries > 2 {
			return errors.New("the second try was not the last")
		}
		var a, b int
		var big []int8
		if err := tx.Namespace("r0").Get("big", &big); err != nil {
			return err
		}
		for range 12 {
			x.exec("", `import ("ns/r0"; "ns/r1"); r0.n--; r1.n++; r1.big[0]++`, "")
		}
		err := errors.Join(tx.Namespace("r1").Get("big", &big), tx.Namespace("r0").Get("n", &a), tx.Namespace("r1").Get("n", &b))
		if err == nil && (a != -12 || b != 12 || big[0] != 12) {
			x.t.Errorf("read %d, %d and %d", a, b, big[0])
		}
		return err
	}))
}

// Each try submits a change of the variable that it has read.
func testUpdateFinishes(x teller, rnd *rand.Rand) {
	names := []string{"hot0", "hot1", "hot2"}
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.View(names...), 0))
	want := make([]int, len(names))
	for round := range 4 {
		order, tries := rnd.Perm(len(names)), 0
		from, to := order[0], order[1]
		ctx, cancel := context.WithCancel(x.ctx)
		var last *tasks.Submitted
		err := x.Update(ctx, func(tx *tasks.Tx) error {
			err := move(tx, names[from], names[to])
			last, want[to] = x.submit(names[to], "n += 100"), want[to]+100
			tries++
			switch {
			case tries > 4:
				return errors.New("the update has met a conflict although it held the namespaces")
			case tries == 4 && round == 0:
				cancel()
				return ctx.Err()
			}
			return err
		})
		cancel()
		if round > 0 {
			x.must(err)
			want[from], want[to] = want[from]-1, want[to]+1
		}
		x.await(last)
	}
	x.expect("n", want, names...)
}

func testReadersBlockNobody(x teller, rnd *rand.Rand) {
	x.exec("bank", `import ("time"; "farm/coord"); type A struct{ N int }; func (a *A) Get() int { return a.N }
		Money, Opened, Acct := 50, time.Now(), A{}; var In coord.Mailbox[int]; func Balance() int { n := Money; n += In.Len(); return n }`, "")
	reads := []string{"bank.Balance()", "bank.Opened.Year()", "bank.In.Len()", "bank.Acct.Get()", "1 & bank.Money", "(&bank.Acct).N"}
	for i, read := range reads {
		form := []string{"%s", "[]int{%s}", "v := %s; v", "func() int { return %s }()"}[i/3*rnd.IntN(4)]
		reader := x.submit("", `import ("time"; "ns/bank"); time.Sleep(time.Hour); `+fmt.Sprintf(form, read))
		x.exec("bank", "Money++", "")
		_, err := x.Cancel(x.ctx, reader.ID)
		x.must(err)
	}
	var last *tasks.Submitted
	for i := range 20 { // calls that write keep their order
		last = x.submit("", fmt.Sprintf(`import "ns/bank"; bank.In.Put(%d)`, i))
	}
	if info := x.await(last); info.Attempt != 1 {
		x.t.Errorf("a writer has needed %d attempts", info.Attempt)
	}
	x.exec("bank", `import "slices"; slices.IsSorted(In.Messages)`, "true")
}

// The sender also sends some of the receivers, which must be able to pass its values.
func testChannelOrder(x teller, rnd *rand.Rand) {
	for round := range 6 {
		pipe, n := fmt.Sprint("pipe", round), 3+rnd.IntN(8)
		x.exec(pipe, fmt.Sprintf(`import "farm/coord"; C := coord.Channel[int]{Capacity: %d}; var got []int
			func Put(n int) { C.Send(n) }; func End() { C.Close() }; func Get() { n, _ := C.Receive(); got = append(got, n) }`, 1+rnd.IntN(3)), "")
		var messages, want []string
		for i := 1; i <= n; i++ {
			messages, want = append(messages, fmt.Sprintf(`"Put", %d`, i)), append(want, fmt.Sprint(i))
		}
		messages = append(messages, `"End"`)
		own := rnd.IntN(n)
		for range own {
			messages = slices.Insert(messages, rnd.IntN(len(messages)+1), `"Get"`)
		}
		send := fmt.Sprintf("farm.Send(%q, ", pipe)
		x.exec("", `import "farm"; `+send+strings.Join(messages, "); "+send)+"); 0", "0")
		for range n - own + 1 {
			x.exec("", fmt.Sprintf(`import p "ns/%s"; p.Get()`, pipe), "")
		}
		x.exec(pipe, "got", "["+strings.Join(want, ",")+",0]")
	}
}

func testReceivers(x teller, _ *rand.Rand) {
	const n, attemptsEach = 24, 6
	x.exec("box", `import ("farm"; "farm/coord"); var In coord.Mailbox[int]; var S coord.Semaphore; var Sum, Free int; Got := map[int]int{}
		func Recv(i int) { Got[i] = In.Take() }`, "")
	for _, c := range []struct{ namespace, receiver, sender string }{
		{"box", "Sum += In.Take() + %d", "In.Put(1)"},
		{"", `import "ns/box"; box.Recv(%d)`, "In.Put(1)"},
		{"box", "i := %d; S.Acquire(1); Got[i]++", "S.Release(1)"},
		{"box", "farm.Wait(Free > 0); Free--; %d", "Free++"},
		{"box", "for Sum >= 0 { Sum += In.Take(); break }", "In.Put(1)"},
	} {
		var receivers []*tasks.Submitted
		for i := range n {
			receivers = append(receivers, x.submit(c.namespace, strings.ReplaceAll(c.receiver, "%d", fmt.Sprint(i))))
		}
		attempts := 0
		for _, r := range receivers {
			x.exec("box", c.sender, "")
			attempts += x.await(r).Attempt
		}
		if attempts > attemptsEach*n {
			x.t.Errorf("%s: %d receivers have needed %d attempts", c.receiver, n, attempts)
		}
	}
}

// The second task of each pair can go on, although the first still has to wait.
func testGuardsLoseNoWakeUp(x teller, _ *rand.Rand) {
	for i, c := range []struct{ first, second, change string }{
		{"In.Take()", "if N == 0 { In.Take() }", "N++"},
		{"In.Take()", "_ = N > 0 || In.Take() > 0", "N++"},
		{"In.Take()", "Other.Take()", "Other.Put(1)"},
		{"In.Take() + Other.Take()", "In.Take()", "In.Put(1)"},
		{"k := 2; farm.Wait(N >= k)", "k := 1; farm.Wait(N >= k)", "N++"},
		{"k := 2; S.Acquire(k)", "k := 1; S.Acquire(k)", "S.Release(1)"},
		{"AtLeast(2)", "AtLeast(1)", "N++"},
		{"N--; farm.Wait(N > 0)", "farm.Wait(N > 0)", "N++"},
		{"In.Take()", "Get()", "func Get() int { return 0 }"},
		{`farm.Wait(N > 0 && farm.TaskID()[0] == 's')`, `farm.Wait(N > 0 && farm.TaskID()[0] == 's')`, "N++"},
	} {
		name := fmt.Sprint("guard", i)
		x.exec(name, `import ("farm"; "farm/coord"); var In, Other coord.Mailbox[int]; var S coord.Semaphore; var N int
			func Get() int { return In.Take() }; func AtLeast(k int) { farm.Wait(N >= k) }`, "")
		x.block("first-"+name, name, c.first)
		x.block("second-"+name, name, c.second)
		x.exec(name, c.change, "")
		if _, err := x.Wait(x.ctx, "second-"+name); err != nil {
			x.t.Fatalf("%s behind %s: %v", c.second, c.first, err)
		}
	}
}

func testOwnMessage(x teller, _ *rand.Rand) {
	_, err := x.View("client", "server").Exec(x.ctx, `import ("farm"; "farm/coord"); var In coord.Mailbox[int]; func Ask() { farm.Send("client", "Ask") }`)
	x.must(err)
	for i, source := range []string{"In.Take()", `farm.Send("server", "Ask"); In.Take()`, `import "ns/server"; server.In.Put(1); In.Take()`} {
		id := fmt.Sprint("asks", i)
		x.block(id, "client", source)
		info, err := x.Get(x.ctx, id)
		x.must(err)
		if strings.Contains(info.Waiting, "second task") != (i > 0) {
			x.t.Errorf("%s waits for %s", source, info.Waiting)
		}
	}
}

// The input of the handler tells when it meets a conflict, and whether it fails in the end.
func testLastFailureHook(x teller, rnd *rand.Rand) {
	type plan struct{ InHandler, InHook, Fails, Final, Cancels bool }
	x.must(tasks.DeclareVar[int]("n").Push(x.ctx, x.View("f0", "f1", "f2"), 0))
	conflict := func(ctx context.Context, next string) error {
		tx, n := tasks.FromContext(ctx).Tx(ctx), 0
		err := tx.Namespace("f0").Get("n", &n)
		return errors.Join(err, x.Namespace("f0").Set(ctx, "n", n+1), tx.Namespace(next).Get("n", &n))
	}
	var hooks atomic.Int32
	mux := tasks.NewMux()
	tasks.Declare[plan, struct{}]("pay", tasks.Task{}).Handle(mux, func(ctx context.Context, p plan) (_ struct{}, err error) {
		if p.InHandler && tasks.FromContext(ctx).Number == 1 {
			err = conflict(ctx, "f1")
		} else if p.Fails {
			err = errors.New("no money")
		}
		if p.Final {
			return struct{}{}, tasks.DoNotRetry(err)
		}
		return struct{}{}, err
	}, tasks.OnLastFailure(func(ctx context.Context, input json.RawMessage, _ error) {
		hooks.Add(1)
		if strings.Contains(string(input), `"InHook":true`) {
			_ = conflict(ctx, "f2")
		}
		if strings.Contains(string(input), `"Cancels":true`) {
			_, _ = x.Cancel(ctx, tasks.FromContext(ctx).Task)
		}
	}))
	served := make(chan error, 1)
	go func() { served <- x.Serve(x.ctx, mux, tasks.WorkerOptions{}) }()
	x.t.Cleanup(func() { <-served })
	for _, bits := range rnd.Perm(32) {
		p := plan{bits&1 > 0, bits&2 > 0, bits&4 > 0, bits&8 > 0, bits&16 > 0}
		_, err := tasks.Declare[plan, struct{}]("pay", tasks.Task{}).Call(x.ctx, x.Client, p)
		if calls := hooks.Swap(0); (err != nil && strings.Contains(err.Error(), "no money")) != p.Fails || (calls == 1) != p.Fails || calls > 1 {
			x.t.Errorf("%+v: %d calls, %v", p, calls, err)
		}
	}
}
