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
	return []*cli.Command{a.nodeLsCommand(), a.nodeDrainCommand(), a.nodeRemoveCommand()}
}

func (a *actions) statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show the cluster: leader, problems, nodes, workers, tasks, queues, pipelines", UsageText: "farm status [flags]", Flags: cmdline.ClientFlags(),
		Description: "Without a majority of the nodes, the command shows the view of each node within 3 seconds, and ends with exit " +
			"code 3.",
		Action: cmdline.Action(0, 0, func(c *cli.Context, _ []string) error {
			var loops, finished []*tasks.Loop
			var pipelines [][]*tasks.Job
			read := func(conn *connect.Connection, ctx context.Context) (*tasks.Status, error) {
				s, err := conn.Status(ctx)
				// A farm below the oldest supported feature level answers no other call.
				if err != nil || s.Level < api.FloorLevel {
					return s, err
				}
				if loops, err = conn.Loops(ctx); err == nil {
					finished, err = conn.FinishedLoops(ctx)
				}
				if err == nil {
					pipelines, err = readPipelines(ctx, conn, s)
				}
				return s, err
			}
			return a.showHealth(c, read, func(s *tasks.Status) error {
				return a.printStatus(s, loops, finished, pipelines, c.Bool("json"))
			}, func(views []tasks.NodeView) error {
				return a.io.PrintObject(c.Bool("json"), view.StatusJSON{Nodes: viewsJSON(views), Workers: []view.WorkerJSON{}, Queues: []view.QueueJSON{}}, func() { a.showViews(views) })
			})
		}),
	}
}

func (a *actions) printStatus(s *tasks.Status, loops, finished []*tasks.Loop, pipelines [][]*tasks.Job, asJSON bool) error {
	object := view.Status(s)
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
		a.showStatus(s)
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

// maxGroupText is the greatest length of a loop's namespaces in that list, in bytes.
const maxGroupText = 60

func (a *actions) showLoops(list []view.LoopJSON) {
	if len(list) == 0 {
		return
	}
	fmt.Fprintln(a.io.Out)
	t := a.io.Table("LOOP", "STATE", "DONE", "ROUNDS", "NAMESPACES")
	for _, l := range list[:min(len(list), maxStatusLoops)] {
		t.Row(l.ID, l.State, l.Done, l.Rounds, text.Clip(l.Namespaces, maxGroupText))
	}
	t.Print()
	if n := len(list) - maxStatusLoops; n > 0 {
		fmt.Fprintf(a.io.Out, "and %d more: farm status --json\n", n)
	}
}

// notableOutput is the size of the output from which the text lists a finished loop without files.
const notableOutput = 1 << 20

// showFinishedLoops lists the finished loops that hold space.
func (a *actions) showFinishedLoops(all []view.LoopJSON) {
	isSmall := func(l view.LoopJSON) bool { return l.FileBytes == 0 && l.OutputBytes < notableOutput }
	list := slices.DeleteFunc(slices.Clone(all), isSmall)
	if len(list) == 0 {
		return
	}
	list = list[:min(len(list), maxStatusLoops)]
	fmt.Fprintln(a.io.Out)
	t := a.io.Table("FINISHED", "STATE", "FILES", "OUTPUT", "NAMESPACES")
	for _, l := range list {
		t.Row(l.ID, l.State, view.SizeText(l.FileBytes), view.SizeText(l.OutputBytes), text.Clip(l.Namespaces, maxGroupText))
	}
	t.Print()
	if len(all) > len(list) {
		fmt.Fprintln(a.io.Out, "and smaller ones: farm status --json")
	}
}

func (a *actions) showStatus(s *tasks.Status) {
	fmt.Fprintf(a.io.Out, "leader %s, term %d, level %d\n", cmp.Or(s.Leader, "(none)"), s.Term, s.Level)
	t := s.Tasks
	fmt.Fprintf(a.io.Out, "tasks  %d queued, %d running, %d succeeded, %d failed, %d cancelled\n", t.Queued, t.Running, t.Succeeded, t.Failed, t.Cancelled)
	fmt.Fprintln(a.io.Out, securityText(s.Security))
	if !s.RestoredFrom.IsZero() {
		fmt.Fprintf(a.io.Out, "restored from a backup of %s\n", s.RestoredFrom.UTC().Format(time.RFC3339))
	}
	if r := s.Retention; r.Shortened() {
		fmt.Fprintf(a.io.Out, "limits shorten the retention of %s: succeeded tasks stay for %s, results of jobs for %s, failed tasks for %s\n",
			problem.Stay(r.Usual), problem.Stay(r.Tasks), problem.Stay(r.Jobs), problem.Stay(r.Failed))
	}
	if s.Level < api.FloorLevel {
		fmt.Fprintf(a.io.Out, "this version of farm needs level %d for all other work: upgrade the nodes, or use the farm command of their release\n", api.FloorLevel)
	}
	if len(s.HeldBackBy) > 0 {
		fmt.Fprintf(a.io.Out, "a higher level waits until %s\n", view.LevelWaits(s))
	}
	a.showProblems(s.Problems)
	fmt.Fprintln(a.io.Out)
	a.nodeTable(s).Print()
	fmt.Fprintln(a.io.Out)
	columns := []string{"WORKER", "NODE", "SLOTS", "BUSY", "STATE", "ISOLATION", "HAS"}
	if slices.ContainsFunc(s.Workers, func(w tasks.WorkerStatus) bool { return len(w.Allows) > 0 }) {
		columns = append(columns, "ALLOWS")
	}
	workers := a.io.Table(columns...)
	shown, omitted := statusWorkers(s.Workers)
	for _, w := range shown {
		workers.Row([]any{w.ID, w.Node, w.Slots, w.Busy, w.State, w.Isolation, view.LabelsAndHandlers(w.Labels, w.Handlers), allows(w)}[:len(columns)]...)
	}
	workers.Print()
	if omitted > 0 {
		fmt.Fprintf(a.io.Out, "and %d more: farm worker list\n", omitted)
		fmt.Fprintln(a.io.Out, workerSummary(s.Workers))
	}
	if len(s.Queues) > 0 {
		fmt.Fprintln(a.io.Out)
		a.queueTable(s.Queues)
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

// queueTable lists queues with their numbers of tasks. If there are more than
// maxStatusQueues, it lists the busiest ones.
func (a *actions) queueTable(list []*tasks.Queue) {
	shown := slices.Clone(list)
	if len(shown) > maxStatusQueues {
		slices.SortStableFunc(shown, func(x, y *tasks.Queue) int { return cmp.Compare(y.Running+y.Waiting, x.Running+x.Waiting) })
		shown = shown[:maxStatusQueues]
	}
	t := a.io.Table("QUEUE", "STATE", "WAITING", "RUNNING", "DELAYED", "PARKED")
	for _, q := range shown {
		t.Row(q.Name, view.QueueState(q), q.Waiting, q.Running, q.Delayed, view.ParkedText(q))
	}
	t.Print()
	if n := len(list) - len(shown); n > 0 {
		fmt.Fprintf(a.io.Out, "and %d more: farm queue list\n", n)
	}
}

func (a *actions) nodeTable(s *tasks.Status) *console.Table {
	labels := view.LabelsOfNodes(s)
	nodes := a.io.Table("NODE", "ROLE", "VOTER", "API", "RAFT", "PID", "APPLIED", "HASH", "REACHABLE", "LABELS")
	for _, n := range s.Nodes {
		hash := n.Hash[:min(len(n.Hash), 12)]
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
