package tasks_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"testing"

	"farm/tasks"
	"farm/tasks/taskstest"
)

// Each picture travels to a worker, which calls Thumb with its path. The files that Thumb creates arrive in thumbs.
func ExampleClient_Build() {
	ctx := context.Background()
	c, err := tasks.Dial(ctx, "127.0.0.1:7401")
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	program, err := c.Build(ctx, "./pictures", tasks.BuildOptions{})
	if err != nil {
		log.Print(err)
		return
	}
	run := c.Map(tasks.Map{Program: program, Call: "Thumb", InputFiles: tasks.InputIsPath, KeepFiles: true},
		tasks.Values([]string{"photos/a.jpg", "photos/b.jpg"}))
	for result, err := range run.ResultsWith(ctx, tasks.ResultOptions{OutDir: "thumbs"}) {
		if err != nil {
			log.Print(err)
			return
		}
		fmt.Printf("%s: %s %v\n", result.Input, result.Value, result.Err())
	}
}

func ExampleCommandOutput() {
	ctx := context.Background()
	c, err := tasks.Dial(ctx, "127.0.0.1:7401")
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	fit := tasks.Map{Command: []string{"python3", "fit.py", "--rate", "{}"}, Shared: map[string]string{"fit.py": "scripts/fit.py"}}
	for result, err := range c.Map(fit, tasks.Values([]float64{0.1, 0.2})).Results(ctx) {
		var output []byte
		if err == nil {
			output, err = tasks.CommandOutput(result)
		}
		if err != nil {
			log.Print(err)
			return
		}
		os.Stdout.Write(output)
	}
}

func TestHandlersAndFarmsInMemoryRefuseCommands(t *testing.T) {
	farm := taskstest.New(t)
	c, command := farm.Client(), tasks.Task{Command: []string{"true"}, Files: map[string][]byte{"a": nil}}
	mux := tasks.NewMux()
	tasks.Handle(mux, "start", func(ctx context.Context, _ int) (string, error) { return tasks.FromContext(ctx).Submit(command) })
	farm.Serve(mux, tasks.WorkerOptions{})
	if _, err := tasks.Call[string](t.Context(), c, "start", 0, tasks.Task{}); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "cannot submit a command") {
		t.Errorf("a handler: %v", err)
	}
	_, submitted := c.Submit(t.Context(), command)
	_, scheduled := c.Schedule(t.Context(), tasks.Schedule{Name: "s", Spec: "@daily", Task: command})
	_, mapped := c.Map(tasks.Map{Command: command.Command, InputFiles: tasks.InputIsPath}, tasks.Values([]string{"doc.go"})).Submit(t.Context())
	for _, err := range []error{submitted, scheduled, mapped} {
		if !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), "runs no commands") {
			t.Errorf("a farm in memory: %v", err)
		}
	}
}
