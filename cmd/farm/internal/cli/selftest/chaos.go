package selftest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/chaos"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/released"
)

type chaosOptions struct {
	chaos.RunOptions
	scenario string
	minutes  float64
	list     bool
	json     bool
}

// maxSeed limits seeds, so that people can type them.
const maxSeed = 1_000_000

// maxMinutes limits --minutes to one week.
const maxMinutes = 7 * 24 * 60

// These sentences explain the columns whose numbers look like failures, but are expected.
const (
	refusedLegend  = "REFUSED counts late reports of replaced attempts, which farm must ignore"
	replayedLegend = "REPLAYED counts tasks that lost their worker and succeeded on another one"
)

func (a *actions) chaosCommand() *cli.Command {
	var o chaosOptions
	return &cli.Command{
		Name:      "chaos",
		Usage:     "break a farm on this machine and check its promises",
		UsageText: "farm chaos [--scenario NAME,...|all] [--minutes N] [--seed S] [--nodes N] [--log-store KIND] [--engine ENGINE] [--json]",
		Description: "Start a new farm in a temporary folder for each scenario. Kill, pause, disconnect and damage its nodes while " +
			"clients use it, and check the promises of farm. If a promise was broken, the exit code is 1, and the folder " +
			"with data, logs and history remains. Each scenario causes each of its faults at least once.\n\n" +
			refusedLegend + ". " + replayedLegend + ".",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "scenario", Usage: "run the scenarios `NAMES`, separated by commas, or all", Value: "all", Destination: &o.scenario},
			&cli.Float64Flag{Name: "minutes", Usage: "inject faults for `N` minutes in all scenarios together (default: each fault once)", Destination: &o.minutes},
			&cli.Uint64Flag{Name: "seed", Usage: "derive the faults and their order from the number `SEED` (default: a new one)", Destination: &o.Seed},
			&cli.IntFlag{Name: "nodes", Usage: "start `N` nodes (default: 3)", Destination: &o.Nodes},
			&cli.StringFlag{Name: "log-store", Usage: "store the log as `KIND`, wal or boltdb", Value: "wal", Destination: &o.LogStore},
			&cli.GenericFlag{Name: "engine", Usage: "run all cells with `ENGINE`, vm or yaegi (default: vm)", Value: work.EngineSetter(&o.Engine)},
			&cli.StringFlag{Name: "dir", Usage: "make the temporary folders in `FOLDER`", Destination: &o.Dir},
			&cli.StringFlag{Name: "old", Usage: "use `PROGRAM` as the last release in the scenario versions (default: build it from the Git history)", Destination: &o.OldBinary},
			&cli.BoolFlag{Name: "keep", Usage: "keep the folders even if no promise was broken", Destination: &o.Keep},
			&cli.BoolFlag{Name: "list", Usage: "list the scenarios", Destination: &o.list},
		}, cmdline.JSONFlags()...),
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			o.json = c.Bool("json")
			scenarios, err := o.validate()
			if err != nil {
				return err
			}
			if o.list {
				return a.listScenarios()
			}
			return a.runChaos(c.Context, &o, scenarios)
		}),
	}
}

// validate checks the flags, and returns the scenarios that they select.
func (o *chaosOptions) validate() ([]chaos.Scenario, error) {
	if o.minutes < 0 || o.minutes > maxMinutes {
		return nil, usage.Errorf("chaos: --minutes must be 0 to %d", maxMinutes)
	}
	if o.Nodes != 0 && (o.Nodes < 3 || o.Nodes > 9) {
		return nil, usage.Errorf("chaos: --nodes must be 3 to 9, because a smaller farm cannot lose a node")
	}
	if o.LogStore != "wal" && o.LogStore != "boltdb" {
		return nil, usage.Errorf("chaos: --log-store must be wal or boltdb")
	}
	if o.scenario == "all" {
		return chaos.Scenarios(), nil
	}
	var scenarios []chaos.Scenario
	for _, name := range strings.Split(o.scenario, ",") {
		s, ok := chaos.Find(name)
		if !ok {
			return nil, usage.Errorf("chaos: there is no scenario %q; \"farm chaos --list\" lists the scenarios", name)
		}
		scenarios = append(scenarios, s)
	}
	return scenarios, nil
}

func (a *actions) listScenarios() error {
	t := a.io.Table("SCENARIO", "WHAT", "FAULTS")
	for _, s := range chaos.Scenarios() {
		t.Row(s.Name, s.About, strings.Join(s.Faults, ", "))
	}
	t.Print()
	return nil
}

// runChaos runs the scenarios one after the other, and goes on after a failure. It prints each
// report as JSON at once, or a table of all reports at the end.
func (a *actions) runChaos(ctx context.Context, o *chaosOptions, scenarios []chaos.Scenario) error {
	var err error
	if o.Binary, err = os.Executable(); err != nil {
		return err
	}
	if o.Seed == 0 {
		o.Seed = 1 + rand.Uint64N(maxSeed)
	}
	o.Logf = a.io.Message
	a.io.Message("seed %d", o.Seed)
	o.Duration = time.Duration(o.minutes * float64(time.Minute) / float64(len(scenarios)))
	var reports []*chaos.Report
	broken := false
	var errs []error
	for _, scenario := range scenarios {
		report, err := scenario.Run(ctx, o.RunOptions)
		// A scenario with the last release builds it from the Git history, unless --old names it.
		if errors.Is(err, released.ErrNoHistory) && o.scenario == "all" {
			a.io.Message("skipped without --old: %v", err)
			continue
		}
		if report != nil {
			reports = append(reports, report)
			broken = broken || len(report.Violations) > 0
		}
		if err != nil {
			errs = append(errs, err)
			a.io.Message("%v", err)
		}
		if ctx.Err() != nil {
			break
		}
		if o.json && report != nil {
			if err := a.io.PrintJSON(report); err != nil {
				return err
			}
		}
	}
	if !o.json {
		a.showChaos(reports)
	}
	switch {
	case len(errs) > 0:
		return errors.Join(errs...)
	case broken:
		return cmdline.ErrSilent // the reports name the broken promises
	}
	return nil
}

func (a *actions) showChaos(reports []*chaos.Report) {
	chaos.WriteTable(a.io.Out, reports)
	a.io.Message(refusedLegend)
	a.io.Message(replayedLegend)
	for _, r := range reports {
		for _, v := range r.Violations {
			fmt.Fprintf(a.io.Out, "BROKEN in %s, seed %d: %s: %s\n", r.Scenario, r.Seed, v.Promise, v.What)
		}
		if len(r.Violations) > 0 {
			fmt.Fprintf(a.io.Out, "data, logs and history are in %s\n", r.Folder)
		}
	}
}
