package tasks_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"farm/tasks"
	"farm/tasks/taskstest"
)

// inMemory starts a farm in memory that serves the handlers. A real program uses tasks.Connect.
func inMemory(mux *tasks.Mux) (farm *taskstest.Farm, c *tasks.Client) {
	farm, c = withoutWorkers()
	farm.Serve(mux, tasks.WorkerOptions{Slots: 2})
	return farm, c
}

func withoutWorkers() (farm *taskstest.Farm, c *tasks.Client) {
	farm, err := taskstest.Start()
	if err != nil {
		log.Fatal(err)
	}
	return farm, farm.Client()
}

type order struct {
	Item  string
	Count int
}

type receipt struct{ Text string }

// Serve is the last call in the main function of a worker. It returns when its context has ended
// and the running handlers have finished.
func ExampleClient_Serve() {
	upper := tasks.Declare[string, string]("upper", tasks.Task{})
	mux := tasks.NewMux()
	upper.Handle(mux, func(_ context.Context, s string) (string, error) { return strings.ToUpper(s), nil })
	farm, err := taskstest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer farm.Close()

	ctx, stop := context.WithCancel(context.Background()) // in a real program: signal.NotifyContext
	served := make(chan error)
	go func() { served <- farm.Client().Serve(ctx, mux, tasks.WorkerOptions{Slots: 8}) }()

	s, err := upper.Call(context.Background(), farm.Client(), "hello")
	fmt.Println(s, err)
	stop()
	fmt.Println(<-served)
	// Output:
	// HELLO <nil>
	// <nil>
}

// A program that knows the ID of a task can read its result at any time.
func ExampleHandler_Result() {
	double := tasks.Declare[int, int]("double", tasks.Task{})
	mux := tasks.NewMux()
	double.Handle(mux, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	if _, err := double.With(tasks.Task{ID: "answer"}).Submit(ctx, c, 21); err != nil {
		log.Fatal(err)
	}
	n, err := double.Result(ctx, c, "answer")
	fmt.Println(n, err)
	// Output: 42 <nil>
}

// SubmitMany submits many calls at once. Because of the IDs, a repetition of this call creates no
// further tasks.
func ExampleClient_SubmitMany() {
	square := tasks.Declare[int, int]("square", tasks.Task{})
	mux := tasks.NewMux()
	square.Handle(mux, func(_ context.Context, n int) (int, error) { return n * n, nil })
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	var calls []tasks.Task
	for i, n := range []int{1, 2, 3} {
		calls = append(calls, square.With(tasks.Task{ID: fmt.Sprint("monday-", i)}).Task(n))
	}
	list, err := c.SubmitMany(ctx, calls)
	if err != nil {
		log.Fatal(err)
	}
	for _, h := range list {
		n, err := square.Result(ctx, c, h.ID)
		fmt.Println(h.ID, n, err)
	}
	// Output:
	// monday-0 1 <nil>
	// monday-1 4 <nil>
	// monday-2 9 <nil>
}

// farm retries a failed attempt while Retries are left. DoNotRetry fails the task at once.
func ExampleDoNotRetry() {
	charge := tasks.Declare[string, string]("charge", tasks.Task{})
	mux := tasks.NewMux()
	charge.Handle(mux, func(ctx context.Context, card string) (string, error) {
		if card == "stolen" {
			return "", tasks.DoNotRetry(errors.New("the card is not accepted"))
		}
		if a := tasks.FromContext(ctx); a.Number < 3 {
			return "", fmt.Errorf("the bank did not answer attempt %d", a.Number)
		}
		return "charged", nil
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	fmt.Println(charge.With(tasks.Task{Retries: 5, Backoff: time.Millisecond}).Call(ctx, c, "good"))
	_, err := charge.With(tasks.Task{Retries: 5}).Call(ctx, c, "stolen")
	fmt.Println(err)
	// Output:
	// charged <nil>
	// error: the card is not accepted
}

// Snooze postpones a task. That is not a failure.
func ExampleSnooze() {
	ship := tasks.Declare[string, string]("ship", tasks.Task{})
	mux := tasks.NewMux()
	ship.Handle(mux, func(ctx context.Context, _ string) (string, error) {
		if tasks.FromContext(ctx).Number == 1 {
			return "", tasks.Snooze(24 * time.Hour) // the shop is closed
		}
		return "shipped", nil
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	h, err := ship.Submit(ctx, c, "parcel")
	if err != nil {
		log.Fatal(err)
	}
	farm.Advance(25 * time.Hour)
	fmt.Println(ship.Result(ctx, c, h.ID))
	// Output: shipped <nil>
}

// A handler can read the number of its attempt, and report its progress to those who watch the
// task.
func ExampleFromContext() {
	copyFiles := tasks.Declare[[]string, int]("copy", tasks.Task{})
	mux := tasks.NewMux()
	copyFiles.Handle(mux, func(ctx context.Context, files []string) (int, error) {
		a := tasks.FromContext(ctx)
		for i, f := range files {
			a.Progress(int64(i), int64(len(files)), f)
			a.Log("copying %s, attempt %d", f, a.Number)
		}
		return len(files), nil
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	h, err := copyFiles.Submit(ctx, c, []string{"a.txt", "b.txt"})
	if err != nil {
		log.Fatal(err)
	}
	for e, err := range h.Watch(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		if e.Task != nil { // the last event has the whole output
			fmt.Print(e.Task.Stdout)
		}
	}
	// Output:
	// copying a.txt, attempt 1
	// copying b.txt, attempt 1
}

// Middleware wraps every handler, for example for logging, metrics or transactions.
func ExampleMux_Use() {
	negate := tasks.Declare[int, int]("negate", tasks.Task{})
	mux := tasks.NewMux()
	mux.Use(func(next tasks.HandlerFunc) tasks.HandlerFunc {
		return func(ctx context.Context, in json.RawMessage) (json.RawMessage, error) {
			out, err := next(ctx, in)
			fmt.Printf("%s(%s) = %s, %v\n", tasks.FromContext(ctx).Handler, in, out, err)
			return out, err
		}
	})
	negate.Handle(mux, func(_ context.Context, n int) (int, error) { return -n, nil })
	farm, c := inMemory(mux)
	defer farm.Close()

	_, err := negate.Call(context.Background(), c, 7)
	fmt.Println(err)
	// Output:
	// negate(7) = -7, <nil>
	// <nil>
}

// The handler promises a sign of life every 50 ms. Its first attempt is silent and fails, and farm
// retries it.
func ExampleStuckAfter() {
	download := tasks.Declare[string, string]("download", tasks.Task{})
	mux := tasks.NewMux()
	download.Handle(mux, func(ctx context.Context, _ string) (string, error) {
		if tasks.FromContext(ctx).Number == 1 {
			<-ctx.Done() // the server does not answer
			return "", context.Cause(ctx)
		}
		return "downloaded", nil
	}, tasks.StuckAfter(50*time.Millisecond))
	farm, c := inMemory(mux)
	defer farm.Close()

	s, err := download.With(tasks.Task{ID: "big", Retries: 1, Backoff: time.Millisecond}).Call(context.Background(), c, "big.iso")
	fmt.Println(s, err)
	i, _ := c.Get(context.Background(), "big")
	fmt.Println(i.Causes[0])
	// Output:
	// downloaded <nil>
	// attempt 1: stuck: it gave no sign of life for 50ms
}

// Cancelling a task ends the context of its handler.
func ExampleSubmitted_Cancel() {
	wait := tasks.Declare[int, int]("wait", tasks.Task{})
	mux := tasks.NewMux()
	began := make(chan bool)
	wait.Handle(mux, func(ctx context.Context, _ int) (int, error) {
		close(began)
		<-ctx.Done()
		return 0, context.Cause(ctx)
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	h, err := wait.Submit(ctx, c, 1)
	if err != nil {
		log.Fatal(err)
	}
	<-began
	if _, err := h.Cancel(ctx); err != nil {
		log.Fatal(err)
	}
	_, err = h.Wait(ctx)
	fmt.Println(errors.Is(err, tasks.ErrCancelled))
	// Output: true
}

// farm creates the submitted tasks together with the success of the handler: once, or not at all.
// The second task depends on the first one.
func ExampleAttempt_Submit() {
	bake := tasks.Declare[string, string]("bake", tasks.Task{Queue: "oven"})
	menu := tasks.Declare[struct{}, string]("menu", tasks.Task{})
	mux := tasks.NewMux()
	bake.Handle(mux, func(_ context.Context, what string) (string, error) { return what + " is baked", nil })
	menu.Handle(mux, func(ctx context.Context, _ struct{}) (string, error) {
		a := tasks.FromContext(ctx)
		bread, err := a.Submit(bake.Task("bread"))
		if err != nil {
			return "", err
		}
		return a.Submit(bake.With(tasks.Task{After: []string{bread}}).Task("cake"))
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	cake, err := menu.With(tasks.Task{ID: "sunday"}).Call(ctx, c, struct{}{})
	fmt.Println(cake, err)
	text, err := bake.Result(ctx, c, cake)
	fmt.Println(text, err)
	// Output:
	// sunday/2 <nil>
	// cake is baked <nil>
}
