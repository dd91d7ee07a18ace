package dashboard

import (
	"context"
	"fmt"
	"time"

	"farm/tasks"
)

const (
	// leaderTimeout is the wait for the leader before a page shows the view of any node.
	leaderTimeout = 4 * time.Second
	// worryingLag is the number of log entries by which a healthy node can be behind.
	worryingLag = 1000
)

// clusterHealth is the status of a farm with a judgement.
type clusterHealth struct {
	*tasks.Status
	Members     []memberRow
	Answering   int // number of nodes
	Slots, Busy int
	Leaderless  bool
	Problems    []string
}

type memberRow struct {
	tasks.NodeStatus
	Lag uint64 // log entries that the most advanced node has applied, and this one has not
}

func (a *account) health(ctx context.Context) (*clusterHealth, error) {
	return cached(ctx, a, "health", briefly, func(ctx context.Context) (*clusterHealth, error) {
		soon, cancel := context.WithTimeout(ctx, leaderTimeout)
		defer cancel()
		status, err := a.client.PeekStatus(soon, false)
		leaderless := unanswered(err)
		if leaderless {
			status, err = a.client.PeekStatus(ctx, true)
		}
		if err != nil {
			return nil, err
		}
		return judge(status, leaderless), nil
	})
}

func judge(s *tasks.Status, leaderless bool) *clusterHealth {
	h := &clusterHealth{Status: s, Leaderless: leaderless}
	report := func(format string, args ...any) { h.Problems = append(h.Problems, fmt.Sprintf(format, args...)) }
	if leaderless {
		report("No leader answers, so no task can start or end. The farm needs a majority of its nodes.")
		h.Workers = nil // only the leader knows their state
	}
	if s.Full != "" {
		report("The farm accepts no new work: %s.", s.Full)
	}
	var newest uint64
	for _, n := range s.Nodes {
		newest = max(newest, n.Applied)
	}
	for _, n := range s.Nodes {
		lag := newest - n.Applied
		h.Members = append(h.Members, memberRow{n, lag})
		if !n.Reachable {
			report("Node %s does not answer.", n.ID)
			continue
		}
		h.Answering++
		if lag > worryingLag {
			report("Node %s is %s log entries behind.", n.ID, count(lag))
		}
		if n.ClockAhead != 0 {
			report("The clock of node %s is wrong by %s.", n.ID, duration(n.ClockAhead.Abs()))
		}
	}
	for _, w := range h.Workers {
		if w.State != "away" {
			h.Slots, h.Busy = h.Slots+w.Slots, h.Busy+w.Busy
		}
	}
	return h
}

func nodesPage(ctx context.Context, v *visit) (*screen, error) {
	h, err := v.health(ctx)
	if err != nil {
		return nil, err
	}
	workers, err := pageOf(v, "nodes", h.Workers)
	return &screen{Title: "Nodes", Command: "farm status", Every: normalPace, Data: struct {
		Health  *clusterHealth
		Workers paged[tasks.WorkerStatus]
	}{h, workers}}, err
}

func drainWorker(ctx context.Context, v *visit) (next, done string, err error) {
	_, err = v.client.DrainWorker(ctx, v.arg("id"), false)
	return "nodes", "Worker " + v.arg("id") + " receives no new tasks.", err
}

func resumeWorker(ctx context.Context, v *visit) (next, done string, err error) {
	_, err = v.client.DrainWorker(ctx, v.arg("id"), true)
	return "nodes", "Worker " + v.arg("id") + " receives new tasks again.", err
}
