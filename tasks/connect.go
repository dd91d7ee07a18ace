package tasks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"farm/internal/base/sys/localdir"
	"farm/internal/credential"
)

// Connect connects to the farm that the command farm would use in this folder. That is the first of these:
//
//  1. the nodes in the environment variable FARM_ADDR, with commas between them
//  2. the local farm of this folder, or of the nearest one above it
//  3. the farm of the newest "farm login"
//
// Unlike the command, Connect never starts a local farm. The error is ErrUnavailable if that farm is not running, and
// otherwise as for [Dial]. [Options] says where the token comes from.
func Connect(ctx context.Context) (*Client, error) { return Options{}.Connect(ctx) }

// Connect is like the function [Connect], with these options.
func (o Options) Connect(ctx context.Context) (*Client, error) {
	if addrs := credential.OrLogin(os.Getenv("FARM_ADDR")); addrs != "" {
		return o.Dial(ctx, strings.Split(addrs, ",")...)
	}
	dir, _ := localdir.Find()
	local, claim, err := localdir.Attach(ctx, dir)
	if errors.Is(err, localdir.ErrNotRunning) {
		return nil, fmt.Errorf(`%w: %w: start "farm dev", or set FARM_ADDR`, ErrUnavailable, err)
	}
	if err != nil {
		return nil, fmt.Errorf("the local farm in %s: %w", dir, err)
	}
	// A service must not keep the claim, because a command that has started the farm would wait for it.
	defer localdir.Unlock(claim)
	return o.Dial(ctx, local.Addrs...)
}
