// Bakery uses the library as the manual and the examples of release 0.12 do, and saves and restores a farm.
// Its argument is the farm command.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"example.test/bakery/rack"
	"farm/backup"
	"farm/embedded"
	"farm/localfarm"
	"farm/tasks"
)

type point struct{ x, y float64 }

var (
	Money  = tasks.DeclareVar[int]("Money")
	Points = tasks.DeclareVar[[]point]("points")
	Sell   = tasks.Declare[int, int]("sell", tasks.Task{Retries: 3, Queue: "shop"})
	Remind = tasks.Declare[string, string]("remind", tasks.Task{})

	Count = tasks.Method0[rack.Rack, int]((*rack.Rack).Count, tasks.Task{Timeout: time.Minute})
	Add   = tasks.Method1[rack.Rack, int, int]((*rack.Rack).Add, tasks.Task{})
	Give  = tasks.Method2[rack.Rack, string, int, struct{}]((*rack.Rack).Give, tasks.Task{})
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func main() {
	embedded.Main()
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	c := must(tasks.Connect(ctx))
	defer c.Close()
	for _, part := range []func(context.Context, *tasks.Client){variables, cells, jobs, handlers, methods, scripts, pipelines, failures, tables, copies} {
		part(ctx, c)
	}
}

func variables(ctx context.Context, c *tasks.Client) {
	view := c.View("left", "right")
	must(0, Points.Scatter(ctx, view, []point{{1, 2}, {3, 4}}))
	must(0, Money.Push(ctx, view, 50))
	must(view.Exec(ctx, "for i := range points { points[i].x /= 8 }"))
	must(0, c.Update(ctx, func(tx *tasks.Tx) error {
		left, right := tx.Namespace("left"), tx.Namespace("right")
		a, errA := Money.Get(ctx, left)
		b, errB := Money.Get(ctx, right)
		if err := errors.Join(errA, errB); err != nil {
			return err
		}
		return errors.Join(Money.Set(ctx, left, a-30), Money.Set(ctx, right, b+30))
	}))
	must(view.Step(ctx, tasks.Task{ID: "grow", Source: "Money *= 2"}, tasks.StepOptions{Rounds: 3, StoreEvery: time.Minute, Cancel: true}))
	must(c.Loop(ctx, "grow"))
	_, err := Money.Get(ctx, c.Namespace("nobody"))
	fmt.Println("variables:", must(Points.Gather(ctx, view)), must(Money.Pull(ctx, view)), errors.Is(err, tasks.ErrNotFound), len(must(c.Namespaces(ctx, "left"))))
}

func cells(ctx context.Context, c *tasks.Client) {
	must(c.Namespace("desk").Exec(ctx, `import ("farm"; "farm/coord"); var Pipe = coord.Channel[int]{Capacity: 1}; func Post(n int) { Pipe.Send(n) }`))
	first := must(c.Submit(ctx, tasks.Task{ID: "first", Source: `import "farm"
		var done int
		if found, _ := farm.LoadCheckpoint(&done); !found { farm.SaveCheckpoint(6); panic("once") }
		farm.Send("desk", "Post", done)
		farm.Attempt()`, Retries: 1}))
	second := must(c.Submit(ctx, tasks.Task{Namespace: "desk", After: []string{first.ID}, Source: `n, _ := Pipe.Receive()
		farm.Wait(n > 0)
		var attempts int
		farm.Result("first", &attempts)
		farm.Submit(farm.Task{ID: "child", Source: "1"})
		n*10 + attempts`}))
	info := must(second.Wait(ctx))
	_, err := c.Submit(ctx, tasks.Task{ID: "first", Source: "2"})
	fmt.Println("cells:", string(info.Value), errors.Is(err, tasks.ErrConflict))
}

func jobs(ctx context.Context, c *tasks.Client) {
	const source = `import "errors"
		func Square(n int) (int, error) { if n == 3 { return 0, errors.New("burnt") }; return n * n, nil }
		var sum int
		func Add(n int) int { sum += n; return sum }`
	run := c.Map(tasks.Map{ID: "squares", Source: source, Call: "Square", Concurrency: 2, FoldNamespace: "sums", FoldCall: "Add"}, tasks.Values([]int{1, 2, 4}))
	for result, err := range run.Results(ctx) {
		fmt.Println("result:", string(must(result, err)))
	}
	must(run.Handle().Wait(ctx))
	must(c.JobHandle("squares").Wait(ctx))
	fmt.Println("fold:", must(tasks.DeclareVar[int]("sum").Get(ctx, c.Namespace("sums"))))
	for _, err := range c.Map(tasks.Map{Source: source, Call: "Square", Retries: 1}, tasks.Values([]int{3})).Results(ctx) {
		var failed *tasks.InputError
		fmt.Println("failed input:", errors.As(err, &failed))
		break
	}
}

func newMux() *tasks.Mux {
	mux := tasks.NewMux()
	Sell.Handle(mux, func(ctx context.Context, price int) (int, error) {
		if price < 0 {
			return 0, tasks.DoNotRetry(errors.New("no price"))
		}
		attempt := tasks.FromContext(ctx)
		till := attempt.Tx(ctx).Namespace("till")
		money, err := Money.Get(ctx, till)
		if err != nil && !errors.Is(err, tasks.ErrNotFound) {
			return 0, err
		}
		_, err = attempt.Submit(Remind.With(tasks.Task{Delay: 24 * time.Hour}).Task(attempt.Task))
		return money + price, errors.Join(err, Money.Set(ctx, till, money+price))
	}, tasks.StuckAfter(time.Minute))
	Remind.Handle(mux, func(ctx context.Context, who string) (string, error) {
		attempt := tasks.FromContext(ctx)
		switch who {
		case "never":
			return "", tasks.Snooze(time.Hour)
		case "cashier":
			till := attempt.Tx(ctx).Namespace("till")
			if _, err := Money.Get(ctx, till); err != nil {
				return "", tasks.WaitForChange(attempt.Now().Add(time.Hour))
			}
			return "closed", till.Drop()
		}
		return fmt.Sprint("dear ", who, " ", attempt.Number), nil
	})
	return mux
}

func handlers(ctx context.Context, c *tasks.Client) {
	serving, stop := context.WithCancel(ctx)
	served := make(chan error)
	go func() { served <- c.Serve(serving, newMux(), tasks.WorkerOptions{Slots: 2}) }()
	defer func() { stop(); <-served }()

	list := must(c.SubmitMany(ctx, []tasks.Task{Sell.Task(3), Remind.Task("ann")}))
	fmt.Println("handlers:", must(Sell.Result(ctx, c, list[0].ID)), must(Remind.Result(ctx, c, list[1].ID)), must(Sell.Call(ctx, c, 4)))
	once := Remind.With(tasks.Task{Priority: -1, Unique: tasks.Unique{Key: "never"}})
	a, b := must(once.Submit(ctx, c, "never")), must(once.Submit(ctx, c, "never"))
	_, err := Sell.Call(ctx, c, -1)
	var failed *tasks.TaskError
	fmt.Println("duplicate:", b.Duplicate, a.ID == b.ID, "failed:", errors.As(err, &failed), must(Remind.Call(ctx, c, "cashier")))
	must(c.Schedule(ctx, tasks.Schedule{Name: "yearly", Spec: "@yearly", Task: Remind.Task("bob")}))
	must(0, c.RemoveSchedule(ctx, "yearly"))
}

func methods(ctx context.Context, c *tasks.Client) {
	program := must(c.Build(ctx, "./rack", tasks.BuildOptions{}))
	trays := c.View("tray0", "tray1")
	must(trays.Run(ctx, program.Method("Rack.Add", 10)))
	must(trays.Step(ctx, program.Method("Rack.Turn"), tasks.StepOptions{Rounds: 9}))
	fmt.Println("loop:", must(tasks.CallEach[int](ctx, trays, program.Method("Rack.Count"))))

	must(c.Deploy(ctx, tasks.Deployment{Pattern: "rack-*=Rack", Program: program}))
	for range 2 {
		fmt.Println("call:", must(Add("rack-0", 50).With(tasks.Task{ID: "delivery"}).Call(ctx, c)))
	}
	must(Give("rack-0", "rack-1", 20).Call(ctx, c))
	must(Add("rack-1", 0).Submit(ctx, c))
	fmt.Println("given:", must(tasks.CallEach[int](ctx, c.View("rack-0", "rack-1"), Count("").Task())))

	bake := tasks.Method0[rack.Rack, []any]((*rack.Rack).Bake, tasks.Task{})
	must(tasks.Method1[rack.Rack, string, struct{}]((*rack.Rack).Order, tasks.Task{})("rack-2", "rye").Call(ctx, c))
	fmt.Println("baked:", must(bake("rack-2").With(tasks.Task{ID: "bake"}).Call(ctx, c)))
}

// copies saves a farm inside this program, restores one of its namespaces into the main farm, and starts a local farm.
func copies(ctx context.Context, c *tasks.Client) {
	inner := must(embedded.Open(ctx, "inner", embedded.Options{}))
	must(inner.Client().View("safe").Exec(ctx, "Money := 6 * 7"))
	must(backup.SaveFile(ctx, inner.Client(), "inner.backup"))
	must(0, inner.Close())

	must(backup.Verify(ctx, must(os.Open("inner.backup"))))
	must(backup.Restore(ctx, must(os.Open("inner.backup")), "restored", backup.RestoreOptions{KeepTokens: true}))
	must(backup.RestoreNamespace(ctx, c, must(os.Open("inner.backup")), "safe", backup.NamespaceOptions{}))
	nodes := must(localfarm.Start(ctx, localfarm.ClusterOptions{Dir: "outer", Binary: os.Args[1], Nodes: 1}))
	defer nodes.Stop()
	local := must(nodes.Dial(ctx))
	defer local.Close()
	must(0, Money.Push(ctx, local.View("safe"), 5))
	fmt.Println("restored:", must(Money.Get(ctx, c.Namespace("safe"))), "local:", len(nodes.Nodes()), must(Money.Get(ctx, local.Namespace("safe"))))
}
