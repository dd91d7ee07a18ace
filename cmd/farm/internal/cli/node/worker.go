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
	var o workerOptions
	drainTimeout := cmdline.DurationFlag("drain-timeout", "after SIGTERM, give running attempts and the stores of loops this `TIME`", &o.drainTimeout)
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
			&cli.IntFlag{Name: "slots", Usage: "run up to `N` attempts at a time (default: the number of CPUs)", Destination: &o.slots},
			cmdline.DurationFlag("patience", "while this worker is silent, let the farm wait up to `TIME` for its long attempts (default: 5m)", &o.patience),
			cmdline.LabelFlag("give the worker the label `KEY=VALUE`, which tasks can require; may be repeated", &o.labels),
			&cli.StringFlag{Name: "name", Usage: "call the worker `NAME` (default: the name of the host with a random part)", Destination: &o.name},
			drainTimeout,
		}, cmdline.OfferFlags(&o.offer), allowFlags(&o.allow), o.lifeFlags(), o.logFlags()),
		Action: func(c *cli.Context) error {
			a.io.Err = concealingWriter{a.io.Err}
			if c.NArg() > 0 && !c.IsSet("join") {
				return cmdline.UnknownVerb("worker")(c)
			}
			if _, err := cmdline.WantArgs(c, 0, 0); err != nil {
				return err
			}
			return a.runWorkerRole(c, &o)
		},
	}
	cmd.Flags = o.withSSHFlags(cmd.Flags)
	return cmd
}

// checkOrRunWorker loads the settings, and then checks them, runs a worker, or starts workers on
// other machines. unprepared has the settings of the process that the system has refused.
func (a *actions) checkOrRunWorker(c *cli.Context, o *workerOptions, unprepared []error) error {
	defer o.endLog(a.io)
	ignored, err := loadSettings(c, os.Environ())
	if err == nil && o.tunnel == nil {
		err = o.slurm.Check("worker", o.hosts)
	}
	hasFleet := len(o.hosts) > 0 || o.slurm.Used
	if err == nil && hasFleet && o.tunnel == nil {
		return a.runOnHosts(c, o, ignored)
	}
	if err == nil {
		err = o.validate(c, a.io)
	}
	if err != nil || c.Bool("check") && len(ignored) > 0 {
		return a.reportMistakes(errors.Join(append(ignored, err)...))
	}
	if c.Bool("check") {
		a.io.Message("this process may use %v", o.machine)
		fmt.Fprintf(a.io.Out, "ok join=%s %s\n", strings.Join(o.join, ","), describeOffer(o.slots, o.offer))
		return nil
	}
	logStart(c.Context, "worker", o.log, unprepared, ignored)
	logOffer(o.log, "worker", o.machine, o.offer)
	return o.logFailure(o.log, "this worker ends", a.runWorker(c.Context, o))
}

// validate completes the options from the flags, and returns the mistakes in them.
func (o *workerOptions) validate(c *cli.Context, s *console.Streams) error {
	var tokenErr, joinErr, logErr, limitErr, allowErr error
	hideToken(c, &o.allow, "token-file")
	o.token, tokenErr = cmdline.TokenFromFlags(c, "token-file")
	joinErr = o.findFarm(c)
	o.log, logErr = o.logger("worker", s)
	o.name, o.machine = cmp.Or(o.name, uniqueName()), offer.Detect()
	if o.tunnel.InAllocation() {
		o.offer = o.offer.WithAllocatedGPUs(os.LookupEnv)
	}
	offerErr := o.offer.Check()
	o.limitsMemory = o.offer.Memory > 0
	o.offer, o.slots = o.machine.Complete(o.offer, o.slots, offer.WorkerReserve)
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
	if err := o.allow.Check(o.token != nil || tokenErr != nil); err != nil {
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
	return host[:min(len(host), 64)] + "-" + strings.ToLower(rand.Text()[:10])
}

func (a *actions) runWorker(ctx context.Context, o *workerOptions) error {
	limitHeap(ctx, o.machine)
	refuseLargeValues()
	limit := openfiles.Current()
	granted := limit.Grant(openfiles.Needs{Slots: o.slots, Processes: openfiles.ProcessesFor(o.slots), Sandboxed: len(o.allow.Kinds) > 0}, 0)
	if granted.Slots < o.slots {
		o.log.Warn("this worker has fewer slots, because it may open too few files: raise ulimit -n", "slots", granted.Slots, "wanted", o.slots, "open_files", int(limit))
	}
	service := &serviceNotifier{log: o.log}
	out := &lineQueue{to: a.io.Out} // standard output can have the same stalled reader as the log
	defer out.flush()
	ready := sync.OnceFunc(func() { fmt.Fprintf(out, "ready name=%s %s\n", o.name, describeOffer(granted.Slots, o.offer)) })
	link := uplink.New(uplink.Config{Worker: o.name, Join: o.join, Token: o.token, Level: api.NewestLevel, Log: o.log, Tunnel: o.dialer(),
		OnWelcome: func(leader string) {
			o.log.Info("this worker is connected", "worker", o.name, "leader", leader, "version", a.version)
			service.send("STATUS=worker " + o.name)
			ready()
		}})
	w, err := worker.New(worker.Setup{ID: o.name, Slots: granted.Slots, MaxChildren: granted.Processes, Has: kinds.LabelCapabilities(o.labels),
		Dial: link.Dial, Parts: link, Fatal: func(err error) bool { return uplink.Refusal(err) != nil },
		CPUs: o.offer.CPUs, Memory: o.offer.Memory, LimitsMemory: o.limitsMemory, Resources: o.offer.Units, Allow: o.allow,
		Limits: worker.Limits{DrainTimeout: o.drainTimeout, Patience: o.patience}, Logger: o.log})
	if err != nil {
		return err
	}
	o.followTunnel(w)
	tend, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	go gcpace.Adjust(tend, gcpace.NodeGarbage)
	service.send(daemon.SdNotifyReady + "\nSTATUS=looking for the leader")
	return o.serveUntilEnd(ctx, w, a.io, service)
}
