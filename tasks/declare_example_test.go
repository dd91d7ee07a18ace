package tasks_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"farm/tasks"
)

// One declaration gives a handler its name, its types and its default options. Workers and callers
// share it.
func ExampleDeclare() {
	sell := tasks.Declare[order, receipt]("sell", tasks.Task{Queue: "shop", Retries: 3})

	mux := tasks.NewMux()
	sell.Handle(mux, func(_ context.Context, o order) (receipt, error) {
		return receipt{fmt.Sprintf("%d × %s", o.Count, o.Item)}, nil
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	r, err := sell.Call(context.Background(), c, order{"apple", 3})
	fmt.Println(r.Text, err)
	// Output: 3 × apple <nil>
}

// With adds options for one task. The second submission creates no task, because the first one
// holds the unique key.
func ExampleHandler_With() {
	report := tasks.Declare[string, string]("report", tasks.Task{Delay: time.Hour})
	mux := tasks.NewMux()
	report.Handle(mux, func(_ context.Context, month string) (string, error) { return "the report for " + month, nil })
	farm, c := inMemory(mux)
	defer farm.Close()

	ctx := context.Background()
	for _, id := range []string{"first", "second"} {
		task, err := report.With(tasks.Task{ID: id, Unique: tasks.Unique{Key: "report May"}}).Submit(ctx, c, "May")
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(task.ID, task.Duplicate)
	}
	farm.Advance(time.Hour)
	fmt.Println(report.Result(ctx, c, "first"))
	// Output:
	// first false
	// first true
	// the report for May <nil>
}

// Task returns the task for a schedule or a subtask. Here a schedule starts a handler that submits
// another one.
func ExampleHandler_Task() {
	plan := tasks.Declare[struct{}, string]("plan", tasks.Task{})
	bake := tasks.Declare[order, struct{}]("bake", tasks.Task{Queue: "oven"})
	mux := tasks.NewMux()
	plan.Handle(mux, func(ctx context.Context, _ struct{}) (string, error) {
		return tasks.FromContext(ctx).Submit(bake.Task(order{"bread", 40}))
	})
	bake.Handle(mux, func(_ context.Context, o order) (struct{}, error) {
		fmt.Println("baking", o.Count, o.Item)
		return struct{}{}, nil
	})
	farm, c := inMemory(mux)
	defer farm.Close()

	if _, err := c.Schedule(context.Background(), tasks.Schedule{Name: "morning", Spec: "0 4 * * *", Task: plan.Task(struct{}{})}); err != nil {
		log.Fatal(err)
	}
	farm.Advance(2 * 24 * time.Hour)
	// Output:
	// baking 40 bread
	// baking 40 bread
}
