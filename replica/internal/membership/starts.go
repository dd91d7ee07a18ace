package membership

import (
	"context"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/replica/internal/consensus"
	"farm/replica/internal/peers"
	"farm/scheduler/record"
)

// A copy of a data folder looks like a folder that was moved. But it lacks the votes and
// acknowledgements that the node gave after the copy was made. Each start therefore has a
// number, which is stored in the folder and in the replicated state (see
// record.NodeStarted). A node refuses to start from a folder whose number is lower than the
// number in the state.

func startView(x record.Start) *api.NodeStart {
	if x == (record.Start{}) {
		return nil
	}
	return &api.NodeStart{Number: x.Number, Mark: x.Mark}
}

func readStart(x *api.NodeStart) record.Start {
	return record.Start{Number: x.GetNumber(), Mark: x.GetMark()}
}

// outdatedError returns the error for an outdated copy of the data folder. running is the
// address at which the node already runs, or "" if that is unknown.
func (n *Members) outdatedError(running string) error {
	if running != "" {
		running = " and runs at " + running
	}
	return fmt.Errorf("%w: node %s has started from another copy of %s since this one was made%s. Delete this folder; to add this machine to the farm, start it with an empty data folder and --join",
		ErrOutdated, n.store.ID, n.folder.Dir, running)
}

// CheckOutdated asks the nodes of Config.Join whether the data folder is an outdated copy,
// before this node votes. It does not detect all copies, because some nodes may not answer or
// be behind. recordStart detects the rest.
func (n *Members) CheckOutdated(ctx context.Context) error {
	// Pending is a start that the state may not have recorded yet.
	known := max(n.folder.Starts.Recorded.Number, n.folder.Starts.Pending.Number)
	if known == 0 { // the folder has never recorded a start
		return nil
	}
	old, running := false, ""
	for _, p := range n.peers.ProbeWith(ctx, n.cfg.Join, &api.InfoRequest{Node: n.store.ID, Instance: n.store.Instance}) {
		if p.Err != nil {
			continue
		}
		if p.Info.Id == n.store.ID && p.Info.Instance == n.store.Instance {
			running = p.Address
		}
		old = old || n.folder.Starts.Outdated(readStart(p.Info.Newest))
	}
	if old {
		return n.outdatedError(running)
	}
	return nil
}

// recordStart records this start in the state. If there is no leader, it continues in the
// background. It returns ErrOutdated if the data folder is an outdated copy.
func (n *Members) recordStart(ctx context.Context) error {
	done, err := n.tryRecordStart(ctx)
	if done || errors.Is(err, ErrOutdated) {
		return err
	}
	n.life.Go(func() {
		for background.Sleep(n.life.Ctx, contactEvery) {
			done, err := n.tryRecordStart(n.life.Ctx)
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
func (n *Members) tryRecordStart(ctx context.Context) (done bool, err error) {
	for again := true; again; {
		// A start that is left from an earlier attempt comes first, and this one follows.
		again = n.folder.Starts.Pending != (record.Start{})
		if !again {
			if err := n.folder.BeginStart(); err != nil {
				return false, err
			}
		}
		if done, err := n.askToRecordStart(ctx); !done {
			return false, err
		}
		if err := n.folder.ConfirmStart(); err != nil {
			return false, err
		}
	}
	return true, nil
}

// askToRecordStart asks the leader to record the pending start.
func (n *Members) askToRecordStart(ctx context.Context) (done bool, err error) {
	q := &api.JoinRequest{Id: n.store.ID, Address: n.store.Raft.Address(), Cluster: n.store.Cluster(), Level: record.NewestLevel, Last: startView(n.folder.Starts.Recorded), Start: startView(n.folder.Starts.Pending)}
	var r *api.JoinReply
	if leader := peers.Leader(&n.store.Store); n.store.Leads() {
		r, err = n.recordMemberStart(ctx, q)
	} else if leader.Address == "" {
		return false, errNoLeader
	} else {
		r, err = n.sendJoin(ctx, leader, q)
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
func (n *Members) recordMemberStart(ctx context.Context, q *api.JoinRequest) (*api.JoinReply, error) {
	_, _, instance := consensus.SplitAddress(q.Address)
	r, err := n.store.ProposeWait(ctx, &record.NodeStarted{Node: q.Id, Instance: instance, Last: readStart(q.Last), New: readStart(q.Start)})
	switch {
	case err != nil:
		return refuseMember(api.Code_UNAVAILABLE, "%v", err)
	case r.Code == record.Stale:
		n.log.Warn("refused a node with an outdated copy of its data folder", "id", q.Id, "address", q.Address, "reason", r.Detail)
		return refuseMember(api.Code_CONFLICT, "%s", r.Detail)
	case r.Code != record.OK && r.Code != record.Duplicate:
		return refuseMember(api.Code_INVALID, "%s", r.Detail)
	}
	return &api.JoinReply{Cluster: n.store.Cluster(), Started: true}, nil
}
