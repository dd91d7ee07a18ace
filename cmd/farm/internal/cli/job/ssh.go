package job

import (
	"context"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/remote"
	"farm/internal/base/disk/datafolder"
	"farm/internal/work/kinds"
	"farm/internal/work/warning/waiting"
	"farm/tasks"
)

// With --ssh, a command starts workers on other hosts for as long as it runs. These workers, like
// those of --slurm, are its fleet.

// sshLabel is the label of the workers that a job starts.
const sshLabel = "via=ssh"

func sshFlag(hosts *[]string) cli.Flag {
	return cmdline.SSHFlag("also work on `HOSTS` while this command runs, such as lab1,me@gpu7; with --label "+sshLabel+" only there", hosts)
}

// hasFleet reports whether the command starts workers on other machines.
func (o *jobOptions) hasFleet() bool { return len(o.hosts) > 0 || o.slurm.Used }

// fleetConfig returns the configuration of the workers that a job starts with --ssh or --slurm.
// Each label has the form KEY=VALUE.
func (a *actions) fleetConfig(opts *jobOptions, labels ...string) remote.Config {
	flags := []string{"--log-level=warn"}
	for _, label := range labels {
		flags = append(flags, "--label="+label)
	}
	if kind := opts.kind(); kind != kinds.Cell {
		flags = append(flags, "--allow="+kind.Plural())
	}
	return remote.Config{Hosts: opts.hosts, Flags: flags, NoSandbox: opts.noSandbox, Notify: func(n remote.Notice) { a.io.Message("%s", opts.noticeText(n)) }}
}

// startHosts starts workers for a job on the hosts of --ssh, and waits until the job can begin. The
// caller must close the fleet.
func (a *actions) startHosts(ctx context.Context, conn *connect.Connection, opts *jobOptions) (*remote.Fleet, error) {
	fleet, err := remote.Start(ctx, conn.Client, a.fleetConfig(opts, sshLabel))
	if err != nil {
		return nil, err
	}
	status, err := conn.Status(ctx)
	canBeginElsewhere := err == nil && slices.ContainsFunc(status.Workers, opts.canBeginOn)
	gaveUp, err := fleet.Await(ctx, canBeginElsewhere)
	if err != nil {
		fleet.Close()
		return nil, err
	}
	if gaveUp {
		a.io.Message("the hosts of --ssh make no progress, so the job begins without them; with --label %s it runs only there", sshLabel)
	}
	a.fleet = fleet
	return fleet, nil
}

// canBeginOn reports whether an existing worker may be able to run the job if the hosts of --ssh
// stall. A program is built for the architectures of the existing workers, so the worker must have
// the architecture of the hosts, which is that of this binary.
func (o *jobOptions) canBeginOn(w tasks.WorkerStatus) bool {
	for name, value := range o.Labels {
		if actual, ok := w.Labels[name]; !ok || actual != value {
			return false
		}
	}
	for name, n := range o.Resources {
		if w.Offers.Counted[name] < n {
			return false
		}
	}
	// With --here, only the workers of a local farm are sure to see the user's folder.
	_, hasLocalFarm := datafolder.FindLocal()
	seesFolder := !o.Here || (hasLocalFarm && o.addr == "")
	likeHosts := o.kind() != kinds.Program || w.Arch == runtime.GOARCH
	largeEnough := w.Offers.CPUs >= o.CPUs && w.Offers.Memory >= o.Memory
	takesWork := w.State == "ready" && o.slotsOf([]tasks.WorkerStatus{w}) > 0
	return takesWork && largeEnough && likeHosts && seesFolder && len(o.Grants) == 0
}

// workerFlag matches the flags of "farm worker" that a worker's notice can recommend, and that
// "farm run" or "farm map" may not have.
var workerFlag = regexp.MustCompile(`--(work-dir|folder-size|no-sandbox)\b`)

// noticeText returns a notice, and says how to follow its advice about a flag of the worker.
func (o *jobOptions) noticeText(n remote.Notice) string {
	flag := workerFlag.FindString(n.Text)
	commandHasFlag := flag == "--no-sandbox" && o.kind() == kinds.Command
	if flag == "" || commandHasFlag {
		return n.String()
	}
	variable := "FARM_WORKER_" + strings.ToUpper(strings.ReplaceAll(strings.TrimPrefix(flag, "--"), "-", "_"))
	place := "in ~/.bashrc on that host"
	if o.slurm.Used {
		place = "before you start it"
	}
	return fmt.Sprintf(`%v (%s is a flag of "farm worker"; for this command, export %s %s)`, n, flag, variable, place)
}

// expectedHosts returns the hosts of --ssh whose workers are on their way.
func (a *actions) expectedHosts() []string {
	if a.fleet == nil {
		return nil
	}
	return a.fleet.Expected()
}

// maxNamedHosts limits the hosts in a remedy.
const maxNamedHosts = 5

// explainHostsWait rewrites the remedy for a job that lacks a suitable worker, if the command is
// still connecting hosts of --ssh.
func explainHostsWait(w *tasks.JobWait, hosts []string) {
	curable := []waiting.Cause{waiting.NoWorker, waiting.Kind, waiting.Label, waiting.Folder, waiting.CPUs, waiting.Memory, waiting.Resource}
	if len(hosts) == 0 || !slices.Contains(curable, waiting.Cause(w.Cause)) {
		return
	}
	w.Remedy = "farm is trying to connect " + strings.Join(hosts[:min(len(hosts), maxNamedHosts)], ", ")
	if more := len(hosts) - maxNamedHosts; more > 0 {
		w.Remedy += fmt.Sprintf(" and %d more", more)
	}
}
