// Package selftest has the commands that measure and break a temporary farm. They never use the
// farm of the user.
package selftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/bench"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/memory/gcpace"
)

type actions struct {
	io *console.Streams
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams) []*cli.Command {
	a := &actions{streams}
	return []*cli.Command{a.benchCommand(), a.chaosCommand()}
}

type benchOptions struct {
	bench.Settings
	seconds  float64
	only     string
	logStore string
	json     bool
}

func (a *actions) benchCommand() *cli.Command {
	var o benchOptions
	return &cli.Command{
		Name:        "bench",
		Usage:       "measure farm on this machine",
		UsageText:   "farm bench [--seconds N] [--json] [--nodes 3] [--only CASE,...]",
		Description: "Start a new farm in a temporary folder, and measure how many calls it completes per second. Cases: " + strings.Join(bench.Cases(), ", ") + ". Rates and times are medians of several short runs. CPU is the time that nodes and their children used. ALLOCS and BYTES are the objects that all nodes together allocate for one call, without their children and the client. The case workers runs only if --only names it, and takes minutes. It starts many workers at once, measures the idle leader, keeps the workers busy, and kills the leader.",
		Flags: append([]cli.Flag{
			&cli.Float64Flag{Name: "seconds", Usage: "measure for `N` seconds in each run", Value: 1, Destination: &o.seconds},
			&cli.IntFlag{Name: "runs", Usage: "repeat each measurement `N` times and print the median", Value: 3, Destination: &o.Runs},
			&cli.IntFlag{Name: "nodes", Usage: "start `N` nodes", Value: 3, Destination: &o.Nodes},
			&cli.StringFlag{Name: "only", Usage: "measure only `CASES`, separated by commas (default: all except workers)", Destination: &o.only},
			cmdline.ListFlag("in-flight", "make `N` calls at the same time; may be repeated (default: 1, 16, 256, 4096)", setNumbers(&o.InFlight)),
			cmdline.ListFlag("workers", "start `N` workers in the case workers; may be repeated (default: 1000, 5000)", setNumbers(&o.Workers)),
			&cli.StringFlag{Name: "dir", Usage: "make the temporary folder in `FOLDER`, to measure its disk", Destination: &o.Dir},
			&cli.StringFlag{Name: "log-store", Usage: "store the log as `KIND`, wal or boltdb", Destination: &o.logStore},
			&cli.BoolFlag{Name: "open", Usage: "measure an open farm, without TLS and tokens", Destination: &o.Open},
		}, cmdline.JSONFlags()...),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			o.json = c.Bool("json")
			if err := o.validate(); err != nil {
				return err
			}
			return a.runBench(c.Context, &o)
		}),
	}
}

// setNumbers returns the function with which a list flag stores its numbers.
func setNumbers(list *[]int) func([]string) error {
	return func(all []string) error {
		*list = nil
		for _, text := range all {
			n, err := strconv.Atoi(text)
			if err != nil {
				return errors.New("is not a number")
			}
			*list = append(*list, n)
		}
		return nil
	}
}

// validate checks the flags, and derives the remaining fields of o.Settings from them.
func (o *benchOptions) validate() error {
	if o.seconds <= 0 || o.seconds > 600 || o.Runs < 1 || o.Nodes < 1 {
		return usage.Errorf("bench: --seconds, --runs and --nodes must be positive, and --seconds at most 600")
	}
	for _, n := range o.InFlight {
		if n < 1 || n > bench.MaxInFlight {
			return usage.Errorf("bench: --in-flight must be 1 to %d", bench.MaxInFlight)
		}
	}
	o.Run = time.Duration(o.seconds * float64(time.Second))
	if o.only != "" {
		o.Only = strings.Split(o.only, ",")
	}
	if len(o.Workers) > 0 && (slices.Min(o.Workers) < 1 || !slices.Contains(o.Only, "workers")) {
		return usage.Errorf("bench: --workers must be positive, and needs --only workers")
	}
	for _, name := range o.Only {
		if !bench.HasCase(name) {
			return usage.Errorf("bench: there is no case %q; the cases are %s and workers", name, strings.Join(bench.Cases(), ", "))
		}
	}
	if o.logStore != "" {
		o.NodeArgs = []string{"--log-store", o.logStore}
	}
	return nil
}

func (a *actions) runBench(ctx context.Context, o *benchOptions) error {
	if a.io.ErrTerm || !o.json {
		o.Logf = a.io.Message
	}
	gcpace.AdjustEachCycle(gcpace.NodeGarbage) // the garbage of this process must not affect the figures
	measured, err := bench.Run(ctx, o.Settings)
	// A run that has failed can still have results, which are shown before the error is returned.
	if measured == nil || len(measured.Results)+len(measured.Workers) == 0 {
		return err
	}
	if o.json {
		return cmp.Or(err, a.io.PrintJSON(measured))
	}
	if len(measured.Results) > 0 {
		a.showBench(measured)
	}
	if len(measured.Workers) > 0 {
		a.showWorkers(measured.Workers)
	}
	return err
}

func (a *actions) showWorkers(list []bench.WorkersResult) {
	t := a.io.Table("WORKERS", "CONNECT S", "IDLE CPU %", "IDLE MIB", "TASK S", "BUSY %", "CPU MS/TASK", "RECOVERY S", "REPEATED")
	for _, r := range list {
		t.Row(r.Workers, fmt.Sprintf("%.1f", r.Connect), fmt.Sprintf("%.1f", 100*r.IdleCPU), r.IdleMemory>>20, fmt.Sprintf("%.0f", r.Task),
			fmt.Sprintf("%.1f", 100*r.Busy), fmt.Sprintf("%.2f", r.TaskCPU), fmt.Sprintf("%.1f", r.Recovery), r.Repeated)
	}
	t.Print()
}

func (a *actions) showBench(m *bench.Measurement) {
	t := a.io.Table("CASE", "IN FLIGHT", "PER SECOND", "P50 MS", "P99 MS", "CPU S/10,000", "ERRORS", "SLOWEST", "FASTEST", "ALLOCS", "BYTES")
	for _, x := range m.Results {
		t.Row(x.Case, x.InFlight, fmt.Sprintf("%.0f", x.PerSecond), fmt.Sprintf("%.2f", x.P50), fmt.Sprintf("%.2f", x.P99),
			fmt.Sprintf("%.2f", x.CPU), x.Errors, fmt.Sprintf("%.0f", x.Slowest), fmt.Sprintf("%.0f", x.Fastest),
			fmt.Sprintf("%.0f", x.Allocations), fmt.Sprintf("%.0f", x.AllocatedBytes))
	}
	t.Print()
	const mib = 1 << 20
	fmt.Fprintf(a.io.Err, "%d nodes on %d CPUs, %s; the disk makes 4 KiB durable %.0f times a second (p50 %.2f ms, p99 %.2f ms)\n",
		m.Nodes, m.CPUs, m.Go, m.Fsync.PerSecond, m.Fsync.P50, m.Fsync.P99)
	fmt.Fprintf(a.io.Err, "memory at most: %d MiB in a node, %d MiB in all children together\n", m.Memory.Node/mib, m.Memory.Children/mib)
}
