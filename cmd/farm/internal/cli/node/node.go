// Package node runs a node or a worker in this process, with its settings from flags, variables and
// a file. It also checks and recovers the data folder of a node. It is never the client of a farm.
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
	a := &actions{streams, version}
	return []*cli.Command{a.nodeCommand(nodeVerbs), a.workerCommand(workerVerbs), a.verifyCommand()}
}

// stopTimeout limits the time in which a stopping node hands over its tasks and the
// leadership. Running attempts have the first ten seconds.
const stopTimeout = 14 * time.Second

type nodeOptions struct {
	replica.Config
	monitorOptions
	pageOptions
	offer       offer.Offer // as the flags state it; validate fills in the defaults
	awaitsInput bool
	ownMemory   int64 // bytes; 0: not stated
}

func (a *actions) nodeCommand(verbs []*cli.Command) *cli.Command {
	o := nodeOptions{Config: replica.Config{Version: a.version}}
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
			&cli.StringFlag{Name: "data", Usage: "store the data of the node in `FOLDER`", Destination: &o.Data},
			&cli.StringFlag{Name: "listen", Usage: "serve clients and other nodes at `ADDRESS`", Value: "127.0.0.1:7401", Destination: &o.Listen},
			&cli.StringFlag{Name: "raft", Usage: "serve replication at `ADDRESS`", Value: "127.0.0.1:7400", Destination: &o.Raft},
			&cli.StringFlag{Name: "advertise", Usage: "make others use `ADDRESS` instead of --listen, for example behind a proxy", Destination: &o.Advertise},
			&cli.StringFlag{Name: "advertise-raft", Usage: "make other nodes use `ADDRESS` instead of --raft", Destination: &o.AdvertiseRaft},
			&cli.StringFlag{Name: "join", Usage: "find the cluster through `ADDRESSES` of its nodes, separated by commas; this node may be among them"},
			&cli.IntFlag{Name: "bootstrap-expect", Usage: "start a new cluster as soon as `N` nodes have found each other", Destination: &o.BootstrapExpect},
			&cli.StringFlag{Name: "secret", Aliases: []string{"token-file"}, Usage: "start or join a secured farm with the secret or token in `FILE` (\"farm secret create\")"},
			&cli.StringFlag{Name: "token", Usage: "join a secured farm with `TOKEN` (\"farm token create --node\")"},
			&cli.BoolFlag{Name: "open", Usage: "without a secret, start a farm that accepts everybody; a secured farm stays secured"},
			&cli.IntFlag{Name: "slots", Usage: "run up to `N` attempts at a time (default: the number of CPUs)", Destination: &o.Slots},
			&cli.BoolFlag{Name: "no-work", Usage: "run no tasks on this node, and leave them to workers", Destination: &o.NoWork},
			&cli.BoolFlag{Name: "await-input", Hidden: true, Usage: "admit workers only after a byte has arrived on standard input", Destination: &o.awaitsInput},
			&cli.BoolFlag{Name: "no-resources", Usage: "run only tasks that ask for no CPUs, memory or other resources", Destination: &o.NoResources},
			ownMemoryFlag(&o.ownMemory),
			cmdline.LabelFlag("give the node the label `KEY=VALUE`, which tasks can require; may be repeated", &o.Labels),
			&cli.StringFlag{Name: "id", Usage: "call the node `NAME` (default: the name in its data, or a new one)", Destination: &o.ID},
			&cli.StringFlag{Name: "log-store", Usage: "store the log as `KIND`, wal or boltdb; fixed at the first start (default: wal)", Destination: &o.LogStore},
			&cli.IntFlag{Name: "snapshot-entries", Usage: "cut the log to its newest 10,240 entries after `N` new ones; large entries go earlier (default: 8192)", Destination: &o.SnapshotEntries},
			cmdline.DurationFlag("patience", "while this node is silent, let the farm wait up to `TIME` for its long attempts (default: 5m)", &o.Patience),
			cmdline.DurationFlag("snapshot-every", "check every `TIME` whether the log has too many entries (default: 20s)", &o.SnapshotEvery),
		}, cmdline.OfferFlags(&o.offer), allowFlags(&o.Allow), o.monitorFlags(), o.pageFlags(), o.levelFlags()),
		Action: func(c *cli.Context) error {
			a.io.Err = concealingWriter{a.io.Err}
			if c.NArg() > 0 && !c.IsSet("data") {
				return cmdline.UnknownVerb("node")(c)
			}
			if _, err := cmdline.WantArgs(c, 0, 0); err != nil {
				return err
			}
			return a.checkOrRunNode(c, &o)
		},
	}
}

func (a *actions) checkOrRunNode(c *cli.Context, o *nodeOptions) error {
	defer o.endLog(a.io)
	unprepared := prepareProcess(c.Context)
	ignored, err := loadSettings(c, os.Environ())
	if err == nil {
		err = o.validate(c, a.io)
	}
	if err != nil {
		return a.reportMistakes(errors.Join(append(ignored, err)...))
	}
	if c.Bool("check") {
		return a.checkNode(o, ignored)
	}
	logStart(c.Context, "node", o.Logger, unprepared, ignored)
	return o.logFailure(o.Logger, "this node ends", a.runNode(c.Context, o))
}

// validate completes Config from the flags, and returns the mistakes in them.
func (o *nodeOptions) validate(c *cli.Context, s *console.Streams) error {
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
	o.CPUs, o.Memory, o.Resources = o.offer.CPUs, o.offer.Memory, o.offer.Units
	err := errors.Join(tokenErr, workErr, checkHidden(c), o.setUpMonitoring(s), o.setUpPages(), cmp.Or(joinErr, o.Validate()))
	o.offer.CPUs, o.offer.Memory = o.CPUs, o.Memory
	return err
}

func (a *actions) runNode(ctx context.Context, o *nodeOptions) error {
	service := notifyLoading(o.Logger, time.Tick(extendEvery))
	defer service.stopExtending()
	o.OnListen = service.listening
	if o.awaitsInput {
		o.AdmitWorkers = firstByte(a.io.In)
	}
	machine := offer.Detect()
	offer.SetOwnMemory(o.ownMemory)
	limitHeap(ctx, machine.Own())
	refuseLargeValues()
	n, err := replica.Start(ctx, o.Config)
	if errors.Is(err, replica.ErrDataInUse) {
		// Return only the text, without the kind of the error. The exit code of a refusal would
		// keep systemd from starting the node again when the folder is free.
		return errors.New(err.Error())
	}
	if err != nil {
		return err
	}
	warnOfLittleMemory(o.Logger)
	if o.offer.CPUs > 0 {
		logOffer(o.Logger.With("node", n.ID()), "node", machine, o.offer)
	}
	tend, stop := context.WithCancel(ctx)
	defer stop()
	go gcpace.Adjust(tend, gcpace.NodeGarbage)
	out := &lineQueue{to: a.io.Out} // standard output can have the same stalled reader as the log
	defer out.flush()
	fmt.Fprintf(out, "ready id=%s api=%s raft=%s\n", n.ID(), n.API(), n.RaftAddr())
	service.serving(n.ID(), n.API())
	select {
	case <-ctx.Done():
		service.stopping()
		limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		return wrapError(n.Stop(limit), "stop")
	case <-n.Done():
		return wrapError(n.Err(), "node")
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
