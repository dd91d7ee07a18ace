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

// statusResult is the result of a statusReader.
type statusResult struct {
	status *tasks.Status
	err    error
}

// showHealth connects, and calls showConfirmed with the status of the cluster. If no majority
// confirms a status in time, it calls showUnconfirmed with the views of the single nodes, and
// returns tasks.ErrUnavailable.
func (a *actions) showHealth(c *cli.Context, read statusReader, showConfirmed func(*tasks.Status) error, showUnconfirmed func([]tasks.NodeView) error) error {
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()

	// Ask for the status in the background. Connecting to a remote farm counts toward confirmTime,
	// whereas starting a local farm does not.
	answers := make(chan statusResult, 1)
	ask := func(conn *connect.Connection, err error) {
		if err != nil {
			answers <- statusResult{err: err}
			return
		}
		status, err := read(conn, ctx)
		answers <- statusResult{status: status, err: err}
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

	finish := func(result statusResult) error {
		if result.err != nil {
			return result.err
		}
		return showConfirmed(result.status)
	}
	failedEarly := false // the request has found no majority, so no other answer will follow
	select {
	case result := <-answers:
		failedEarly = errors.Is(result.err, tasks.ErrUnavailable) || errors.Is(result.err, tasks.ErrTimeout)
		if !failedEarly {
			return finish(result)
		}
	case <-time.After(confirmTime):
	case <-ctx.Done():
	}

	// Ask each node for its view. The views also show whether the status is worth a longer wait.
	viewsCtx, stop := hosts.WithTimeout(ctx, viewsTime)
	defer stop()
	views := tasks.Views(viewsCtx, addrs...)
	if !failedEarly {
		if hasLeader(views) { // there is a majority, but it is slow
			return finish(<-answers)
		}
		if result, ok := awaitElection(viewsCtx, views, answers); ok && result.err == nil {
			return finish(result)
		}
	}
	if err := noAnswerError(views); err != nil {
		return err
	}
	if err := showUnconfirmed(views); err != nil {
		return err
	}
	return fmt.Errorf("%w: no majority of the nodes answers, so the status has the view of each node", tasks.ErrUnavailable)
}

// awaitElection returns the farm's answer to the request for the status, and reports whether there
// is one. If the nodes reach a majority but have no leader, they are electing one, and a script
// should not fail for that. In this case awaitElection waits for the answer until ctx ends.
func awaitElection(ctx context.Context, views []tasks.NodeView, answers <-chan statusResult) (statusResult, bool) {
	if len(answers) > 0 { // it has arrived meanwhile
		return <-answers, true
	}
	if !slices.ContainsFunc(views, reachesMajority) {
		return statusResult{}, false
	}
	select {
	case result := <-answers:
		return result, true
	case <-ctx.Done():
		return statusResult{}, false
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
		if n.ID == v.ID {
			continue
		}
		if n.Reachable {
			reached = append(reached, n.ID)
		} else {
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
	table := a.io.Table("NODE", "API", "ROLE", "TERM", "LEADER", "APPLIED", "REACHES", "DOES NOT REACH")
	for _, v := range views {
		if v.Status == nil {
			table.Row("?", v.Address, "no answer: "+v.Err.Error(), "", "", "", "", "")
			continue
		}
		n := ownStatus(v)
		reached, silent := splitByReach(v)
		table.Row(n.ID, n.API, n.Role, v.Status.Term, cmp.Or(v.Status.Leader, "(none)"), n.Applied, cmp.Or(strings.Join(reached, ","), "(none)"), strings.Join(silent, ","))
	}
	table.Print()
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
