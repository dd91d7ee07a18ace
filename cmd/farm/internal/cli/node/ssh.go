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

// sshOptions are the settings of "farm worker --ssh" and "farm worker --slurm", and of the workers
// that they start.
type sshOptions struct {
	hosts []string
	slurm cmdline.Slurm
	texts map[string][]string // by flag: the values as typed, which a cli.GenericFlag does not keep
	// tunnel is nil unless --ssh or --slurm has started this process.
	tunnel *tunnel.Worker
}

// withSSHFlags adds the flags for ssh to the other flags of a worker, and wraps each
// cli.GenericFlag so that it records its values in o.texts.
func (o *sshOptions) withSSHFlags(flags []cli.Flag) []cli.Flag {
	o.texts = map[string][]string{}
	for _, f := range flags {
		if generic, ok := f.(*cli.GenericFlag); ok {
			value := generic.Value
			generic.Value = cmdline.Setter(func(text string) error {
				o.texts[generic.Name] = append(o.texts[generic.Name], text)
				return value.Set(text)
			})
		}
	}
	afterJoin := slices.Index(flags, findFlag(flags, "join")) + 1
	flags = slices.Insert(flags, afterJoin, o.slurm.Flags("while work waits, run workers in allocations of Slurm with `OPTIONS`, such as '-p short -c 16 -t 2:00:00'")...)
	return slices.Insert(flags, afterJoin, cmdline.SSHFlag("run a worker on each of `HOSTS` instead of this machine, such as lab1,me@gpu7", &o.hosts),
		cli.Flag(&cli.BoolFlag{Name: tunnel.AttachFlag, Hidden: true}), cli.Flag(&cli.BoolFlag{Name: tunnel.WorkerFlag, Hidden: true}),
		cli.Flag(&cli.GenericFlag{Name: remote.ConfigFlag, Hidden: true, Value: cmdline.Setter(useClientConfig)}))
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
		texts := o.texts[name]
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

// runOnHosts is "farm worker" with --ssh or --slurm. ignored has the unknown environment variables.
func (a *actions) runOnHosts(c *cli.Context, o *workerOptions, ignored []error) (err error) {
	if err := checkFleet(c, o.slurm.FleetFlag()); err != nil {
		return err
	}
	if o.log, err = o.logger("worker", a.io); err != nil {
		return err
	}
	logStart(c.Context, "command", o.log, nil, ignored)
	return o.logFailure(o.log, "this command ends", a.keepHosts(c, o))
}

// slurmIdleExit is the default of --idle-exit with --slurm. It leaves the user of a notebook some
// time to think.
const slurmIdleExit = 5 * time.Minute

// addSlurm lets a fleet use allocations.
func (o *workerOptions) addSlurm(c *cli.Context, cfg *remote.Config) {
	labels := o.slurm.Labels()
	for name, value := range labels {
		if _, has := o.labels[name]; !has {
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
func printsMessages(c *cli.Context, s *console.Streams) bool {
	return s.ErrTerm && !c.IsSet("log-format")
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

// keepHosts runs the workers until all have ended. The first signal lets them drain, and Ctrl-C
// then ends them.
func (a *actions) keepHosts(c *cli.Context, o *workerOptions) error {
	conn, err := connect.New(a.io).ConnectRunning(c.Context, cmp.Or(c.String("join"), os.Getenv(cmdline.AddrEnv)))
	if err != nil {
		return fmt.Errorf("worker: %s needs a running farm, such as that of \"farm dev\": %w", o.slurm.FleetFlag(), err)
	}
	defer conn.Close()
	conn.LetFarmStop()
	out := &lineQueue{to: a.io.Out}
	defer out.flush()
	cfg := remote.Config{Hosts: o.hosts, Flags: o.passedFlags(c), NeedsSandbox: c.IsSet("hide"),
		Notify: func(n remote.Notice) { o.log.Log(c.Context, n.Level, n.String()) },
		Ready:  func(host, line string) { fmt.Fprintf(out, "%s host=%s\n", present.Visible(line), host) }}
	if o.slurm.Used {
		o.addSlurm(c, &cfg)
	}
	if printsMessages(c, a.io) {
		o.useMessages(c, &cfg)
	}
	fleet, err := remote.Start(c.Context, conn.Client, cfg)
	if err != nil {
		return err
	}
	defer fleet.Close()
	hurry, end := context.WithCancel(context.Background())
	defer end()
	stopping, stop := context.WithCancel(c.Context)
	defer stop()
	defer a.io.OnSignal(func(s os.Signal) bool {
		if stopping.Err() != nil && s == os.Interrupt {
			end()
		}
		stop()
		return true
	})()
	select {
	case <-fleet.Ended():
		return fleet.Err()
	case <-stopping.Done():
	}
	fleet.Drain()
	if printsMessages(c, a.io) { // in a log, each worker reports its own drain
		cfg.Notify(remote.Notice{Text: "the workers take no new tasks, and end after their running attempts"})
	}
	select {
	case <-fleet.Ended():
	case <-hurry.Done():
	case <-time.After(o.drainTimeout + endReserve): // a host may not be connected
	}
	return nil
}
