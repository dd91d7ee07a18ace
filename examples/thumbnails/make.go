package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"farm/tasks"
)

// side is the length of a thumbnail's longer side in pixels.
const side = 64

// makeAll submits a task for each picture and prints the results in the order of the names.
// The tasks are durable. If this program is stopped, the tasks continue.
func makeAll(ctx context.Context, dir, out string) error {
	dir, err1 := filepath.Abs(dir)
	out, err2 := filepath.Abs(out)
	files, err3 := filepath.Glob(filepath.Join(dir, "*.png"))
	if err := errors.Join(err1, err2, err3, os.MkdirAll(out, 0o755)); err != nil {
		return err
	}
	c, err := tasks.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	requests := make([]tasks.Task, len(files))
	for i, f := range files {
		requests[i] = makeThumbnail.Task(Request{File: f, Out: out, Side: side})
	}
	submitted, err := c.SubmitMany(ctx, requests)
	if err != nil {
		return err
	}
	for i, h := range submitted {
		t, err := makeThumbnail.Result(ctx, c, h.ID)
		var failed *tasks.TaskError
		switch {
		case errors.As(err, &failed):
			fmt.Printf("%s: failed: %s\n", filepath.Base(files[i]), failed.Message)
		case err != nil:
			return err
		default:
			fmt.Printf("%s: %d by %d, %s\n", filepath.Base(t.File), t.Width, t.Height, t.Sum)
		}
	}
	return nil
}
