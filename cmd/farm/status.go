package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/internal/label"
	"farm/tasks"
)

func (a *app) statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show the cluster: leader, problems, nodes, workers, tasks, queues", UsageText: "farm status [flags]", Flags: a.clientFlags(),
		Description: "Without a majority of the nodes, the command shows the view of each node within 3 seconds, and ends with exit " +
			"code 3.",
		Action: func(c *cli.Context) error {
			if _, err := wantArgs(c, 0, 0); err != nil {
				return err
			}
			return a.showHealth(c, func(s *tasks.Status) error {
				if c.Bool("json") {
					return a.printJSON(jsonStatus(s))
				}
				a.showStatus(s)
				return nil
			}, func(views []tasks.NodeView) error {
				if c.Bool("json") {
					return a.printJSON(statusJSON{Nodes: viewsJSON(views), Workers: []workerJSON{}, Queues: []queueJSON{}})
				}
				a.showViews(views)
				return nil
			})
		},
	}
}

func (a *app) showStatus(s *tasks.Status) {
	leader := s.Leader
	if leader == "" {
		leader = "(none)"
	}
	fmt.Fprintf(a.io.out, "leader %s, term %d, level %d\n", leader, s.Term, s.Level)
	t := s.Tasks
	fmt.Fprintf(a.io.out, "tasks  %d queued, %d running, %d succeeded, %d failed, %d cancelled\n", t.Queued, t.Running, t.Succeeded, t.Failed, t.Cancelled)
	fmt.Fprintln(a.io.out, securityText(s.Security))
	if !s.RestoredFrom.IsZero() {
		fmt.Fprintf(a.io.out, "restored from a backup of %s\n", s.RestoredFrom.UTC().Format(time.RFC3339))
	}
	if len(s.HeldBackBy) > 0 {
		fmt.Fprintf(a.io.out, "a higher level waits until %s\n", levelWaits(s))
	}
	a.showProblems(s.Problems)
	fmt.Fprintln(a.io.out)
	a.nodeTable(s).print()
	fmt.Fprintln(a.io.out)
	workers := a.io.table("WORKER", "NODE", "SLOTS", "BUSY", "STATE", "ISOLATION", "HAS")
	for _, w := range s.Workers {
		workers.row(w.ID, w.Node, w.Slots, w.Busy, w.State, w.Isolation, labelsAndHandlers(w.Labels, w.Handlers))
	}
	workers.print()
	if len(s.Queues) > 0 {
		fmt.Fprintln(a.io.out)
		a.queueTable(s.Queues)
	}
}

// maxProblemsOfKind is the largest number of problems of one kind that "farm status" prints as text.
const maxProblemsOfKind = 10

func (a *app) showProblems(list []tasks.Problem) {
	shown, omitted := map[string]int{}, 0
	for _, p := range list {
		if shown[p.Kind]++; shown[p.Kind] > maxProblemsOfKind {
			omitted++
			continue
		}
		fmt.Fprintf(a.io.out, "problem: %s\n", visible(p.Message))
		if p.Error != "" {
			fmt.Fprintf(a.io.out, "         for example %s: %s\n", p.Task, visible(p.Error))
		}
		fmt.Fprintf(a.io.out, "         %s\n", p.Remedy)
	}
	if omitted > 0 {
		fmt.Fprintf(a.io.out, "and %d more problems: farm status --json\n", omitted)
	}
}

// clockAhead returns the lead of a node's clock over the calendar, or "" if the clock is
// right.
func clockAhead(n tasks.NodeStatus) string {
	if n.ClockAhead == 0 {
		return ""
	}
	return n.ClockAhead.Round(time.Second).String()
}

// levelWaits names the nodes that prevent a higher feature level, and what must happen to
// each of them.
func levelWaits(s *tasks.Status) string {
	var nodes []string
	for _, n := range s.Nodes {
		switch {
		case !slices.Contains(s.HeldBackBy, n.ID):
		case n.Version != "" && slices.ContainsFunc(s.Nodes, func(o tasks.NodeStatus) bool { return o.Version == n.Version && o.Level > n.Level }):
			nodes = append(nodes, n.ID+" restarts without --hold-level")
		case n.Reachable:
			nodes = append(nodes, fmt.Sprintf("%s, which runs %s, is upgraded", n.ID, cmp.Or(n.Version, "an older version")))
		default:
			nodes = append(nodes, n.ID+" answers")
		}
	}
	return strings.Join(nodes, " and ")
}

// maxStatusQueues is the largest number of queues that "farm status" lists.
const maxStatusQueues = 20

// queueTable lists queues with their numbers of tasks. If there are more than
// maxStatusQueues, it lists the busiest ones.
func (a *app) queueTable(list []*tasks.Queue) {
	shown := slices.Clone(list)
	if len(shown) > maxStatusQueues {
		slices.SortStableFunc(shown, func(x, y *tasks.Queue) int { return cmp.Compare(y.Running+y.Waiting, x.Running+x.Waiting) })
		shown = shown[:maxStatusQueues]
	}
	t := a.io.table("QUEUE", "STATE", "WAITING", "RUNNING", "DELAYED", "PARKED")
	for _, q := range shown {
		t.row(q.Name, queueState(q), q.Waiting, q.Running, q.Delayed, parkedText(q))
	}
	t.print()
	if n := len(list) - len(shown); n > 0 {
		fmt.Fprintf(a.io.out, "and %d more: farm queue list\n", n)
	}
}

func (a *app) nodeTable(s *tasks.Status) *table {
	labels := labelsOfNodes(s)
	nodes := a.io.table("NODE", "ROLE", "VOTER", "API", "RAFT", "PID", "APPLIED", "HASH", "REACHABLE", "LABELS")
	for _, n := range s.Nodes {
		hash := n.Hash
		if len(hash) > 12 {
			hash = hash[:12]
		}
		nodes.row(n.ID, n.Role, yesNo(n.Voter), n.API, n.Raft, n.PID, n.Applied, hash, yesNo(n.Reachable), strings.Join(label.Format(labels[n.ID]), ","))
	}
	return nodes
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// labelsAndHandlers lists the labels and handlers of a worker for a table.
func labelsAndHandlers(labels map[string]string, handlers []string) string {
	texts := label.Format(labels)
	for _, h := range handlers {
		texts = append(texts, "handler "+h)
	}
	return strings.Join(texts, ",")
}

// labelsOfNodes returns the labels of each node's worker by the ID of the node.
func labelsOfNodes(s *tasks.Status) map[string]map[string]string {
	out := map[string]map[string]string{}
	for _, w := range s.Workers {
		if w.Node != "" {
			out[w.Node] = nilIfEmpty(w.Labels)
		}
	}
	return out
}
