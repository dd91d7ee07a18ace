package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"farm/internal/base/disk/datafolder"
	"farm/internal/credential"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/conn"
)

// Connect connects to the farm that the command farm would use in this folder. That is the first of
// these:
//
//  1. the nodes in the environment variable FARM_ADDR, with commas between them
//  2. the local farm of this folder, or of the nearest one above it
//  3. the farm of the newest "farm login"
//
// Unlike the command, Connect neither starts a local farm nor keeps it running, so use "farm dev".
// If that farm is not running, the error is ErrUnavailable, even after a login. Otherwise Connect
// fails as [Dial] does. [Options] says where the token comes from.
//
// Like the command, the client gives its new namespaces and private cells the engine in the
// environment variable FARM_ENGINE, vm or yaegi. Another value is ErrInvalid. [Dial] ignores the
// variable.
func Connect(ctx context.Context) (*Client, error) { return Options{}.Connect(ctx) }

// Connect is like the function [Connect], with these options.
func (o Options) Connect(ctx context.Context) (*Client, error) {
	if _, err := taskopts.EngineFromEnvironment(); err != nil { // before the wait for a local farm
		return nil, conn.Invalid(err)
	}
	ctx = taskopts.FollowingEngine(ctx) // lets Dial apply FARM_ENGINE
	if addrs := credential.OrLogin(os.Getenv("FARM_ADDR")); addrs != "" {
		return o.Dial(ctx, strings.Split(addrs, ",")...)
	}
	local, claim, err := o.attachLocal(ctx)
	if err != nil {
		return nil, err
	}
	// The claim is a file lock by which a user of a local farm keeps it running. A service must not
	// keep the lock, because the command that has started the farm would wait for it.
	defer datafolder.Unlock(claim)
	c, err := o.Dial(ctx, local.Addrs...)
	if hostname, _ := os.Hostname(); err != nil && local.Host != "" && local.Host != hostname {
		return nil, fmt.Errorf("the farm of this folder runs on the machine %s, so use it from there: %w", local.Host, err)
	}
	return c, err
}

// attachLocal is datafolder.Attach for the local farm, with the timeout and the errors of Dial.
func (o Options) attachLocal(ctx context.Context) (*datafolder.Running, *os.File, error) {
	limited, cancel := context.WithTimeout(ctx, cmp.Or(o.Timeout, DefaultTimeout))
	defer cancel()
	dir, found := datafolder.FindLocal()
	local, claim, err := datafolder.Attach(limited, dir)
	switch {
	case err == nil:
		return local, claim, nil
	case !found:
		return nil, nil, fmt.Errorf(`%w: %w: start "farm dev", or set FARM_ADDR`, ErrUnavailable, err)
	case errors.Is(err, datafolder.ErrNotRunning):
		err = fmt.Errorf(`%w: start it with "farm dev --dir %s", or set FARM_ADDR`, ErrUnavailable, dir)
	case ctx.Err() != nil:
		err = conn.ContextError(ctx)
	case limited.Err() != nil:
		err = fmt.Errorf("%w: it is still starting or stopping", ErrUnavailable)
	}
	return nil, nil, fmt.Errorf("the local farm in %s: %w", dir, err)
}
