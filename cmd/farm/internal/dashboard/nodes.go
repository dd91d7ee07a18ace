package dashboard

import (
	"context"
	"slices"
	"time"

	"farm/tasks"
)

const (
	// leaderTimeout is the wait for the leader before a page shows the view of any node.
	leaderTimeout = 4 * time.Second
	// restartShown is the time for which pages tell of a node's restart. A node is often back
	// before any page has missed it, so the node itself reports the restart.
	restartShown = 10 * time.Minute
)

// clusterHealth is the status of a farm with the figures of its pages.
type clusterHealth struct {
	*tasks.Status
	Members    []memberRow
	Answering  int // number of nodes
	Restarts   []restart
	Leaderless bool
	workerTotals
}

// FarmProblems returns the problems of nodes, disks and limits, which concern all work.
func (h *clusterHealth) FarmProblems() []tasks.Problem {
	isOther := func(p tasks.Problem) bool { return p.Kind != "node" && p.Kind != "disk" && p.Kind != "limit" }
	return slices.DeleteFunc(slices.Clone(h.Problems), isOther)
}

// restart is a recent restart of a node.
type restart struct {
	Node string
	At   time.Time
}

type memberRow struct {
	tasks.NodeStatus
	Lag uint64 // log entries that the most advanced node has applied, and this one has not
}

// health returns the status of the farm. If no leader answers, it returns what the connected node
// knows.
func (a *account) health(ctx context.Context) (*clusterHealth, error) {
	return cached(ctx, a, "health", shortTTL, func(ctx context.Context) (*clusterHealth, error) {
		leaderCtx, cancel := context.WithTimeout(ctx, leaderTimeout)
		defer cancel()
		status, err := a.client.PeekStatus(leaderCtx, !allowStale)
		leaderless := isUnanswered(err)
		if leaderless {
			status, err = a.client.PeekStatus(ctx, allowStale)
		}
		if err != nil {
			return nil, err
		}
		return newClusterHealth(status, leaderless), nil
	})
}

func newClusterHealth(s *tasks.Status, leaderless bool) *clusterHealth {
	h := &clusterHealth{Status: s, Leaderless: leaderless}
	if leaderless {
		h.Problems = slices.Insert(h.Problems, 0, tasks.Problem{Kind: "node", Message: "no leader answers, so no task can start or end", Remedy: "Start a majority of the nodes, and see: farm node list"})
		h.Workers = nil // only the leader knows their state
	}
	var maxApplied uint64
	for _, n := range s.Nodes {
		maxApplied = max(maxApplied, n.Applied)
	}
	for _, n := range s.Nodes {
		h.Members = append(h.Members, memberRow{NodeStatus: n, Lag: maxApplied - n.Applied})
		if n.Reachable {
			h.Answering++
		}
		if 0 < n.SinceRestart && n.SinceRestart < restartShown {
			h.Restarts = append(h.Restarts, restart{Node: n.ID, At: time.Now().Add(-n.SinceRestart)})
		}
	}
	h.workerTotals = totalsOf(h.Workers)
	return h
}

func nodesPage(ctx context.Context, v *visit) (*screen, error) {
	h, err := v.health(ctx)
	if err != nil {
		return nil, err
	}
	filter := workerFilter{State: v.arg("state"), Find: v.arg("find")}
	workers, err := paginate(v, filter.At(filter.State), filter.apply(h.Workers))
	return &screen{Title: "Nodes", Command: "farm status", Every: normalRefresh, Data: struct {
		Health  *clusterHealth
		Filter  workerFilter
		Workers paged[workerRow]
	}{h, filter, workers}}, err
}

func drainWorker(ctx context.Context, v *visit) (next, message string, err error) {
	const undo = false
	_, err = v.client.DrainWorker(ctx, v.arg("id"), undo)
	return "nodes", "Worker " + v.arg("id") + " receives no new tasks.", err
}

func resumeWorker(ctx context.Context, v *visit) (next, message string, err error) {
	const undo = true
	_, err = v.client.DrainWorker(ctx, v.arg("id"), undo)
	return "nodes", "Worker " + v.arg("id") + " receives new tasks again.", err
}
