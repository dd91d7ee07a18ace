package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// timeoutFlag returns the flag that limits the time of a whole command. A verb whose own
// --timeout limits an attempt takes this flag only before the verb.
func timeoutFlag() *cmdline.Duration {
	return cmdline.DurationFlag("timeout", "give up after `TIME`, with exit code 3", nil)
}

// timeoutEnv is the environment variable that replaces --timeout before the verb.
const timeoutEnv = "FARM_TIMEOUT"

// servers are the commands that run until they are stopped. They ignore timeoutEnv, which they
// inherit from shells and clients.
var servers = []string{"node", "worker", "dev", "dashboard", "jupyter kernel"}

// commandTimeoutFlag returns --timeout before the verb, which works with every verb.
func commandTimeoutFlag() *cmdline.Duration {
	f := timeoutFlag()
	f.Usage += " (default: " + timeoutEnv + ", except for node, worker, dev and dashboard)"
	return f
}

// closeTime is the time that a command has to end after its --timeout.
const closeTime = 300 * time.Millisecond

// cleanupTime replaces closeTime after cmdline.NeedsCleanup: a step must cancel up to 10,000 tasks.
const cleanupTime = 30 * time.Second

// overdueError is the error of a command that did not end within its --timeout.
type overdueError struct {
	verb  string
	limit time.Duration
	why   error // names the operation that was running; nil if unknown
}

func (e *overdueError) Error() string {
	text := fmt.Sprintf("%s: did not finish within %v", e.verb, e.limit)
	if e.why != nil {
		text += ": " + strings.ReplaceAll(e.why.Error(), ": "+context.DeadlineExceeded.Error(), "")
	}
	return text
}

func (e *overdueError) Unwrap() error { return tasks.ErrTimeout }

// takesTimeout reports whether a verb connects to a farm and has no --timeout of its own.
func takesTimeout(cmd *cli.Command) bool {
	addr := false
	for _, f := range cmd.Flags {
		for _, name := range f.Names() {
			if name == "timeout" {
				return false
			}
			addr = addr || name == "addr"
		}
	}
	return addr
}

// commandTimeout returns the time limit of the whole command, and whether there is one. own
// reports whether --timeout after the verb is this limit.
func commandTimeout(c *cli.Context, path string, own bool) (limit time.Duration, set bool, err error) {
	if own && c.IsSet("timeout") {
		return c.Duration("timeout"), true, nil
	}
	if before := c.Lineage()[1]; before.IsSet("timeout") { // the flags before the verb
		return before.Duration("timeout"), true, nil
	}
	text := os.Getenv(timeoutEnv)
	if text == "" || slices.Contains(servers, path) {
		return 0, false, nil
	}
	if limit, err = taskopts.ParseDuration(text); err != nil || limit <= 0 {
		return 0, false, usage.Errorf(`%s needs a duration above 0, such as "90s", not %q`, timeoutEnv, text)
	}
	return limit, true, nil
}

// withTimeLimit wraps the action next, and ends it when the --timeout of the command has passed.
// own means that --timeout after the verb is that limit too.
func withTimeLimit(path string, own bool, next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		limit, set, err := commandTimeout(c, path, own)
		if err != nil {
			return err
		}
		if !set {
			return next(c)
		}
		if limit <= 0 {
			return usage.Errorf("%s: --timeout must be more than 0", path)
		}
		ctx, cancel := context.WithTimeout(c.Context, limit)
		defer cancel()
		ctx, cleansUp := cmdline.WatchCleanup(ctx)
		c.Context = ctx
		done := make(chan error, 1)
		go func() { done <- next(c) }()
		select {
		case err := <-done:
			return wrapOverdue(ctx, path, limit, err)
		case <-ctx.Done():
		}
		grace := closeTime
		if cleansUp.Load() {
			grace = cleanupTime
		}
		select {
		case err := <-done:
			return wrapOverdue(ctx, path, limit, err)
		case <-time.After(grace):
			return wrapOverdue(ctx, path, limit, context.DeadlineExceeded)
		}
	}
}

// wrapOverdue returns the error of a command that ended with err, as an overdueError if the
// time was over.
func wrapOverdue(ctx context.Context, path string, limit time.Duration, err error) error {
	if err == nil || ctx.Err() != context.DeadlineExceeded {
		return err
	}
	if err == context.DeadlineExceeded { //nolint:errorlint // nothing more is known
		err = nil
	}
	return &overdueError{path, limit, err}
}
