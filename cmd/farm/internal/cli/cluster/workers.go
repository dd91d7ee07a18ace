package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/tasks"
)

// WorkerCommands returns the verbs of "farm worker" that work on a running farm.
func WorkerCommands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	drain := a.drainCommand("worker", "NAME is a name from \"farm worker list\". Running attempts finish, and "+
		"namespaces move to other workers. The worker keeps running. The drain lasts until --undo, also if the worker starts again under its name. "+
		"For a worker that is already silent, it ends the wait.")
	return []*cli.Command{a.workerListCommand(), drain, a.workerStopCommand()}
}

func (a *actions) workerListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Aliases: []string{"ls"}, Usage: "list the workers", UsageText: "farm worker list [flags]", Flags: cmdline.ClientFlags(),
		Description: "The list has the workers of nodes, worker machines, and programs that serve handlers. A worker leaves it when it ends or is lost. " +
			"CPUS, MEMORY and RESOURCES show for how much its attempts have asked, and how much it offers. USED is what they use at present. " +
			"AWAITED counts the attempts of a silent worker for which the farm still waits. ALLOWS has the kinds of work besides cells, the grants, and no-sandbox. " +
			"RUNS ALONE names a task that has lost several workers, and beside which the worker gets no others. " +
			"SET ASIDE FOR names work that fails there and succeeds elsewhere; the reasons follow the table. A narrow terminal leaves out some columns.",
		Action: a.farm.Action(0, 0, func(ctx context.Context, conn *connect.Connection, c *cli.Context, _ []string) error {
			status, err := conn.Status(ctx)
			if err != nil {
				return err
			}
			table := a.io.Table("WORKER", "NODE", "SLOTS", "BUSY", "STATE", "ISOLATION", "TOKEN", "HAS", "CPUS", "MEMORY", "RESOURCES", "USED", "ENDS IN", "AWAITED", "ALLOWS", "RUNS ALONE", "SET ASIDE FOR").
				KeepReadable("USED", "NODE", "TOKEN", "ISOLATION", "AWAITED", "ALLOWS", "HAS", "RESOURCES", "ENDS IN", "MEMORY", "CPUS")
			for _, w := range status.Workers {
				addRow := func() {
					first := []any{w.ID, w.Node, w.Slots, w.Busy, w.State, w.Isolation, w.By, view.LabelsAndHandlers(w.Labels, w.Handlers)}
					last := []any{allowsText(w), w.LoneTask, quarantinedWork(w)}
					table.Row(slices.Concat(first, resourceCells(w, time.Now()), last)...)
				}
				if err := a.io.PrintObject(c.Bool("json"), view.Worker(w), addRow); err != nil {
					return err
				}
			}
			if !c.Bool("json") {
				table.Print()
				a.printNoSandbox(status.Workers)
				a.printQuarantines(status.Workers)
			}
			return nil
		}),
	}
}

// quarantinedWork lists the kinds of work that the scheduler keeps from a worker, because they fail
// there and succeed elsewhere. Users read "set aside" for such a quarantine.
func quarantinedWork(w tasks.WorkerStatus) string {
	var works []string
	for _, quarantine := range w.SetAside {
		works = append(works, quarantine.Work)
	}
	return strings.Join(works, ", ")
}

// printNoSandbox counts the workers without the sandbox, because a narrow table does not show them.
func (a *actions) printNoSandbox(workers []tasks.WorkerStatus) {
	unsandboxed := slices.DeleteFunc(slices.Clone(workers), func(w tasks.WorkerStatus) bool { return !w.NoSandbox })
	if len(unsandboxed) > 0 {
		a.io.Message("programs and commands run without the sandbox on %d of %d workers, such as %s", len(unsandboxed), len(workers), unsandboxed[0].ID)
	}
}

// printQuarantines prints a line for each work for which a worker is set aside.
func (a *actions) printQuarantines(workers []tasks.WorkerStatus) {
	for _, w := range workers {
		for _, quarantine := range w.SetAside {
			left := max(time.Until(quarantine.Until), 0).Round(time.Second)
			a.io.Message("%s is set aside for %s, and is tried again in %v: %s", w.ID, quarantine.Work, left, quarantine.Reason)
		}
	}
}

// allowsText returns the values of a worker's flags --allow and --grant, without the paths. It ends
// with no-sandbox if that applies, or with no-sandbox:TOKEN if the worker then serves only one
// token.
func allowsText(w tasks.WorkerStatus) string {
	var words []string
	for _, kind := range w.Allows {
		words = append(words, kinds.Name(kind).Plural())
	}
	words = append(words, w.Grants...)
	if w.NoSandbox {
		words = append(words, strings.TrimSuffix("no-sandbox:"+w.OnlyFor, ":"))
	}
	return strings.Join(words, ",")
}

// resourceCells returns a worker's table cells from CPUS to AWAITED. Unknown figures are empty.
func resourceCells(w tasks.WorkerStatus, now time.Time) []any {
	var cpus, memory, used, ends, awaited string
	if w.Offers.CPUs > 0 {
		cpus = fmt.Sprintf("%d/%d", w.Booked.CPUs, w.Offers.CPUs)
	}
	if w.Offers.Memory > 0 {
		memory = resources.FormatSize(w.Booked.Memory) + "/" + resources.FormatSize(w.Offers.Memory)
	}
	var counted []string
	for _, name := range slices.Sorted(maps.Keys(w.Offers.Counted)) {
		counted = append(counted, fmt.Sprintf("%s=%d/%d", name, w.Booked.Counted[name], w.Offers.Counted[name]))
	}
	if w.UsedCPUs > 0 || w.UsedMemory > 0 {
		used = fmt.Sprintf("%.1f CPUs, %s", w.UsedCPUs, resources.FormatSize(w.UsedMemory))
	}
	if !w.Ends.IsZero() {
		ends = max(w.Ends.Sub(now), 0).Round(time.Second).String()
	}
	if w.Awaited > 0 {
		awaited = fmt.Sprint(w.Awaited)
	}
	return []any{cpus, memory, strings.Join(counted, ","), used, ends, awaited}
}

// maxStatusWorkers is the largest number of workers that "farm status" prints as text, not counting
// the nodes.
const maxStatusWorkers = 20

// statusWorkers returns the workers that "farm status" prints, and the number of the others. It
// prefers those that are not ready.
func statusWorkers(all []tasks.WorkerStatus) (shown []tasks.WorkerStatus, omitted int) {
	chosen := map[string]bool{}
	for _, wantReady := range []bool{false, true} {
		for _, w := range all {
			// The workers of nodes are always shown. The others have no Node.
			isReady := w.State == "ready"
			if len(chosen) < maxStatusWorkers && w.Node == "" && isReady == wantReady {
				chosen[w.ID] = true
			}
		}
	}
	shown = slices.DeleteFunc(slices.Clone(all), func(w tasks.WorkerStatus) bool { return w.Node == "" && !chosen[w.ID] })
	return shown, len(all) - len(shown)
}

// workerSummary describes all workers in one line. It counts no slots of those that are away.
func workerSummary(all []tasks.WorkerStatus) string {
	states := map[string]int{}
	var busy, slots int
	for _, w := range all {
		states[w.State]++
		if w.State != "away" {
			busy += w.Busy
			slots += w.Slots
		}
	}
	return fmt.Sprintf("%d workers: %d ready, %d draining, %d away; %d of %d slots are busy", len(all), states["ready"], states["draining"], states["away"], busy, slots)
}
