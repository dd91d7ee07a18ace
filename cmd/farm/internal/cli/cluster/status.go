// Package cluster has the commands that show and change the members of a running farm. They are
// clients, and never open the data of a node.
package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/base/text/present"
	"farm/internal/work/kinds"
	"farm/internal/work/problem"
	"farm/tasks"
)

type actions struct {
	io   *console.Streams
	farm *connect.Connector
}

// Commands returns the commands of this package.
func Commands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.statusCommand()}
}

// NodeCommands returns the verbs of "farm node" that work on a running farm.
func NodeCommands(streams *console.Streams, farm *connect.Connector) []*cli.Command {
	a := &actions{streams, farm}
	return []*cli.Command{a.nodeListCommand(), a.nodeDrainCommand(), a.nodeRemoveCommand()}
}

func (a *actions) statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show the cluster: leader, problems, nodes, workers, tasks, queues, pipelines", UsageText: "farm status [flags]", Flags: cmdline.ClientFlags(),
		Description: "Without a majority of the nodes, the command shows the view of each node within 3 seconds, and ends with exit " +
			"code 3.",
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			return a.runStatus(c)
		}),
	}
}

// runStatus prints the status with the loops and pipelines. If no majority confirms a status, it
// prints each node's own view of the cluster.
func (a *actions) runStatus(c *cli.Context) error {
	var loops, finished []*tasks.Loop
	var pipelines [][]*tasks.Job
	read := func(conn *connect.Connection, ctx context.Context) (*tasks.Status, error) {
		status, err := conn.Status(ctx)
		// A farm below the oldest supported feature level answers no other call.
		if err != nil || status.Level < api.FloorLevel {
			return status, err
		}
		if loops, err = conn.Loops(ctx); err != nil {
			return status, err
		}
		if finished, err = conn.FinishedLoops(ctx); err != nil {
			return status, err
		}
		pipelines, err = readPipelines(ctx, conn, status)
		return status, err
	}
	showConfirmed := func(status *tasks.Status) error {
		return a.printStatus(status, loops, finished, pipelines, c.Bool("json"))
	}
	showUnconfirmed := func(views []tasks.NodeView) error {
		object := view.StatusJSON{Nodes: viewsJSON(views), Workers: []view.WorkerJSON{}, Queues: []view.QueueJSON{}}
		return a.io.PrintObject(c.Bool("json"), object, func() { a.showViews(views) })
	}
	return a.showHealth(c, read, showConfirmed, showUnconfirmed)
}

func (a *actions) printStatus(status *tasks.Status, loops, finished []*tasks.Loop, pipelines [][]*tasks.Job, asJSON bool) error {
	object := view.Status(status)
	for _, l := range loops {
		object.Loops = append(object.Loops, view.Loop(l))
	}
	for _, l := range finished {
		object.FinishedLoops = append(object.FinishedLoops, view.Loop(l))
	}
	for _, stages := range pipelines {
		object.Pipelines = append(object.Pipelines, view.Pipeline(stages))
	}
	return a.io.PrintObject(asJSON, object, func() {
		a.showStatus(status)
		for _, stages := range pipelines {
			fmt.Fprintln(a.io.Out)
			view.PrintStages(a.io, stages)
		}
		a.showLoops(object.Loops)
		a.showFinishedLoops(object.FinishedLoops)
	})
}

// maxStatusLoops is the largest number of loops that "farm status" prints as text.
const maxStatusLoops = 20

// maxNamespacesText is the greatest length of a loop's namespaces in that list, in bytes.
const maxNamespacesText = 60

func (a *actions) showLoops(list []view.LoopJSON) {
	if len(list) == 0 {
		return
	}
	fmt.Fprintln(a.io.Out)
	table := a.io.Table("LOOP", "STATE", "DONE", "ROUNDS", "NAMESPACES")
	for _, l := range list[:min(len(list), maxStatusLoops)] {
		table.Row(l.ID, l.State, l.Done, l.Rounds, text.Clip(l.Namespaces, maxNamespacesText))
	}
	table.Print()
	if n := len(list) - maxStatusLoops; n > 0 {
		fmt.Fprintf(a.io.Out, "and %d more: farm status --json\n", n)
	}
}

// notableOutput is the least size of output for which "farm status" lists a finished loop that has
// no files.
const notableOutput = 1 << 20

// showFinishedLoops lists the finished loops whose files or output take notable space.
func (a *actions) showFinishedLoops(all []view.LoopJSON) {
	isSmall := func(l view.LoopJSON) bool { return l.FileBytes == 0 && l.OutputBytes < notableOutput }
	list := slices.DeleteFunc(slices.Clone(all), isSmall)
	if len(list) == 0 {
		return
	}
	list = list[:min(len(list), maxStatusLoops)]
	fmt.Fprintln(a.io.Out)
	table := a.io.Table("FINISHED", "STATE", "FILES", "OUTPUT", "NAMESPACES")
	for _, l := range list {
		table.Row(l.ID, l.State, view.SizeText(l.FileBytes), view.SizeText(l.OutputBytes), text.Clip(l.Namespaces, maxNamespacesText))
	}
	table.Print()
	if len(all) > len(list) {
		fmt.Fprintln(a.io.Out, "and smaller ones: farm status --json")
	}
}

func (a *actions) showStatus(status *tasks.Status) {
	fmt.Fprintf(a.io.Out, "leader %s, term %d, level %d\n", cmp.Or(status.Leader, "(none)"), status.Term, status.Level)
	counts := status.Tasks
	fmt.Fprintf(a.io.Out, "tasks  %d queued, %d running, %d succeeded, %d failed, %d cancelled\n",
		counts.Queued, counts.Running, counts.Succeeded, counts.Failed, counts.Cancelled)
	fmt.Fprintln(a.io.Out, securityText(status.Security))
	if !status.RestoredFrom.IsZero() {
		fmt.Fprintf(a.io.Out, "restored from a backup of %s\n", status.RestoredFrom.UTC().Format(time.RFC3339))
	}
	if r := status.Retention; r.Shortened() {
		fmt.Fprintf(a.io.Out, "limits shorten the retention of %s: succeeded tasks stay for %s, results of jobs for %s, failed tasks for %s\n",
			problem.FormatRetention(r.Usual), problem.FormatRetention(r.Tasks), problem.FormatRetention(r.Jobs), problem.FormatRetention(r.Failed))
	}
	if status.Level < api.FloorLevel {
		fmt.Fprintf(a.io.Out, "this version of farm needs level %d for all other work: upgrade the nodes, or use the farm command of their release\n", api.FloorLevel)
	}
	if len(status.HeldBackBy) > 0 {
		fmt.Fprintf(a.io.Out, "a higher level waits until %s\n", view.LevelWaits(status))
	}
	a.showProblems(status.Problems)
	fmt.Fprintln(a.io.Out)
	a.nodeTable(status).Print()
	fmt.Fprintln(a.io.Out)
	a.showWorkers(status)
	if len(status.Queues) > 0 {
		fmt.Fprintln(a.io.Out)
		a.showQueues(status.Queues)
	}
}

func (a *actions) showWorkers(status *tasks.Status) {
	columns := []string{"WORKER", "NODE", "SLOTS", "BUSY", "STATE", "ISOLATION", "HAS"}
	if slices.ContainsFunc(status.Workers, func(w tasks.WorkerStatus) bool { return len(w.Allows) > 0 }) {
		columns = append(columns, "ALLOWS")
	}
	workers := a.io.Table(columns...)
	shown, omitted := statusWorkers(status.Workers)
	for _, w := range shown {
		cells := []any{w.ID, w.Node, w.Slots, w.Busy, w.State, w.Isolation, view.LabelsAndHandlers(w.Labels, w.Handlers), allowsText(w)}
		workers.Row(cells[:len(columns)]...) // the column ALLOWS can be missing
	}
	workers.Print()
	if omitted > 0 {
		fmt.Fprintf(a.io.Out, "and %d more: farm worker list\n", omitted)
		fmt.Fprintln(a.io.Out, workerSummary(status.Workers))
	}
}

// maxProblemsOfKind is the largest number of problems of one kind that "farm status" prints as
// text.
const maxProblemsOfKind = 10

func (a *actions) showProblems(list []tasks.Problem) {
	shown, omitted := map[string]int{}, 0
	for _, p := range list {
		shown[p.Kind]++
		if shown[p.Kind] > maxProblemsOfKind {
			omitted++
			continue
		}
		fmt.Fprintf(a.io.Out, "problem: %s\n", present.Visible(p.Message))
		if p.Error != "" {
			fmt.Fprintf(a.io.Out, "         for example %s: %s\n", p.Task, present.Visible(p.Error))
		}
		fmt.Fprintf(a.io.Out, "         %s\n", p.Remedy)
	}
	if omitted > 0 {
		fmt.Fprintf(a.io.Out, "and %d more problems: farm status --json\n", omitted)
	}
}

// maxStatusQueues is the largest number of queues that "farm status" lists.
const maxStatusQueues = 20

// showQueues lists queues with their numbers of tasks. If there are more than
// maxStatusQueues, it lists the busiest ones.
func (a *actions) showQueues(list []*tasks.Queue) {
	shown := slices.Clone(list)
	if len(shown) > maxStatusQueues {
		slices.SortStableFunc(shown, func(x, y *tasks.Queue) int { return cmp.Compare(y.Running+y.Waiting, x.Running+x.Waiting) })
		shown = shown[:maxStatusQueues]
	}
	table := a.io.Table("QUEUE", "STATE", "WAITING", "RUNNING", "DELAYED", "PARKED")
	for _, q := range shown {
		table.Row(q.Name, view.QueueState(q), q.Waiting, q.Running, q.Delayed, view.ParkedText(q))
	}
	table.Print()
	if n := len(list) - len(shown); n > 0 {
		fmt.Fprintf(a.io.Out, "and %d more: farm queue list\n", n)
	}
}

func (a *actions) nodeTable(status *tasks.Status) *console.Table {
	const shownHashLength = 12
	labels := view.LabelsOfNodes(status)
	nodes := a.io.Table("NODE", "ROLE", "VOTER", "API", "RAFT", "PID", "APPLIED", "HASH", "REACHABLE", "LABELS")
	for _, n := range status.Nodes {
		hash := n.Hash[:min(len(n.Hash), shownHashLength)]
		nodes.Row(n.ID, n.Role, yesNo(n.Voter), n.API, n.Raft, n.PID, n.Applied, hash, yesNo(n.Reachable), strings.Join(kinds.FormatLabels(labels[n.ID]), ","))
	}
	return nodes
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// securityText returns the line about security in the status.
func securityText(s tasks.Security) string {
	switch s.Mode {
	case tasks.ModeOpen:
		return `open: everybody who reaches a node can run code ("farm secure" closes the farm)`
	case tasks.ModeMixed:
		return `mixed: clients without a token can still run code ("farm secure" closes the farm)`
	}
	return "secured: connected" + view.TokenSummary(s.Token)
}
