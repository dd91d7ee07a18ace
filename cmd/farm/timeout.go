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

// The time of a whole command is limited by the first of these that is set: --timeout after the
// verb, --timeout before the verb, and FARM_TIMEOUT. Some verbs have a --timeout of their own,
// which limits something else, such as an attempt. The parameter timeoutAfterVerb is false for
// those.

// timeoutFlag returns the flag that limits the time of a whole command.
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

// gracePeriod is the time that a command has to end after its --timeout.
const gracePeriod = 300 * time.Millisecond

// cleanupGracePeriod replaces gracePeriod after cmdline.NeedsCleanup: a step must cancel up to
// 10,000 tasks.
const cleanupGracePeriod = 30 * time.Second

// timeoutError is the error of a command that did not end within its --timeout.
type timeoutError struct {
	verb  string
	limit time.Duration
	cause error // names the operation that was running; nil if unknown
}

func (e *timeoutError) Error() string {
	text := fmt.Sprintf("%s: did not finish within %v", e.verb, e.limit)
	if e.cause != nil {
		text += ": " + strings.ReplaceAll(e.cause.Error(), ": "+context.DeadlineExceeded.Error(), "")
	}
	return text
}

func (e *timeoutError) Unwrap() error { return tasks.ErrTimeout }

// needsTimeoutFlag reports whether a verb connects to a farm and has no --timeout of its own.
func needsTimeoutFlag(cmd *cli.Command) bool {
	hasAddr := false
	for _, f := range cmd.Flags {
		for _, name := range f.Names() {
			if name == "timeout" {
				return false
			}
			hasAddr = hasAddr || name == "addr"
		}
	}
	return hasAddr
}

// commandTimeout returns the time limit of the whole command, and whether there is one.
func commandTimeout(c *cli.Context, path string, timeoutAfterVerb bool) (limit time.Duration, hasLimit bool, err error) {
	if timeoutAfterVerb && c.IsSet("timeout") {
		return c.Duration("timeout"), true, nil
	}
	if parent := c.Lineage()[1]; parent.IsSet("timeout") { // the flags before the verb
		return parent.Duration("timeout"), true, nil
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

// withTimeLimit cancels the context of an action when the time limit has passed. If the action does
// not return within a grace period, the command ends without waiting for it.
func withTimeLimit(path string, timeoutAfterVerb bool, next cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		limit, hasLimit, err := commandTimeout(c, path, timeoutAfterVerb)
		if err != nil {
			return err
		}
		if !hasLimit {
			return next(c)
		}
		if limit <= 0 {
			return usage.Errorf("%s: --timeout must be more than 0", path)
		}
		ctx, cancel := context.WithTimeout(c.Context, limit)
		defer cancel()
		ctx, needsCleanup := cmdline.WatchCleanup(ctx)
		c.Context = ctx
		done := make(chan error, 1)
		go func() { done <- next(c) }()
		select {
		case err := <-done:
			return wrapTimeout(ctx, path, limit, err)
		case <-ctx.Done():
		}
		grace := gracePeriod
		if needsCleanup.Load() {
			grace = cleanupGracePeriod
		}
		select {
		case err := <-done:
			return wrapTimeout(ctx, path, limit, err)
		case <-time.After(grace):
			return wrapTimeout(ctx, path, limit, context.DeadlineExceeded)
		}
	}
}

// wrapTimeout returns the error of a command that ended with err, as a timeoutError if the
// time was over.
func wrapTimeout(ctx context.Context, path string, limit time.Duration, err error) error {
	if err == nil || ctx.Err() != context.DeadlineExceeded {
		return err
	}
	if err == context.DeadlineExceeded { //nolint:errorlint // nothing more is known
		err = nil
	}
	return &timeoutError{verb: path, limit: limit, cause: err}
}
