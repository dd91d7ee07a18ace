package tasks_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"farm/tasks"
)

// Each picture travels to a worker, which calls Thumb with its path. The files that Thumb creates
// arrive in thumbs.
func ExampleClient_Build() {
	ctx := context.Background()
	c, err := tasks.Connect(ctx)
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
	c, err := tasks.Connect(ctx)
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
