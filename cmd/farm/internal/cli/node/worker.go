package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/agent/leaderstream/uplink"
	"farm/internal/api"
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/process/openfiles"
	"farm/internal/credential"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/work/resources/offer"
	"farm/internal/worker"
	"farm/tasks"
)

// Limits of the settings of a worker machine.
const (
	maxWorkerLabels   = 64
	maxWorkerPatience = 24 * time.Hour
)

// workerOptions are the settings of "farm worker".
type workerOptions struct {
	logOptions
	lifeOptions
	sshOptions
	name         string
	slots        int
	labels       map[string]string
	drainTimeout time.Duration
	patience     time.Duration
	offer        offer.Offer
	allow        worker.Allowance

	// validate sets these.
	machine offer.Machine
	join    []string
	token   *credential.Token
	log     *slog.Logger

	limitsMemory bool // the operator has stated --memory
}

func (a *actions) workerCommand(verbs []*cli.Command) *cli.Command {
	var opts workerOptions
	drainTimeout := cmdline.DurationFlag("drain-timeout", "after SIGTERM, give running attempts and the stores of loops this `TIME`", &opts.drainTimeout)
	drainTimeout.Value = worker.DefaultDrainTimeout
	cmd := &cli.Command{
		Name:        "worker",
		Usage:       "run tasks on this machine, or list, drain and stop workers",
		UsageText:   "farm worker [--join HOST:PORT [--token TOKEN]] [flags]\nfarm worker --ssh HOSTS [flags]\nfarm worker --slurm OPTIONS [flags]\nfarm worker --config FILE [--check]\nfarm worker VERB [flags] [args]",
		Subcommands: verbs,
		Description: "A worker runs the cells of a farm, and with --allow also programs and commands. It keeps no state, opens no port and needs no root. It waits until the farm can be " +
			"reached, and finds the leader through any node. One token from \"farm token create --worker\" serves any number of workers.\n\n" +
			"Ending: After SIGTERM or Ctrl-C the worker takes no new tasks, and ends when its running attempts have finished. It returns those " +
			"that outlast --drain-timeout, which costs no retry. It does the same before the end of its --lifetime.\n\n" +
			"Joining: Without --join, a token, --config and FARM_ADDR, the worker joins the \"farm dev\" of this folder or of one above it. FARM_ADDR is the default of --join. " +
			"With --ssh the command starts a worker with the other flags on each host, and tunnels their connections until it ends. It is then a client " +
			"of a running farm, which it finds through --join or like any other command, and needs the role admin. --slurm does the same in allocations of Slurm. " +
			"docs/workers.md has the details.\n\n" +
			"Settings: Each flag is also an environment variable, such as FARM_WORKER_TOKEN, and a line in the file of --config, " +
			"such as slots = 8. Flags override variables, and variables override the file.",
		Flags: slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "config", Usage: "read settings from the TOML `FILE`"},
			&cli.BoolFlag{Name: "check", Usage: "report mistakes in the settings, and start nothing"},
			&cli.StringFlag{Name: "join", Usage: "find the farm through `ADDRESSES` of its nodes, separated by commas"},
			&cli.StringFlag{Name: "token", Usage: "join a secured farm with `TOKEN`; other users of this machine can read it in the list of processes"},
			&cli.StringFlag{Name: "token-file", Usage: "read the token from `FILE`"},
			&cli.IntFlag{Name: "slots", Usage: "run up to `N` attempts at a time (default: the number of CPUs)", Destination: &opts.slots},
			cmdline.DurationFlag("patience", "while this worker is silent, let the farm wait up to `TIME` for its long attempts (default: 5m)", &opts.patience),
			cmdline.LabelFlag("give the worker the label `KEY=VALUE`, which tasks can require; may be repeated", &opts.labels),
			&cli.StringFlag{Name: "name", Usage: "call the worker `NAME` (default: the name of the host with a random part)", Destination: &opts.name},
			drainTimeout,
		}, cmdline.OfferFlags(&opts.offer), allowFlags(&opts.allow), opts.lifeFlags(), opts.logFlags()),
		Action: func(c *cli.Context) error {
			a.io.Err = concealingWriter{a.io.Err}
			// The command takes no arguments. Without --join, one counts as a mistyped verb.
			if c.NArg() > 0 && !c.IsSet("join") {
				return cmdline.UnknownVerb("worker")(c)
			}
			if _, err := cmdline.WantArgs(c, 0, 0); err != nil {
				return err
			}
			return a.runWorkerRole(c, &opts)
		},
	}
	cmd.Flags = opts.withSSHFlags(cmd.Flags)
	return cmd
}

// checkOrRunWorker loads the settings, and then checks them, runs a worker, or starts workers on
// other machines. processErrs has the settings of the process that the system has refused.
func (a *actions) checkOrRunWorker(c *cli.Context, opts *workerOptions, processErrs []error) error {
	defer opts.endLog(a.io)
	ignoredVars, err := loadSettings(c, os.Environ())
	// A worker behind a tunnel belongs to a fleet, and never starts one itself.
	if err == nil && opts.tunnel == nil {
		err = opts.slurm.Check("worker", opts.hosts)
		if hasFleet := len(opts.hosts) > 0 || opts.slurm.Used; err == nil && hasFleet {
			return a.runOnHosts(c, opts, ignoredVars)
		}
	}
	if err == nil {
		err = opts.validate(c, a.io)
	}
	if err != nil || (c.Bool("check") && len(ignoredVars) > 0) {
		return a.reportSettingErrors(errors.Join(append(ignoredVars, err)...))
	}
	if c.Bool("check") {
		a.io.Message("this process may use %v", opts.machine)
		fmt.Fprintf(a.io.Out, "ok join=%s %s\n", strings.Join(opts.join, ","), describeOffer(opts.slots, opts.offer))
		return nil
	}
	logStart(c.Context, "worker", opts.log, processErrs, ignoredVars)
	logOffer(opts.log, "worker", opts.machine, opts.offer)
	return opts.logFailure(opts.log, "this worker ends", a.runWorker(c.Context, opts))
}

// validate completes the options from the flags, and returns the mistakes in them.
func (o *workerOptions) validate(c *cli.Context, streams *console.Streams) error {
	var tokenErr, joinErr, logErr, limitErr, allowErr error
	hideToken(c, &o.allow, "token-file")
	o.token, tokenErr = cmdline.TokenFromFlags(c, "token-file")
	joinErr = o.findFarm(c)
	o.log, logErr = o.logger("worker", streams)
	o.name = cmp.Or(o.name, uniqueName())
	o.machine = offer.Detect()
	if o.tunnel.InAllocation() {
		o.offer = o.offer.WithAllocatedGPUs(os.LookupEnv)
	}
	offerErr := o.offer.Check()
	o.limitsMemory = o.offer.Memory > 0
	o.offer, o.slots = o.machine.Complete(o.offer, o.slots, offer.WorkerReserve) // fills in the defaults
	switch {
	case offerErr != nil:
		limitErr = usage.Errorf("%v", offerErr)
	case o.patience < 0 || o.patience > maxWorkerPatience:
		limitErr = usage.Errorf("--patience must be 0 to %v, not %v", maxWorkerPatience, o.patience)
	case o.slots < 0 || o.slots > tasks.MaxSlots:
		limitErr = usage.Errorf("a worker can have 1 to %d slots, not %d", tasks.MaxSlots, o.slots)
	case len(o.labels) > maxWorkerLabels:
		limitErr = usage.Errorf("the worker has %d labels; the limit is %d", len(o.labels), maxWorkerLabels)
	case o.drainTimeout <= 0:
		limitErr = usage.Errorf("--drain-timeout must be more than 0, not %v", o.drainTimeout)
	}
	isSecured := o.token != nil || tokenErr != nil // a wrong token also indicates a secured farm
	if err := o.allow.Check(isSecured); err != nil {
		allowErr = usage.Errorf("%v", err)
	}
	return errors.Join(tokenErr, joinErr, logErr, limitErr, allowErr, checkHidden(c), o.validateLife(c), names.Name.Check("worker name", o.name))
}

// uniqueName returns a name that no other process has, also on a host of the same name.
func uniqueName() string {
	host, _ := os.Hostname() // the default below applies then
	host, _, _ = strings.Cut(host, ".")
	if !names.Name.Valid(host) {
		host = "worker"
	}
	const maxHostLen, randomLen = 64, 10
	return host[:min(len(host), maxHostLen)] + "-" + strings.ToLower(rand.Text()[:randomLen])
}

// runWorker creates a worker with its connection to the leader, and runs it until it ends.
func (a *actions) runWorker(ctx context.Context, opts *workerOptions) error {
	limitHeap(ctx, opts.machine)
	refuseLargeValues()
	fileLimit := openfiles.Current()
	needs := openfiles.Needs{Slots: opts.slots, Processes: openfiles.ProcessesFor(opts.slots), Sandboxed: len(opts.allow.Kinds) > 0}
	granted := fileLimit.Grant(needs, 0) // a worker has no files of a Raft log
	if granted.Slots < opts.slots {
		opts.log.Warn("this worker has fewer slots, because it may open too few files: raise ulimit -n", "slots", granted.Slots, "wanted", opts.slots, "open_files", int(fileLimit))
	}
	service := &serviceNotifier{log: opts.log}
	out := &lineQueue{to: a.io.Out} // standard output can have the same stalled reader as the log
	defer out.flush()
	printReady := sync.OnceFunc(func() { fmt.Fprintf(out, "ready name=%s %s\n", opts.name, describeOffer(granted.Slots, opts.offer)) })
	link := uplink.New(uplink.Config{Worker: opts.name, Join: opts.join, Token: opts.token, Level: api.NewestLevel, Log: opts.log, Tunnel: opts.dialer(),
		OnWelcome: func(leader string) {
			opts.log.Info("this worker is connected", "worker", opts.name, "leader", leader, "version", a.version)
			service.send("STATUS=worker " + opts.name)
			printReady()
		}})
	w, err := worker.New(worker.Setup{ID: opts.name, Slots: granted.Slots, MaxChildren: granted.Processes, Has: kinds.LabelCapabilities(opts.labels),
		Dial: link.Dial, Parts: link, Fatal: func(err error) bool { return uplink.Refusal(err) != nil },
		CPUs: opts.offer.CPUs, Memory: opts.offer.Memory, LimitsMemory: opts.limitsMemory, Resources: opts.offer.Units, Allow: opts.allow,
		Limits: worker.Limits{DrainTimeout: opts.drainTimeout, Patience: opts.patience}, Logger: opts.log})
	if err != nil {
		return err
	}
	opts.followTunnel(w)
	gcCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	go gcpace.Adjust(gcCtx, gcpace.NodeGarbage)
	service.send(daemon.SdNotifyReady + "\nSTATUS=looking for the leader")
	return opts.serveUntilEnd(ctx, w, a.io, service)
}
