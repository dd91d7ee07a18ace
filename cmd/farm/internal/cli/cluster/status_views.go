package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/tasks"
)

// "farm status" and "farm node list" answer within 3 seconds, plus the time of a slow name server,
// even if the farm has no majority. In that case each node reports its own view.
const (
	confirmTime = 1200 * time.Millisecond // time for a status that a majority confirms; longer than most elections
	viewsTime   = 1500 * time.Millisecond // time for the views of all nodes together
)

// statusReader is Connection.Status, or a function that also reads further facts.
type statusReader func(*connect.Connection, context.Context) (*tasks.Status, error)

// answer is the result of a statusReader.
type answer struct {
	status *tasks.Status
	err    error
}

// showHealth connects, and calls confirmed with the status of the cluster. If no majority
// confirms a status in time, it calls unconfirmed with the views of the single nodes, and
// returns tasks.ErrUnavailable.
func (a *actions) showHealth(c *cli.Context, read statusReader, confirmed func(*tasks.Status) error, unconfirmed func([]tasks.NodeView) error) error {
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	got := make(chan answer, 1)
	ask := func(conn *connect.Connection, err error) {
		if err != nil {
			got <- answer{nil, err}
			return
		}
		s, err := read(conn, ctx)
		got <- answer{s, err}
	}
	var addrs []string
	if addr := credential.OrLogin(c.String("addr")); addr != "" {
		var err error
		if addrs, err = connect.SplitAddrs(addr); err != nil {
			return err
		}
		go func() {
			conn, err := a.farm.Connect(ctx, addr)
			ask(conn, err)
			if err == nil {
				conn.Close()
			}
		}()
	} else {
		conn, err := a.farm.Connect(ctx, "") // this call may have to start the local farm
		if err != nil {
			return err
		}
		defer conn.Close()
		addrs = conn.Addrs()
		go ask(conn, nil)
	}
	finish := func(r answer) error {
		if r.err != nil {
			return r.err
		}
		return confirmed(r.status)
	}
	// early is an error that has arrived before confirmTime. No other answer will follow it.
	var early *answer
	select {
	case r := <-got:
		if r.err == nil || !errors.Is(r.err, tasks.ErrUnavailable) && !errors.Is(r.err, tasks.ErrTimeout) {
			return finish(r)
		}
		early = &r
	case <-time.After(confirmTime):
	case <-ctx.Done():
	}
	limited, stop := hosts.WithTimeout(ctx, viewsTime)
	defer stop()
	views := tasks.Views(limited, addrs...)
	if early == nil {
		if hasLeader(views) { // there is a majority, but it is slow
			return finish(<-got)
		}
		if r, ok := awaitElection(limited, views, got); ok && r.err == nil {
			return finish(r)
		}
	}
	if err := noAnswerError(views); err != nil {
		return err
	}
	if err := unconfirmed(views); err != nil {
		return err
	}
	return fmt.Errorf("%w: no majority of the nodes answers, so the status has the view of each node", tasks.ErrUnavailable)
}

// awaitElection returns the farm's answer to the request for the status, and reports whether there
// is one. If the nodes reach a majority but have no leader, they are electing one, and a script
// should not fail for that. In this case awaitElection waits for the answer until ctx ends.
func awaitElection(ctx context.Context, views []tasks.NodeView, got <-chan answer) (answer, bool) {
	if len(got) > 0 {
		return <-got, true
	}
	if !slices.ContainsFunc(views, reachesMajority) {
		return answer{}, false
	}
	select {
	case r := <-got:
		return r, true
	case <-ctx.Done():
		return answer{}, false
	}
}

// reachesMajority reports whether a node and the nodes that answer it are a majority.
func reachesMajority(v tasks.NodeView) bool {
	if v.Status == nil {
		return false
	}
	reached, silent := splitByReach(v)
	return 1+len(reached) > len(silent)
}

// hasLeader reports whether a majority of the members follows the same leader.
func hasLeader(views []tasks.NodeView) bool {
	followers, members := map[string]int{}, 0
	for _, v := range views {
		if v.Status != nil && v.Status.Leader != "" {
			followers[v.Status.Leader]++
			members = max(members, len(v.Status.Nodes))
		}
	}
	for _, n := range followers {
		if 2*n > members {
			return true
		}
	}
	return false
}

// noAnswerError returns an error with the reasons if no node answered, and otherwise nil.
func noAnswerError(views []tasks.NodeView) error {
	var reasons []string
	for _, v := range views {
		if v.Status != nil {
			return nil
		}
		reasons = append(reasons, fmt.Sprintf("%s: %v", v.Address, v.Err))
	}
	return fmt.Errorf("%w: no node answers (%s)", tasks.ErrUnavailable, strings.Join(reasons, "; "))
}

// splitByReach returns the other members that answered the node, and those that did not.
func splitByReach(v tasks.NodeView) (reached, silent []string) {
	for _, n := range v.Status.Nodes {
		switch {
		case n.ID == v.ID: // the node itself
		case n.Reachable:
			reached = append(reached, n.ID)
		default:
			silent = append(silent, n.ID)
		}
	}
	return reached, silent
}

// ownStatus returns the part of a node's view that describes the node itself.
func ownStatus(v tasks.NodeView) tasks.NodeStatus {
	if v.Status != nil {
		for _, n := range v.Status.Nodes {
			if n.ID == v.ID {
				return n
			}
		}
	}
	return tasks.NodeStatus{ID: v.ID, API: v.Address, Role: "unknown"}
}

func (a *actions) showViews(views []tasks.NodeView) {
	fmt.Fprint(a.io.Out, "NOT CONFIRMED BY A MAJORITY: each line is the view of one node\n\n")
	t := a.io.Table("NODE", "API", "ROLE", "TERM", "LEADER", "APPLIED", "REACHES", "DOES NOT REACH")
	for _, v := range views {
		if v.Status == nil {
			t.Row("?", v.Address, "no answer: "+v.Err.Error(), "", "", "", "", "")
			continue
		}
		n := ownStatus(v)
		reached, silent := splitByReach(v)
		t.Row(n.ID, n.API, n.Role, v.Status.Term, cmp.Or(v.Status.Leader, "(none)"), n.Applied, cmp.Or(strings.Join(reached, ","), "(none)"), strings.Join(silent, ","))
	}
	t.Print()
}

// viewsJSON returns the views as JSON objects that are marked as unconfirmed.
func viewsJSON(views []tasks.NodeView) []view.NodeJSON {
	out := []view.NodeJSON{}
	for _, v := range views {
		n := view.Node(ownStatus(v), nil)
		n.Unconfirmed = true
		if v.Status == nil {
			n.Problem = v.Err.Error()
		} else {
			n.Reachable, n.Leader = true, v.Status.Leader
			n.Reaches, n.Silent = splitByReach(v)
		}
		out = append(out, n)
	}
	return out
}
