package job

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/signal"
	"syscall"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/base/text/present"
	"farm/tasks"
)

// This file has the two things that end a job or its command early: the limit of --max-failures,
// and signals. Ctrl-C cancels the job, but SIGTERM and SIGHUP only detach the command from it.

// stopAfter converts --max-failures, the number of inputs that may fail, to Map.StopAfter, the
// number of failures at which the job stops.
func stopAfter(maxFailures int) int {
	if maxFailures < 0 || maxFailures == math.MaxInt {
		return tasks.NoLimit
	}
	return maxFailures + 1
}

// retryLimitFlag returns --max-failures of "farm job retry".
func retryLimitFlag() cli.Flag {
	return &cli.IntFlag{Name: "max-failures", Usage: "stop the job when more than `N` inputs have failed in this retry; -1 means that any number may fail", DefaultText: "the limit of the job"}
}

// changeFailureLimit gives a job the limit of retryLimitFlag, if that is set.
func changeFailureLimit(ctx context.Context, conn *connect.Connection, c *cli.Context, id string) error {
	if !c.IsSet("max-failures") {
		return nil
	}
	_, err := conn.LimitFailures(ctx, id, stopAfter(c.Int("max-failures")))
	return err
}

// failureLimitText returns the number of a job's inputs that may fail, or "" if the job has neither
// a limit nor inputs.
func failureLimitText(j *tasks.Job) string {
	if j.StopAfter == 0 && j.Inputs == 0 {
		return ""
	}
	if j.StopAfter == 0 { // no limit
		return "any number of inputs"
	}
	return fmt.Sprintf("%d %s (--max-failures)", j.StopAfter-1, present.Noun(j.StopAfter-1, "input"))
}

// untilHangup calls run with a context that SIGHUP ends like SIGTERM, unless the process ignores
// that signal, as under nohup.
func untilHangup(ctx context.Context, run func(context.Context) error) error {
	if signal.Ignored(syscall.SIGHUP) {
		return run(ctx)
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-hangups:
			cancel(cmdline.ErrTerminated)
		case <-ctx.Done():
		}
	}()
	err := run(ctx)
	if err != nil && isDetached(ctx) {
		return cmdline.ErrTerminated
	}
	return err
}

// isDetached reports whether a signal has ended the command, but not its job.
func isDetached(ctx context.Context) bool { return errors.Is(context.Cause(ctx), tasks.ErrDetached) }
