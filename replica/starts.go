package replica

import (
	"context"
	"errors"
	"fmt"

	"farm/api"
	"farm/replica/consensus"
	"farm/scheduler"
)

// A copy of a data folder looks like a folder that was moved. But it lacks the votes and
// acknowledgements that the node gave after the copy was made. Each start therefore has a
// number, which is stored in the folder and in the replicated state (see
// scheduler.NodeStarted). A node refuses to start from a folder whose number is lower than the
// number in the state.

func startView(x scheduler.Start) *api.NodeStart {
	if x == (scheduler.Start{}) {
		return nil
	}
	return &api.NodeStart{Number: x.Number, Mark: x.Mark}
}

func readStart(x *api.NodeStart) scheduler.Start {
	return scheduler.Start{Number: x.GetNumber(), Mark: x.GetMark()}
}

// outdatedError returns the error for an outdated copy of the data folder. running is the
// address at which the node already runs, or "" if that is unknown.
func (n *members) outdatedError(running string) error {
	if running != "" {
		running = " and runs at " + running
	}
	return fmt.Errorf("%w: node %s has started from another copy of %s since this one was made%s. Delete this folder; to add this machine to the farm, start it with an empty data folder and --join",
		ErrOutdated, n.id, n.cfg.Data, running)
}

// checkOutdated asks the nodes of Config.Join whether the data folder is an outdated copy,
// before this node votes. It does not detect all copies, because some nodes may not answer or
// be behind. recordStart detects the rest.
func (n *members) checkOutdated(ctx context.Context) error {
	known := max(n.starts.Recorded.Number, n.starts.Pending.Number)
	if known == 0 {
		return nil
	}
	old, running := false, ""
	for _, p := range n.probeWith(ctx, n.cfg.Join, &api.InfoRequest{Node: n.id, Instance: n.instance}) {
		if p.err != nil {
			continue
		}
		if p.info.Id == n.id && p.info.Instance == n.instance {
			running = p.address
		}
		is := readStart(p.info.Newest)
		old = old || is.Number > known || is.Number == known && is != n.starts.Recorded && is != n.starts.Pending
	}
	if old {
		return n.outdatedError(running)
	}
	return nil
}

// recordStart records this start in the state. If there is no leader, or the feature level is
// too low, it continues in the background. It returns ErrOutdated if the data folder is an
// outdated copy.
func (n *members) recordStart(ctx context.Context) error {
	done, err := n.tryRecordStart(ctx)
	if done || errors.Is(err, ErrOutdated) {
		return err
	}
	n.goroutines.Go(func() {
		for sleep(n.ctx, contactEvery) {
			done, err := n.tryRecordStart(n.ctx)
			if errors.Is(err, ErrOutdated) {
				n.stopRefused(err)
				return
			}
			if done {
				return
			}
			if err != nil {
				n.log.Debug("the start is not recorded yet", "error", err)
			}
		}
	})
	return nil
}

// tryRecordStart makes one attempt to record the start. It writes the start to the folder
// before it asks the leader. If the node dies in between, the next start finds this one in the
// folder and records it first.
func (n *members) tryRecordStart(ctx context.Context) (done bool, err error) {
	if n.level() < scheduler.NodeStarts {
		return false, nil
	}
	for again := true; again; {
		again = n.starts.Pending != (scheduler.Start{})
		if !again {
			n.starts.Pending = scheduler.Start{Number: n.starts.Recorded.Number + 1, Mark: randomHex(startMark)}
			if err := n.writeStarts(); err != nil {
				return false, err
			}
		}
		if done, err := n.askToRecordStart(ctx); !done {
			return false, err
		}
		n.starts = starts{Recorded: n.starts.Pending}
		if err := n.writeStarts(); err != nil {
			return false, err
		}
	}
	return true, nil
}

// startMark is the size of the random part of a start, in bytes.
const startMark = 8

func (n *members) writeStarts() error {
	return writeIdentity(identityPath(n.cfg.Data), identity{identityFormat, n.id, n.instance, &n.starts})
}

// askToRecordStart asks the leader to record the pending start.
func (n *members) askToRecordStart(ctx context.Context) (done bool, err error) {
	q := &api.JoinRequest{Id: n.id, Address: n.raft.Address(), Cluster: n.cluster(), Level: scheduler.NewestLevel, Last: startView(n.starts.Recorded), Start: startView(n.starts.Pending)}
	var r *api.JoinReply
	if addr := n.leaderAPI(); n.leads() {
		r, err = n.recordMemberStart(ctx, q)
	} else if addr == "" {
		return false, errNoLeader
	} else if c, e := n.peers.conn(addr); e != nil {
		return false, e
	} else {
		ctx, cancel := context.WithTimeout(ctx, 5*peerTimeout)
		defer cancel()
		r, err = api.NewPeersClient(c).Join(ctx, q)
	}
	switch {
	case err != nil:
		return false, err
	case r.Error.GetCode() == api.Code_CONFLICT:
		return false, n.outdatedError("")
	case r.Error != nil:
		return false, errors.New(r.Error.Message)
	}
	return r.Started, nil
}

// recordMemberStart records the start of a member in the state. Only the leader calls it.
func (n *members) recordMemberStart(ctx context.Context, q *api.JoinRequest) (*api.JoinReply, error) {
	if n.level() < scheduler.NodeStarts {
		return &api.JoinReply{Cluster: n.cluster()}, nil
	}
	_, _, instance := consensus.SplitAddress(q.Address)
	r, err := n.proposeWait(ctx, &scheduler.NodeStarted{Node: q.Id, Instance: instance, Last: readStart(q.Last), New: readStart(q.Start)})
	switch {
	case err != nil:
		return refuseMember(api.Code_UNAVAILABLE, "%v", err)
	case r.Code == scheduler.Stale:
		n.log.Warn("refused a node with an outdated copy of its data folder", "id", q.Id, "address", q.Address, "reason", r.Detail)
		return refuseMember(api.Code_CONFLICT, "%s", r.Detail)
	case r.Code != scheduler.OK && r.Code != scheduler.Duplicate:
		return refuseMember(api.Code_INVALID, "%s", r.Detail)
	}
	return &api.JoinReply{Cluster: n.cluster(), Started: true}, nil
}
