package command

import (
	"errors"
	"fmt"
	"testing"

	"farm/internal/chunk/bundle"
	"farm/internal/command/argv"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
	"farm/internal/worker/internal/workdir"
)

// The name of the worker follows the cause, whatever characters the cause has.
func TestFailureNamesTheWorker(t *testing.T) {
	file := []bundle.Entry{{Name: "a; b"}}
	for want, err := range map[string]error{
		"out of memory: limit 1GiB on worker w; ask for more with --memory": runner.TaskError{Failure: outcome.OutOfMemory(1 << 30)},
		"cancelled":          runner.TaskError{Failure: outcome.Stopped()},
		`"a; b" on worker w`: fmt.Errorf("shared files: %w", &workdir.TaskError{Err: errors.New(`"a; b"`)}),
		`the input file "a; b" and the shared file "a; b" need the same place in the task's folder on worker w; rename one, or leave one out`: &workdir.TaskError{
			Err: bundle.CheckApart(file, file)},
		`the argument "a; \xff" is not valid UTF-8 on worker w; convert it, or pass binary data in a file`: runner.TaskError{Failure: outcome.FailureOf(outcome.Invalid, argv.Check([]string{"a; \xff"}), true)},
	} {
		x := &execution{Executor: &Executor{cfg: Config{Worker: "w"}}}
		if got := x.failureOf(err).Text(); got != want {
			t.Errorf("%s\nwant\n%s", got, want)
		}
	}
}
