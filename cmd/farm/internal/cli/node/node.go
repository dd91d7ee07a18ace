// Package node runs a node or a worker in this process, with its settings from flags, variables and
// a file. It also checks and recovers the data folder of a node. With --ssh or --slurm, "farm
// worker" starts workers on other machines instead.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/memory/gcpace"
	"farm/internal/work/resources/offer"
	"farm/replica"
)

type actions struct {
	io      *console.Streams
	version string
}

// Commands returns the commands of this package. nodeVerbs and workerVerbs are further verbs of
// "farm node" and "farm worker".
func Commands(streams *console.Streams, version string, nodeVerbs, workerVerbs []*cli.Command) []*cli.Command {
	a := &actions{io: streams, version: version}
	return []*cli.Command{a.nodeCommand(nodeVerbs), a.workerCommand(workerVerbs), a.verifyCommand()}
}

// stopTimeout limits the time in which a stopping node hands over its tasks and the
// leadership. Running attempts have the first ten seconds.
const stopTimeout = 14 * time.Second

// nodeOptions are the settings of "farm node".
type nodeOptions struct {
	replica.Config
	monitorOptions
	pageOptions
	offer       offer.Offer // as the flags state it; validate fills in the defaults
	awaitsInput bool        // --await-input
	ownMemory   int64       // bytes; 0: not stated
}

func (a *actions) nodeCommand(verbs []*cli.Command) *cli.Command {
	opts := nodeOptions{Config: replica.Config{Version: a.version}}
	return &cli.Command{
		Name:        "node",
		Usage:       "run a node, or list, drain, remove and recover nodes",
		UsageText:   "farm node --data DIR --listen HOST:PORT --raft HOST:PORT [--join A,B] [--bootstrap-expect 3] [--secret FILE | --open]\nfarm node --config FILE [--check]\nfarm node VERB [flags] [args]",
		Subcommands: append(verbs, a.nodeRecoverCommand()),
		Description: "Use the same command line for the first start and for each later one. To start a new cluster, give all of its " +
			"nodes the same --join, with the --listen addresses of all, and --bootstrap-expect. Nodes whose addresses have " +
			"changed find each other through --join.\n\n" +
			"Give all nodes of a new farm the same --secret. Later nodes join with that secret, or with --token. A member no longer needs " +
			"either flag. Without a secret, a node founds a farm only with --open: everybody who reaches its addresses can then run code.\n\n" +
			"Settings: Each flag is also an environment variable, such as FARM_NODE_BOOTSTRAP_EXPECT=3, and a line in the file of --config, " +
			"such as bootstrap-expect = 3. Flags override variables, and variables override the file.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "config", Usage: "read settings from the TOML `FILE`"},
			&cli.BoolFlag{Name: "check", Usage: "report mistakes in the settings, the data folder and the addresses, and start nothing"},
			&cli.StringFlag{Name: "data", Usage: "store the data of the node in `FOLDER`", Destination: &opts.Data},
			&cli.StringFlag{Name: "listen", Usage: "serve clients and other nodes at `ADDRESS`", Value: "127.0.0.1:7401", Destination: &opts.Listen},
			&cli.StringFlag{Name: "raft", Usage: "serve replication at `ADDRESS`", Value: "127.0.0.1:7400", Destination: &opts.Raft},
			&cli.StringFlag{Name: "advertise", Usage: "make others use `ADDRESS` instead of --listen, for example behind a proxy", Destination: &opts.Advertise},
			&cli.StringFlag{Name: "advertise-raft", Usage: "make other nodes use `ADDRESS` instead of --raft", Destination: &opts.AdvertiseRaft},
			&cli.StringFlag{Name: "join", Usage: "find the cluster through `ADDRESSES` of its nodes, separated by commas; this node may be among them"},
			&cli.IntFlag{Name: "bootstrap-expect", Usage: "start a new cluster as soon as `N` nodes have found each other", Destination: &opts.BootstrapExpect},
			&cli.StringFlag{Name: "secret", Aliases: []string{"token-file"}, Usage: "start or join a secured farm with the secret or token in `FILE` (\"farm secret create\")"},
			&cli.StringFlag{Name: "token", Usage: "join a secured farm with `TOKEN` (\"farm token create --node\")"},
			&cli.BoolFlag{Name: "open", Usage: "without a secret, start a farm that accepts everybody; a secured farm stays secured"},
			&cli.IntFlag{Name: "slots", Usage: "run up to `N` attempts at a time (default: the number of CPUs)", Destination: &opts.Slots},
			&cli.BoolFlag{Name: "no-work", Usage: "run no tasks on this node, and leave them to workers", Destination: &opts.NoWork},
			&cli.BoolFlag{Name: "await-input", Hidden: true, Usage: "admit workers only after a byte has arrived on standard input", Destination: &opts.awaitsInput},
			&cli.BoolFlag{Name: "no-resources", Usage: "run only tasks that ask for no CPUs, memory or other resources", Destination: &opts.NoResources},
			ownMemoryFlag(&opts.ownMemory),
			cmdline.LabelFlag("give the node the label `KEY=VALUE`, which tasks can require; may be repeated", &opts.Labels),
			&cli.StringFlag{Name: "id", Usage: "call the node `NAME` (default: the name in its data, or a new one)", Destination: &opts.ID},
			&cli.StringFlag{Name: "log-store", Usage: "store the log as `KIND`, wal or boltdb; fixed at the first start (default: wal)", Destination: &opts.LogStore},
			&cli.IntFlag{Name: "snapshot-entries", Usage: "cut the log to its newest 10,240 entries after `N` new ones; large entries go earlier (default: 8192)", Destination: &opts.SnapshotEntries},
			cmdline.DurationFlag("patience", "while this node is silent, let the farm wait up to `TIME` for its long attempts (default: 5m)", &opts.Patience),
			cmdline.DurationFlag("snapshot-every", "check every `TIME` whether the log has too many entries (default: 20s)", &opts.SnapshotEvery),
		}, cmdline.OfferFlags(&opts.offer), allowFlags(&opts.Allow), opts.monitorFlags(), opts.pageFlags(), opts.levelFlags()),
		Action: func(c *cli.Context) error {
			a.io.Err = concealingWriter{a.io.Err}
			// Without --data, an argument is taken for a mistyped verb.
			if c.NArg() > 0 && !c.IsSet("data") {
				return cmdline.UnknownVerb("node")(c)
			}
			if _, err := cmdline.WantArgs(c, 0, 0); err != nil {
				return err
			}
			return a.checkOrRunNode(c, &opts)
		},
	}
}

// checkOrRunNode loads the settings, and then runs the node, or with --check only examines them.
func (a *actions) checkOrRunNode(c *cli.Context, opts *nodeOptions) error {
	defer opts.endLog(a.io)
	processErrs := prepareProcess(c.Context)
	ignoredVars, err := loadSettings(c, os.Environ())
	if err == nil {
		err = opts.validate(c, a.io)
	}
	if err != nil {
		return a.reportSettingErrors(errors.Join(append(ignoredVars, err)...))
	}
	if c.Bool("check") {
		return a.checkNode(opts, ignoredVars)
	}
	logStart(c.Context, "node", opts.Logger, processErrs, ignoredVars)
	return opts.logFailure(opts.Logger, "this node ends", a.runNode(c.Context, opts))
}

// validate completes Config from the flags, and returns the mistakes in them.
func (o *nodeOptions) validate(c *cli.Context, streams *console.Streams) error {
	var tokenErr, joinErr, workErr error
	hideToken(c, &o.Allow, "secret")
	o.Token, tokenErr = cmdline.TokenFromFlags(c, "secret")
	o.RefuseOpen = !c.Bool("open")
	if c.String("join") != "" {
		o.Join, joinErr = connect.SplitAddrs(c.String("join"))
	}
	if o.NoWork && (o.Slots != 0 || len(o.Labels) > 0) {
		workErr = usage.Errorf("a node with --no-work has no slots and labels: remove --slots and --label")
	}
	o.defaultAddrs = !c.IsSet("listen") && !c.IsSet("raft")
	o.defaultSample = !c.IsSet("trace-sample")
	// Config.Validate fills in the default CPUs and memory, so copy the offer there and back.
	o.CPUs, o.Memory, o.Resources = o.offer.CPUs, o.offer.Memory, o.offer.Units
	err := errors.Join(tokenErr, workErr, checkHidden(c), o.setUpMonitoring(streams), o.setUpPages(), cmp.Or(joinErr, o.Validate()))
	o.offer.CPUs, o.offer.Memory = o.CPUs, o.Memory
	return err
}

// runNode runs a node until ctx ends or the node fails, and keeps systemd informed.
func (a *actions) runNode(ctx context.Context, opts *nodeOptions) error {
	service := notifyLoading(opts.Logger, time.Tick(extendEvery))
	defer service.stopExtending()
	opts.OnListen = service.listening
	if opts.awaitsInput {
		opts.AdmitWorkers = firstByte(a.io.In)
	}
	machine := offer.Detect()
	offer.SetOwnMemory(opts.ownMemory)
	limitHeap(ctx, machine.Own())
	refuseLargeValues()
	node, err := replica.Start(ctx, opts.Config)
	if errors.Is(err, replica.ErrDataInUse) {
		// Return only the text, without the kind of the error. The exit code of a refusal would
		// keep systemd from starting the node again when the folder is free.
		return errors.New(err.Error())
	}
	if err != nil {
		return err
	}
	warnOfLittleMemory(opts.Logger)
	if opts.offer.CPUs > 0 { // the node offers resources
		logOffer(opts.Logger.With("node", node.ID()), "node", machine, opts.offer)
	}
	gcCtx, stop := context.WithCancel(ctx)
	defer stop()
	go gcpace.Adjust(gcCtx, gcpace.NodeGarbage)
	out := &lineQueue{to: a.io.Out} // standard output can have the same stalled reader as the log
	defer out.flush()
	fmt.Fprintf(out, "ready id=%s api=%s raft=%s\n", node.ID(), node.API(), node.RaftAddr())
	service.serving(node.ID(), node.API())
	select {
	case <-ctx.Done():
		service.stopping()
		stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		return wrapError(node.Stop(stopCtx), "stop")
	case <-node.Done():
		return wrapError(node.Err(), "node")
	}
}

// firstByte returns a channel that is closed when a byte has been read. It stays open if the input
// ends before that.
func firstByte(in io.Reader) <-chan struct{} {
	arrived := make(chan struct{})
	go func() {
		if _, err := io.ReadFull(in, make([]byte, 1)); err == nil {
			close(arrived)
		}
	}()
	return arrived
}

func wrapError(err error, what string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", strings.TrimSpace(what), err)
}
