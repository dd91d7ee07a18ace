package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/remote"
	"farm/cmd/farm/internal/remote/tunnel"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/credential"
	"farm/internal/work/kinds"
)

// With --ssh or --slurm, "farm worker" runs no worker itself. It is the client of a farm, starts a
// fleet of workers on other machines, and passes its own settings on to them. ssh_host.go has the
// side of those machines.

// sshOptions are the settings of "farm worker --ssh" and "farm worker --slurm", and of the workers
// that they start.
type sshOptions struct {
	hosts       []string
	slurm       cmdline.Slurm
	typedValues map[string][]string // by flag: the values as typed, which a cli.GenericFlag does not keep
	// tunnel is nil unless --ssh or --slurm has started this process.
	tunnel *tunnel.Worker
}

// withSSHFlags adds the flags for ssh to the other flags of a worker, and wraps each
// cli.GenericFlag so that it records its values in o.typedValues.
func (o *sshOptions) withSSHFlags(flags []cli.Flag) []cli.Flag {
	o.typedValues = map[string][]string{}
	for _, f := range flags {
		if generic, ok := f.(*cli.GenericFlag); ok {
			value := generic.Value
			generic.Value = cmdline.Setter(func(text string) error {
				o.typedValues[generic.Name] = append(o.typedValues[generic.Name], text)
				return value.Set(text)
			})
		}
	}
	sshFlags := []cli.Flag{
		cmdline.SSHFlag("run a worker on each of `HOSTS` instead of this machine, such as lab1,me@gpu7", &o.hosts),
		// The client passes the hidden flags to the processes that it starts on a host.
		&cli.BoolFlag{Name: tunnel.AttachFlag, Hidden: true},
		&cli.BoolFlag{Name: tunnel.WorkerFlag, Hidden: true},
		&cli.GenericFlag{Name: remote.ConfigFlag, Hidden: true, Value: cmdline.Setter(useClientConfig)},
	}
	slurmFlags := o.slurm.Flags("while work waits, run workers in allocations of Slurm with `OPTIONS`, such as '-p short -c 16 -t 2:00:00'")
	afterJoin := slices.Index(flags, findFlag(flags, "join")) + 1
	return slices.Insert(flags, afterJoin, slices.Concat(sshFlags, slurmFlags)...)
}

// useClientConfig lets this process use the client's configuration folder, if this host has that
// folder.
func useClientConfig(dir string) error {
	if credential.StoredPath(dir) == "" {
		return nil
	}
	return os.Setenv(credential.ConfigVariable, dir)
}

// passedFlags returns the settings that apply to the workers on the hosts, from whichever source
// they come.
func (o *sshOptions) passedFlags(c *cli.Context) (args []string) {
	for _, f := range withoutFlags(c.Command.Flags, "config", "join", "ssh", "slurm", "allocations", "log-format", tunnel.AttachFlag, tunnel.WorkerFlag) {
		name := f.Names()[0]
		texts := o.typedValues[name]
		if texts == nil && c.IsSet(name) {
			texts = []string{fmt.Sprint(c.Value(name))}
		}
		for _, text := range texts {
			args = append(args, "--"+name+"="+text)
		}
	}
	return args
}

// checkFleet returns an error for a setting that does not go with the flag --ssh or --slurm.
func checkFleet(c *cli.Context, flag string) error {
	switch {
	case c.IsSet("token") || c.IsSet("token-file"):
		return usage.Errorf("worker: %s creates the token of its workers, and takes no --token or --token-file; it uses your login or FARM_TOKEN", flag)
	case c.IsSet("name"):
		return usage.Errorf("worker: %s names each worker after its host, and takes no --name", flag)
	case c.Bool("check"):
		return usage.Errorf("worker: --check examines only this machine, so it does not go with %s", flag)
	}
	return nil
}

// runOnHosts is "farm worker" with --ssh or --slurm. ignoredVars has the unknown environment
// variables.
func (a *actions) runOnHosts(c *cli.Context, opts *workerOptions, ignoredVars []error) (err error) {
	if err := checkFleet(c, opts.slurm.FleetFlag()); err != nil {
		return err
	}
	if opts.log, err = opts.logger("worker", a.io); err != nil {
		return err
	}
	logStart(c.Context, "command", opts.log, nil, ignoredVars)
	return opts.logFailure(opts.log, "this command ends", a.runFleet(c, opts))
}

// slurmIdleExit is the default of --idle-exit with --slurm. It leaves the user of a notebook some
// time to think.
const slurmIdleExit = 5 * time.Minute

// addSlurm adds the settings of --slurm to the configuration of a fleet.
func (o *workerOptions) addSlurm(c *cli.Context, cfg *remote.Config) {
	labels := o.slurm.Labels()
	for name, value := range labels {
		if _, ok := o.labels[name]; !ok {
			cfg.Flags = append(cfg.Flags, "--label="+name+"="+value)
		}
	}
	maps.Copy(labels, o.labels)
	if !c.IsSet("idle-exit") {
		cfg.Flags = append(cfg.Flags, "--idle-exit="+slurmIdleExit.String())
	}
	cfg.Slurm = o.slurm.Config(labels)
	allowed, _ := kinds.ParseAllowed(o.allow.Kinds) // the workers report a wrong kind
	cfg.Slurm.OnlyCommands = slices.Equal(allowed, []kinds.Name{kinds.Command})
}

// printsMessages reports whether a person watches the command, and has not asked for a log. The
// notices about the hosts are then plain messages, as in "farm run --ssh". A file or a pipe gets
// the log, because a script may read it.
func printsMessages(c *cli.Context, streams *console.Streams) bool {
	return streams.ErrTerm && !c.IsSet("log-format")
}

// useMessages lets a fleet print plain messages. Its workers then report only warnings, unless the
// user has chosen a level.
func (o *workerOptions) useMessages(c *cli.Context, cfg *remote.Config) {
	cfg.Notify = func(n remote.Notice) {
		if o.log.Enabled(c.Context, n.Level) {
			fmt.Fprintf(o.logQueue, "farm: %s\n", present.Visible(n.String()))
		}
	}
	if !c.IsSet("log-level") {
		cfg.Flags = append(cfg.Flags, "--log-level=warn")
	}
}

// runFleet runs the workers until all have ended. The first signal lets them drain, and Ctrl-C
// then ends them.
func (a *actions) runFleet(c *cli.Context, opts *workerOptions) error {
	conn, err := connect.New(a.io).ConnectRunning(c.Context, cmp.Or(c.String("join"), os.Getenv(cmdline.AddrEnv)))
	if err != nil {
		return fmt.Errorf("worker: %s needs a running farm, such as that of \"farm dev\": %w", opts.slurm.FleetFlag(), err)
	}
	defer conn.Close()
	conn.LetFarmStop() // a temporary local farm must not wait for this command
	out := &lineQueue{to: a.io.Out}
	defer out.flush()
	cfg := remote.Config{Hosts: opts.hosts, Flags: opts.passedFlags(c), NeedsSandbox: c.IsSet("hide"),
		Notify: func(n remote.Notice) { opts.log.Log(c.Context, n.Level, n.String()) },
		Ready:  func(host, line string) { fmt.Fprintf(out, "%s host=%s\n", present.Visible(line), host) }}
	if opts.slurm.Used {
		opts.addSlurm(c, &cfg)
	}
	if printsMessages(c, a.io) {
		opts.useMessages(c, &cfg)
	}
	fleet, err := remote.Start(c.Context, conn.Client, cfg)
	if err != nil {
		return err
	}
	defer fleet.Close()
	abortCtx, abort := context.WithCancel(context.Background())
	defer abort()
	drainCtx, startDrain := context.WithCancel(c.Context)
	defer startDrain()
	releaseSignals := a.io.OnSignal(func(s os.Signal) bool {
		if drainCtx.Err() != nil && s == os.Interrupt {
			abort()
		}
		startDrain()
		return true
	})
	defer releaseSignals()
	select {
	case <-fleet.Ended():
		return fleet.Err()
	case <-drainCtx.Done():
	}
	fleet.Drain()
	if printsMessages(c, a.io) { // in a log, each worker reports its own drain
		cfg.Notify(remote.Notice{Text: "the workers take no new tasks, and end after their running attempts"})
	}
	select {
	case <-fleet.Ended():
	case <-abortCtx.Done():
	case <-time.After(opts.drainTimeout + endReserve): // a host may not be connected
	}
	return nil
}
