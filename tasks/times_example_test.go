package tasks_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"farm/tasks"
	"farm/tasks/taskstest"
)

// A schedule submits its task once for each of its times. In a farm in memory, a month takes no
// time.
func ExampleClient_Schedule() {
	ctx := context.Background()
	farm, err := taskstest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer farm.Close()
	c := farm.Client()

	// No worker has the handler, so the tasks wait.
	report := tasks.Declare[string, struct{}]("report", tasks.Task{Retries: 3})
	_, err = c.Schedule(ctx, tasks.Schedule{Name: "nightly", Spec: "30 2 * * *", Zone: "Asia/Tokyo", Task: report.Task("yesterday")})
	if err != nil {
		log.Fatal(err)
	}
	farm.Advance(30 * 24 * time.Hour)
	s, err := c.GetSchedule(ctx, "nightly")
	fmt.Println(s.Submitted, "tasks", err)
	// Output: 30 tasks <nil>
}

// A task can depend on other tasks: on the success of all or one of them, or on the end of all.
func ExampleWhen() {
	fetch := tasks.Declare[string, int]("fetch", tasks.Task{})
	summary := tasks.Declare[string, string]("summary", tasks.Task{})
	mux := tasks.NewMux()
	fetch.Handle(mux, func(_ context.Context, site string) (int, error) {
		if site == "down.example" {
			return 0, errors.New("no answer")
		}
		return len(site), nil
	})
	summary.Handle(mux, func(context.Context, string) (string, error) { return "done", nil })
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	sites, err := c.SubmitMany(ctx, []tasks.Task{fetch.Task("up.example"), fetch.Task("down.example")})
	if err != nil {
		log.Fatal(err)
	}
	ids := []string{sites[0].ID, sites[1].ID}
	fmt.Println(summary.With(tasks.Task{After: ids, AfterWhen: tasks.AllFinished}).Call(ctx, c, ""))
	_, err = summary.With(tasks.Task{After: ids}).Call(ctx, c, "")
	var failed *tasks.TaskError
	fmt.Println(errors.As(err, &failed), failed.Kind)
	// Output:
	// done <nil>
	// true dependency
}

// The wait before a retry doubles each time. The farm in memory skips it.
func ExampleTask_backoff() {
	phone := tasks.Declare[string, string]("call", tasks.Task{})
	mux := tasks.NewMux()
	phone.Handle(mux, func(ctx context.Context, _ string) (string, error) {
		n := tasks.FromContext(ctx).Number
		fmt.Println("attempt", n)
		if n < 3 {
			return "", errors.New("nobody answers")
		}
		return "hello", nil
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	h, err := phone.With(tasks.Task{Retries: 5, Backoff: time.Hour}).Submit(ctx, c, "grandmother")
	if err != nil {
		log.Fatal(err)
	}
	farm.Advance(4 * time.Hour)
	fmt.Println(phone.Result(ctx, c, h.ID))
	// Output:
	// attempt 1
	// attempt 2
	// attempt 3
	// hello <nil>
}

// farm keeps failed tasks. They can be retried when the cause of the failure is gone.
func ExampleClient_RetryAll() {
	ship := tasks.Declare[int, string]("ship", tasks.Task{})
	mux := tasks.NewMux()
	paid := false
	ship.Handle(mux, func(context.Context, int) (string, error) {
		if !paid {
			return "", tasks.DoNotRetry(errors.New("not paid"))
		}
		return "shipped", nil
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	_, err := ship.With(tasks.Task{ID: "order-1"}).Call(ctx, c, 1)
	fmt.Println(err)
	paid = true
	// The caller has seen the failure, and the handler has forbidden further attempts.
	for id, err := range c.RetryAll(ctx, tasks.Filter{Accept: []string{"seen", "no-retry"}}) {
		fmt.Println("again:", id, err)
	}
	fmt.Println(ship.Result(ctx, c, "order-1"))
	// Output:
	// error: not paid
	// again: order-1 <nil>
	// shipped <nil>
}

// Watch yields the output and the progress of a task until its end.
func ExampleClient_Watch() {
	boil := tasks.Declare[string, string]("boil", tasks.Task{})
	mux := tasks.NewMux()
	watched := make(chan bool)
	boil.Handle(mux, func(ctx context.Context, _ string) (string, error) {
		<-watched
		tasks.FromContext(ctx).Progress(3, 4, "minutes")
		fmt.Fprintln(tasks.FromContext(ctx), "it boils")
		return "an egg", nil
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	h, err := boil.Submit(ctx, c, "")
	if err != nil {
		log.Fatal(err)
	}
	close(watched)
	for e, err := range h.Watch(ctx) {
		switch {
		case err != nil:
			log.Fatal(err)
		case e.Progress != nil:
			log.Printf("%d of %d %s", e.Progress.Done, e.Progress.Total, e.Progress.Message)
		case e.Output != nil:
			log.Printf("%s", e.Output.Data)
		case e.Task != nil: // the last event
			fmt.Printf("%s %s, %s", e.Task.State, e.Task.Value, e.Task.Stdout)
		}
	}
	// Output: succeeded "an egg", it boils
}
