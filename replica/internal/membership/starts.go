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

// outdatedFolderError returns the error for an outdated copy of the data folder. runningAt is the
// address at which the node already runs, or "" if that is unknown.
func (m *Members) outdatedFolderError(runningAt string) error {
	if runningAt != "" {
		runningAt = " and runs at " + runningAt
	}
	return fmt.Errorf("%w: node %s has started from another copy of %s since this one was made%s. Delete this folder; to add this machine to the farm, start it with an empty data folder and --join",
		ErrOutdated, m.store.ID, m.folder.Dir, runningAt)
}

// CheckOutdated asks the nodes of Config.Join whether the data folder is an outdated copy,
// before this node votes. It does not detect all copies, because some nodes may not answer or
// be behind. recordStart detects the rest.
func (m *Members) CheckOutdated(ctx context.Context) error {
	// Pending is a start that the state may not have recorded yet.
	newestStart := max(m.folder.Starts.Recorded.Number, m.folder.Starts.Pending.Number)
	if newestStart == 0 { // the folder has never recorded a start
		return nil
	}
	isOutdated, runningAt := false, ""
	for _, probe := range m.peers.ProbeWith(ctx, m.cfg.Join, &api.InfoRequest{Node: m.store.ID, Instance: m.store.Instance}) {
		if probe.Err != nil {
			continue
		}
		if m.isSelf(probe.Info) { // another copy of this folder runs there
			runningAt = probe.Address
		}
		isOutdated = isOutdated || m.folder.Starts.Outdated(startFromProto(probe.Info.Newest))
	}
	if isOutdated {
		return m.outdatedFolderError(runningAt)
	}
	return nil
}

// recordStart records this start in the state. If there is no leader, it continues in the
// background. It returns ErrOutdated if the data folder is an outdated copy.
func (m *Members) recordStart(ctx context.Context) error {
	done, err := m.tryRecordStart(ctx)
	if done || errors.Is(err, ErrOutdated) {
		return err
	}
	m.life.Go(func() {
		for background.Sleep(m.life.Ctx, contactEvery) {
			done, err := m.tryRecordStart(m.life.Ctx)
			if errors.Is(err, ErrOutdated) {
				m.stopRefused(err)
				return
			}
			if done {
				return
			}
			if err != nil {
				m.log.Debug("the start is not recorded yet", "error", err)
			}
		}
	})
	return nil
}

// tryRecordStart makes one attempt to record the start. It writes the start to the folder
// before it asks the leader. If the node dies in between, the next start finds this one in the
// folder and records it first.
func (m *Members) tryRecordStart(ctx context.Context) (done bool, err error) {
	if hasLeftover := m.folder.Starts.Pending != (record.Start{}); hasLeftover {
		if done, err := m.recordPendingStart(ctx); !done {
			return false, err
		}
	}
	if err := m.folder.BeginStart(); err != nil {
		return false, err
	}
	return m.recordPendingStart(ctx)
}

// recordPendingStart records the folder's pending start in the state, and then marks it as recorded
// in the folder.
func (m *Members) recordPendingStart(ctx context.Context) (done bool, err error) {
	if done, err := m.askToRecordStart(ctx); !done {
		return false, err
	}
	if err := m.folder.ConfirmStart(); err != nil {
		return false, err
	}
	return true, nil
}

// askToRecordStart asks the leader to record the pending start.
func (m *Members) askToRecordStart(ctx context.Context) (done bool, err error) {
	req := &api.JoinRequest{
		Id: m.store.ID, Address: m.store.Raft.Address(), Cluster: m.store.Cluster(), Level: record.NewestLevel,
		Last: startToProto(m.folder.Starts.Recorded), Start: startToProto(m.folder.Starts.Pending),
	}
	var reply *api.JoinReply
	leader := peers.Leader(&m.store.Store)
	switch {
	case m.store.Leads():
		reply, err = m.recordMemberStart(ctx, req)
	case leader.Address == "":
		return false, errNoLeader
	default:
		reply, err = m.sendJoin(ctx, leader, req)
	}
	switch {
	case err != nil:
		return false, err
	case reply.Error.GetCode() == api.Code_CONFLICT:
		return false, m.outdatedFolderError("")
	case reply.Error != nil:
		return false, errors.New(reply.Error.Message)
	}
	return reply.Started, nil
}

// recordMemberStart records the start of a member in the state. Only the leader calls it.
func (m *Members) recordMemberStart(ctx context.Context, req *api.JoinRequest) (*api.JoinReply, error) {
	_, _, instance := consensus.SplitAddress(req.Address)
	cmd := &record.NodeStarted{Node: req.Id, Instance: instance, Last: startFromProto(req.Last), New: startFromProto(req.Start)}
	result, err := m.store.ProposeWait(ctx, cmd)
	switch {
	case err != nil:
		return refusalReply(api.Code_UNAVAILABLE, "%v", err)
	case result.Code == record.Stale:
		m.log.Warn("refused a node with an outdated copy of its data folder", "id", req.Id, "address", req.Address, "reason", result.Detail)
		return refusalReply(api.Code_CONFLICT, "%s", result.Detail)
	case result.Code != record.OK && result.Code != record.Duplicate:
		return refusalReply(api.Code_INVALID, "%s", result.Detail)
	}
	return &api.JoinReply{Cluster: m.store.Cluster(), Started: true}, nil
}

func startToProto(start record.Start) *api.NodeStart {
	if start == (record.Start{}) {
		return nil
	}
	return &api.NodeStart{Number: start.Number, Mark: start.Mark}
}

func startFromProto(start *api.NodeStart) record.Start {
	return record.Start{Number: start.GetNumber(), Mark: start.GetMark()}
}
