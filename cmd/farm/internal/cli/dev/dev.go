// Package dev has the commands that serve on the user's machine until Ctrl-C: a local farm, and
// the dashboard.
package dev

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/disk/atomicfile"
	"farm/internal/work/problem"
	"farm/internal/work/resources/offer"
	"farm/internal/worker"
	"farm/localfarm"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.devCommand(), a.dashboardCommand()}
}

// devOptions are the flags of "farm dev".
type devOptions struct {
	nodes, slots  int
	dir, logStore string
	workDir       string
	grants        []string
	passEnv       []string
	open          bool
	noSandbox     bool
	noWork        bool
	killEvery     time.Duration
	offer         offer.Offer
}

func (a *actions) devCommand() *cli.Command {
	var o devOptions
	return &cli.Command{
		Name:      "dev",
		Usage:     "run a local farm of several nodes in the foreground",
		UsageText: "farm dev [-n 3] [--dir .farm]",
		Description: "Run until Ctrl-C. Commands in the same folder, or in one below it, use this farm. The data stays in --dir for " +
			"the next start; remove the folder to begin with an empty farm. If a node ends, the command restarts it, except after a panic of the scheduler. Tasks that ask for CPUs, " +
			"memory or other resources run on the first node, because all nodes share this machine. " +
			"If another program has the ports of the folder, the farm uses other ones for this run.\n\n" +
			"The farm is secured. Your commands and Go programs find its token by themselves, and other users are refused. " +
			"It runs programs and commands unless it is --open. On a system without a sandbox, it runs only yours. " +
			"The printed link opens the dashboard; it works once, and \"farm dashboard\" prints another.",
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "n", Usage: "start `N` nodes (default: as many as the folder has, or 3)", Destination: &o.nodes},
			&cli.StringFlag{Name: "dir", Usage: "store data and logs in `FOLDER`", Value: connect.LocalDir, Destination: &o.dir},
			&cli.IntFlag{Name: "slots", Usage: "run up to `N` attempts at a time on each node (default: the nodes share the CPUs)", Destination: &o.slots},
			&cli.StringFlag{Name: "log-store", Usage: "store the log as `KIND`, wal or boltdb (default: wal). FARM_LOG_STORE changes that default", Destination: &o.logStore},
			&cli.BoolFlag{Name: "open", Usage: "accept clients without a token", Destination: &o.open},
			&cli.BoolFlag{Name: "no-work", Usage: "run no tasks on this machine, and leave them to workers", Destination: &o.noWork},
			cmdline.DurationFlag("kill-every", "kill and restart a node every `DURATION`, from 1s to 1h, the leader and a follower in turn; see docs/testing.md", &o.killEvery),
			cmdline.NoSandboxFlag(&o.noSandbox),
			cmdline.GrantFlag(&o.grants),
			cmdline.PassEnvFlag(&o.passEnv),
			&cli.StringFlag{Name: "work-dir", Usage: "keep the cache and the private folders of programs and commands below `FOLDER` (default: /var/tmp)", Destination: &o.workDir},
		}, cmdline.OfferFlags(&o.offer)...),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			if err := o.validate(c); err != nil {
				return err
			}
			return a.runDev(c.Context, &o)
		}),
	}
}

// validate checks the options before any node starts.
func (o *devOptions) validate(c *cli.Context) error {
	if o.nodes < 0 || o.slots < 0 {
		return usage.Errorf("dev: -n and --slots cannot be negative")
	}
	if c.IsSet("kill-every") {
		if err := checkKillEvery(o.killEvery, o.nodes); err != nil {
			return err
		}
	}
	if o.noWork && slices.ContainsFunc([]string{"slots", "cpus", "memory", "resource", "grant", "pass-env"}, c.IsSet) {
		return usage.Errorf(`dev: with --no-work the nodes run nothing: give --slots, --cpus, --memory, --resource, --grant and --pass-env to "farm worker"`)
	}
	if err := o.offer.Check(); err != nil {
		return usage.Errorf("dev: %v", err)
	}
	secured := !o.open
	if err := (worker.Allowance{PassEnv: o.passEnv}).Check(secured); err != nil {
		return usage.Errorf("dev: %v", err)
	}
	return nil
}

// restartPause is the wait before a node that has ended starts again. It prevents a fast
// loop when the node fails at each start.
const restartPause = time.Second

// nodeExit is the unexpected end of a node.
type nodeExit struct {
	node int
	err  error
}

// runDev starts the local farm, serves it until ctx ends, and stops it.
func (a *actions) runDev(ctx context.Context, o *devOptions) error {
	exits := make(chan nodeExit, 64)
	clusterOptions := localfarm.ClusterOptions{
		Dir: o.dir, Nodes: o.nodes, AnyPorts: true, Open: o.open, NoSandbox: o.noSandbox,
		Grants: o.grants, WorkDir: o.workDir, NodeArgs: connect.OfferOnce(o.offer),
	}
	clusterOptions.OnExit = func(node int, err error) {
		select {
		case exits <- nodeExit{node: node, err: err}:
		case <-ctx.Done():
		}
	}
	switch {
	case o.noWork:
		clusterOptions.Args = append(clusterOptions.Args, "--no-work")
		clusterOptions.NodeArgs = nil // the nodes offer no resources
	case o.slots > 0:
		clusterOptions.Args = append(clusterOptions.Args, "--slots", strconv.Itoa(o.slots))
	default:
		clusterOptions.NodeSlots = connect.ShareCPUs(o.offer)
	}
	for _, name := range o.passEnv {
		clusterOptions.Args = append(clusterOptions.Args, "--pass-env", name)
	}
	if o.logStore != "" {
		clusterOptions.Args = append(clusterOptions.Args, "--log-store", o.logStore)
	} else {
		args, err := connect.LogStoreArgs(a.io, o.dir)
		if err != nil {
			return err
		}
		clusterOptions.Args = append(clusterOptions.Args, args...)
	}
	cluster, err := localfarm.Start(ctx, clusterOptions)
	if err != nil {
		return err
	}
	err = a.serveDev(ctx, cluster, o, exits)
	if ctx.Err() != nil {
		return cluster.Stop() // Ctrl-C is the normal end of "farm dev", so it returns no error
	}
	return errors.Join(err, cluster.Stop())
}

// serveDev announces a started farm, and looks after its nodes until ctx ends.
func (a *actions) serveDev(ctx context.Context, cluster *localfarm.Cluster, o *devOptions, exits <-chan nodeExit) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	httpAddrs := strings.Join(cluster.HTTPAddrs(), ",")
	if o.killEvery > 0 {
		if err := checkKillEvery(o.killEvery, len(cluster.Nodes())); err != nil {
			return err
		}
		if httpAddrs, err = serveFailoverAPI(ctx, cluster); err != nil {
			return err
		}
	}
	connect.TellOfSystem(a.io, cluster)
	fmt.Fprintf(a.io.Out, "farm of %d nodes is ready at %s (data in %s, Ctrl-C stops it)\n", len(cluster.Nodes()), strings.Join(cluster.Addrs(), ","), o.dir)
	// The message has no "http://", because scripts take the first URL for the link to the
	// dashboard.
	a.io.Message("the HTTP API is at %s, below /v1", httpAddrs)
	stopDashboard := a.startDevDashboard(ctx, cluster)
	defer stopDashboard()
	if err := a.continueHeld(ctx, cluster); err != nil && ctx.Err() == nil {
		a.io.Message("the jobs of earlier commands may still wait: %v", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return a.restartNodes(ctx, cluster, exits) })
	if o.killEvery > 0 {
		a.io.Message("killing a node every %v; the HTTP ports of the nodes (%s) die with them", o.killEvery, strings.Join(cluster.HTTPAddrs(), ","))
		group.Go(func() error { return a.killNodes(ctx, cluster, o.killEvery) })
	}
	return group.Wait()
}

// restartNodes restarts each node that ends unexpectedly, until ctx ends, a restart fails or the
// scheduler panics.
func (a *actions) restartNodes(ctx context.Context, cluster *localfarm.Cluster, exits <-chan nodeExit) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case e := <-exits:
			if errors.Is(e.err, problem.ErrBugExit) { // each node would fail at the same log entry, at each start
				return e.err
			}
			a.io.Message("%v", e.err)
			if err := cmdline.Sleep(ctx, restartPause); err != nil {
				return err
			}
			a.io.Message("restarting the node")
			if err := cluster.Restart(ctx, e.node); err != nil {
				return err
			}
		}
	}
}

// continueHeld resumes the jobs with --here that a temporary farm of an earlier command has held
// (paused).
func (a *actions) continueHeld(ctx context.Context, cluster *localfarm.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, localfarm.StartTimeout)
	defer cancel()
	client, err := cluster.Dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	return a.farm.ContinueAllHeld(ctx, client)
}

// startDevDashboard serves the dashboard of a local farm until stop. The link goes to standard
// error, because scripts read the addresses from standard output.
func (a *actions) startDevDashboard(ctx context.Context, cluster *localfarm.Cluster) (stop func()) {
	if err := atomicfile.MakePrivate(a.io.Err); err != nil { // the link has all rights
		a.io.Message(`%v; "farm dashboard" prints a link to the dashboard`, err)
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		client, err := cluster.Dial(ctx)
		if err == nil {
			defer client.Close()
			err = serveDashboard(ctx, client, 0, func(link string) { a.io.Message("dashboard (the link works once): %s", link) })
		}
		if err != nil && ctx.Err() == nil {
			a.io.Message("%v; the farm runs without a dashboard", err)
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}
