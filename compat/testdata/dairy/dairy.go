// Dairy uses the parts of farm's library that were new in release 0556f48. Never change it.
//
// It needs a secured farm that allows commands.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"farm/tasks"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type Milk struct{ Litres int }

type Cheese struct{ Grams int }

var (
	curdle = tasks.Declare[Milk, Cheese]("curdle", tasks.Task{Queue: "vat"})
	ripen  = tasks.Declare[Cheese, Cheese]("ripen", tasks.Task{Timeout: 50 * time.Millisecond})
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	defer cancel()
	c := must(tasks.Dial(ctx, os.Getenv("FARM_ADDR")))
	defer c.Close()
	for _, part := range []func(context.Context, *tasks.Client){handlers, retention, findings, jobs, tokens} {
		part(ctx, c)
	}
}

func handlers(ctx context.Context, c *tasks.Client) {
	mux, ended := tasks.NewMux(), make(chan error, 100)
	curdle.Handle(mux, func(_ context.Context, m Milk) (Cheese, error) { return Cheese{100 * m.Litres}, nil })
	ripen.Handle(mux, func(ctx context.Context, young Cheese) (Cheese, error) {
		<-ctx.Done()
		ended <- ctx.Err()
		return young, tasks.DoNotRetry(ctx.Err())
	})
	serving, stop := context.WithCancel(ctx)
	served := make(chan error)
	go func() { served <- c.Serve(serving, mux, tasks.WorkerOptions{}) }()

	fmt.Println("call:", curdle.Name(), curdle.Task(Milk{}).Queue, must(curdle.Call(ctx, c, Milk{2})))
	must(curdle.With(tasks.Task{ID: "brie"}).Submit(ctx, c, Milk{3}))
	fmt.Println("result:", must(curdle.Result(ctx, c, "brie")), must(curdle.Decode(must(c.Get(ctx, "brie")))))
	must(ripen.Submit(ctx, c, Cheese{1}))
	fmt.Println("timeout:", <-ended)
	stop()
	must(0, <-served)
}

func retention(ctx context.Context, c *tasks.Client) {
	must(0, c.Purge(ctx, "brie"))
	_, err := c.Get(ctx, "brie")
	others := 0
	for id, err := range c.PurgeAll(ctx, tasks.Filter{Queue: "vat", State: tasks.Succeeded}) {
		must(id, err)
		others++
	}
	fmt.Println("purged:", errors.Is(err, tasks.ErrNotFound), others)
	r := must(c.Status(ctx)).Retention
	fmt.Println("retention:", r.Usual, r.Shortened())
	fmt.Println("receipts:", must(c.Receipt(ctx, "delivery", "first")), must(c.Receipt(ctx, "delivery", "second")))
}

func findings(ctx context.Context, c *tasks.Client) {
	const source = "var churned int\nfunc Churn(n int) int { churned += n; return n }"
	for _, w := range must(c.Map(tasks.Map{Source: source, Call: "Churn"}, tasks.Values([]int{1})).Verify(ctx)) {
		fmt.Println("warning:", w.Code, w.Function)
	}
	_, err := c.Map(tasks.Map{Source: source, Call: "Skim"}, tasks.Values([]int{1})).Verify(ctx)
	refusal, _ := errors.AsType[*tasks.Finding](err)
	fmt.Println("refusal:", refusal.Code, errors.Is(err, tasks.ErrInvalid))
}

func jobs(ctx context.Context, c *tasks.Client) {
	must(0, c.PauseQueue(ctx, "cellar"))
	m := tasks.Map{ID: "wheels", Queue: "cellar", Command: []string{"test $FARM_ATTEMPT -gt {}"}, Shell: true, Speculate: new(true)}
	run := c.Map(m, tasks.Values([]int{0, 1}))
	must(run.Submit(ctx))
	must(c.RaiseRetries(ctx, m.ID, 1))
	for _, a := range []tasks.Attendance{tasks.Held, tasks.Detached} {
		fmt.Println("attendance:", must(c.AttendJob(ctx, m.ID, a)).Attendance)
	}
	must(0, c.ResumeQueue(ctx, "cellar"))
	must(c.WaitJob(ctx, m.ID))
	j := must(c.InspectJob(ctx, m.ID))
	fmt.Println("job:", j.Done, j.SecondAttempts, j.FoldError(), j.Stragglers(), run.Doubts())
	for _, w := range j.Workers() {
		fmt.Println("worker:", w.Done, w.Failures, w.Rests)
	}
}

func tokens(ctx context.Context, c *tasks.Client) {
	_, morning, err := c.CreateToken(ctx, tasks.TokenOptions{Name: "morning", Role: tasks.RoleRun})
	must(0, err)
	_, evening, err := c.CreateToken(ctx, tasks.TokenOptions{Name: "evening", Role: tasks.RoleRun})
	must(0, err)
	from, to, err := c.HandOverToken(ctx, "morning", "evening")
	fmt.Println("handed over:", from == morning.ID, to == evening.ID, err)
}
