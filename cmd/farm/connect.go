package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"farm/internal/hosts"
	"farm/localfarm"
	"farm/tasks"
)

// dialTimeout limits the time for the first connection to a farm, not counting the name server's.
const dialTimeout = 5 * time.Second

// connectFarm connects to the nodes of addr. Without an address it connects to the local
// farm of this folder or of the nearest one above, and starts that farm if it is not
// running. If there is no such folder, it prefers the farm of a login to a new one.
func (a *app) connectFarm(ctx context.Context, addr string) (*connection, error) {
	for {
		conn, err := connectRunning(ctx, addr)
		if !errors.Is(err, localfarm.ErrNotRunning) {
			return conn, err
		}
		dir, found := findFolder()
		if !found && a.onlyReads {
			return nil, errNoFarm
		}
		conn, err = a.startLocal(ctx, dir)
		if !errors.Is(err, localfarm.ErrInUse) { // another command has started the farm: use it
			return conn, err
		}
	}
}

// connectRunning is connectFarm without the start: if no farm is running, it returns
// localfarm.ErrNotRunning.
func connectRunning(ctx context.Context, addr string) (*connection, error) {
	if addr = orLogin(addr); addr == "" {
		dir, _ := findFolder()
		attached, err := localfarm.Attach(ctx, dir)
		if err != nil {
			return nil, err
		}
		return dialOr(ctx, attached.Addrs, attached.Release)
	}
	addrs, err := splitAddrs(addr)
	if err != nil {
		return nil, err
	}
	client, err := dialWith(ctx, tasks.Options{}, addrs)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return &connection{Client: client}, nil
}

// startLocal starts the farm in dir. Closing the connection stops the farm.
func (a *app) startLocal(ctx context.Context, dir string) (*connection, error) {
	a.io.message("starting a local farm of three nodes in %s for this command (\"farm dev\" keeps one running)", dir)
	c, err := localfarm.Start(ctx, localfarm.ClusterOptions{Dir: dir})
	if err != nil {
		return nil, fmt.Errorf("start a local farm: %w", err)
	}
	conn, err := dialOr(ctx, c.Addrs(), func() {
		// Other commands in this folder can be using the farm now.
		if err := c.WaitUnused(ctx); err != nil && ctx.Err() == nil {
			a.io.message("%v", err)
		}
		if err := c.Stop(); err != nil {
			a.io.message("stop the local farm: %v", err)
		}
	})
	if err == nil {
		conn.local = true
	}
	return conn, err
}

// dialOr connects to addrs. After an error it calls release; otherwise closing the
// connection does.
func dialOr(ctx context.Context, addrs []string, release func()) (*connection, error) {
	client, err := dialWith(ctx, tasks.Options{}, addrs)
	if err != nil {
		release()
		return nil, err
	}
	return &connection{Client: client, release: release}, nil
}

func dialWith(ctx context.Context, o tasks.Options, addrs []string) (*tasks.Client, error) {
	first, cancel := hosts.WithTimeout(ctx, dialTimeout)
	defer cancel()
	client, err := o.Dial(first, addrs...)
	if err != nil && ctx.Err() != nil && !errors.Is(err, tasks.ErrTimeout) {
		return nil, context.Cause(ctx)
	}
	return client, err
}

func splitAddrs(s string) ([]string, error) {
	var out []string
	for a := range strings.SplitSeq(s, ",") {
		if a = strings.TrimSpace(a); a == "" {
			continue
		}
		if !strings.Contains(a, ":") {
			return nil, usageErrorf("%q must have the form HOST:PORT", a)
		}
		out = append(out, a)
	}
	if len(out) == 0 {
		return nil, usageErrorf("no address in %q", s)
	}
	return out, nil
}
