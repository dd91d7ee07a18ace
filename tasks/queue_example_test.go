package tasks_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"farm/tasks"
	"farm/tasks/taskstest"
)

// This queue runs four attempts at once, at most one of each domain, and starts ten per second.
func ExampleClient_SetQueue() {
	ctx := context.Background()
	farm, err := taskstest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer farm.Close()
	c := farm.Client()

	q, err := c.SetQueue(ctx, "mail", tasks.QueueChange{
		Concurrency:    new(4),
		Rate:           &tasks.Rate{Count: 10, Per: time.Second},
		KeyConcurrency: new(1), // for each domain
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(q.Name, q.Concurrency, q.Rate, q.KeyConcurrency, q.KeyRate)

	send := tasks.Declare[string, struct{}]("send", tasks.Task{Queue: "mail"})
	for _, domain := range []string{"example.org", "example.org", "example.net"} {
		if _, err := send.With(tasks.Task{Key: domain}).Submit(ctx, c, domain); err != nil {
			log.Fatal(err)
		}
	}
	q, err = c.Queue(ctx, "mail")
	fmt.Println(q.Waiting, "wait,", q.Keys, "keys", err)
	// Output:
	// mail 4 10/s 1 none
	// 3 wait, 2 keys <nil>
}

// Only one task can hold a unique key. A second submission returns the existing task.
func ExampleUnique() {
	ctx := context.Background()
	farm, err := taskstest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer farm.Close()

	report := tasks.Declare[string, struct{}]("report", tasks.Task{Unique: tasks.Unique{Key: "report", For: 24 * time.Hour}})
	first, err := report.Submit(ctx, farm.Client(), "2026-01-31")
	if err != nil {
		log.Fatal(err)
	}
	second, err := report.Submit(ctx, farm.Client(), "2026-01-31")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(first.Duplicate, second.Duplicate, first.ID == second.ID)
	// Output: false true true
}
