package service

import (
	"cmp"
	"context"
	"math"
	"net"
	"strings"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/work/warning"
	"farm/replica/apiconv"
	"farm/replica/internal/dispatch"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
	"farm/scheduler"
	"farm/scheduler/record"
)

// answerStatus answers with the status of the farm, as far as the token of the call may see it.
// Only a read that is not stale gets the list of problems.
func (s *Service) answerStatus(call *route.Call) {
	if security.OnlyCalls(call.Limited) {
		s.answerCallOnlyToken(call)
		return
	}
	status := s.statusFor(s.life.Ctx, call.Stale, call.GetStatus().GetOwn())
	s.store.FSM.View(func(state *scheduler.State) { status.Security = apiconv.Security(state, call.By) })
	var err error
	if call.Limited != nil {
		err = s.filterStatus(call, status)
	}
	if err == nil && !call.Stale {
		err = s.addProblems(status, call.By, call.Limited)
	}
	if err != nil {
		call.Fail(api.Code_UNAVAILABLE, "%v", err)
		return
	}
	s.send(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Status{Status: status}})
}

// answerCallOnlyToken tells a token with the role "call" the members of the farm and its rights.
func (s *Service) answerCallOnlyToken(call *route.Call) {
	status := s.memberStatus()
	s.store.FSM.View(func(state *scheduler.State) { status.Security = apiconv.Security(state, call.By) })
	s.send(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Status{Status: status}})
}

// askEvery is the time between two status requests of an idle client in a farm with few workers.
const askEvery = 2 * streams.BeatTime

// memberStatus returns the short status for which each client asks regularly: the members, the
// leader, and when to ask again. Its cost does not depend on the number of workers or queues.
func (s *Service) memberStatus() *api.Status {
	status := &api.Status{Cluster: s.store.Cluster(), Nodes: s.members.Nodes(s.life.Ctx, true /* stale */, false /* own */)}
	status.Leader, _, status.Term = s.store.Log.Leader()
	s.store.FSM.View(func(state *scheduler.State) {
		status.Level = state.Level
		// In a large farm the requests slow down like heartbeats. Each handler worker has a client,
		// which connects before the worker does, so the clients of this node count too.
		pace := leaderstream.Pace(max(len(state.Workers()), s.router.Clients()))
		const slowestHeartbeat = leaderstream.MaxPace * streams.BeatTime
		status.AskAfter = int64(min(askEvery*time.Duration(pace), slowestHeartbeat))
	})
	return status
}

// statusFor returns the status of the cluster. Normally this node asks each member for its
// description and the hash of its state. If own is true, it omits the hashes and waits for less
// time, which shows the members that this node reaches. If only stale is true, it asks no member,
// and reports only their addresses.
func (s *Service) statusFor(ctx context.Context, stale, own bool) *api.Status {
	status := &api.Status{Cluster: s.store.Cluster()}
	status.Leader, _, status.Term = s.store.Log.Leader()
	status.Nodes = s.members.Nodes(ctx, stale, own)
	if own {
		status.Asked = s.store.ID
	}
	attached := s.dispatch.Attached()
	now := s.indexTime()
	s.store.FSM.View(func(state *scheduler.State) {
		status.Level, status.Full, status.RestoredFrom = state.Level, state.Full(), state.RestoredFrom()
		status.Retention = retentionView(state.RealRetention(now))
		if status.Full != "" { // a farm that refuses work needs more space to take work again
			for _, node := range status.Nodes {
				node.LeastRoom = store.SpaceToResume(node.LeastRoom)
			}
		}
		usable := usableDiskSpace(status.Nodes)
		if state.Cache.HasCachedFiles() { // the cache gives way, and has at most all default files
			usable = max(usable, usable+state.FileSpace().DefaultBytes()) // max guards against an overflow
		}
		status.FileRoom = min(state.FileSpace().Room(), usable)
		counts := state.Counts()
		status.Queued, status.Running, status.Succeeded, status.Failed, status.Cancelled = counts.Queued, counts.Running, counts.Succeeded, counts.Failed, counts.Cancelled
		status.Queues = apiconv.Queues(state, "")
		for _, w := range state.Workers() {
			info := dispatch.WorkerView(state, w, attached[w.ID])
			info.SetAside = quarantineViews(state, w)
			status.Workers = append(status.Workers, info)
		}
	})
	limitLabels(status.Workers)
	return status
}

// retentionView describes how long finished work is in fact kept. r can be nil.
func retentionView(r *record.RealRetention) *api.Retention {
	if r == nil {
		return nil
	}
	v := &api.Retention{Usual: record.Retention, Tasks: r.Tasks, Jobs: r.Jobs}
	for _, q := range r.Queues {
		v.Queues = append(v.Queues, &api.QueueRetention{Queue: q.Queue, Failed: q.Failed})
	}
	return v
}

// quarantineViews describes the work for which a worker is quarantined.
func quarantineViews(state *scheduler.State, w *record.Worker) (list []*api.SetAside) {
	for _, quarantine := range state.QuarantinedFor(w) {
		reason := warning.OneLine(strings.ToValidUTF8(quarantine.Cause, "")) // the state cuts a cause at any byte
		list = append(list, &api.SetAside{Work: quarantine.Work, Reason: reason, Task: quarantine.Task, Until: quarantine.Until, By: quarantine.By})
	}
	return list
}

// usableDiskSpace returns the bytes that each node with a known disk can still store before it
// refuses new work. Each node stores all data, so nodes with the same host divide their space. The
// nodes of a local farm do not, because they share one copy of their files (Copies.Shared).
func usableDiskSpace(nodes []*api.NodeInfo) uint64 {
	host := func(node *api.NodeInfo) string {
		name, _, _ := net.SplitHostPort(node.Raft) // a node without a valid address has a disk of its own
		return cmp.Or(name, node.Id)
	}
	onHost := map[string]uint64{}
	for _, node := range nodes {
		onHost[host(node)]++
	}
	space := uint64(math.MaxUint64)
	for _, node := range nodes {
		if node.LeastRoom == 0 { // its disk is not known
			continue
		}
		// Room is the free space, and below LeastRoom the farm refuses new work.
		free := node.Room - min(node.Room, node.LeastRoom)
		if !node.Copies.GetShared() {
			free /= onHost[host(node)]
		}
		space = min(space, free)
	}
	return space
}

// maxStatusLabels limits the labels, handlers and counted resources in one status, in bytes, so
// that the status of a large farm fits into a message.
const maxStatusLabels = 2 << 20

// limitLabels removes the labels, handlers and counted resources of all further workers once their
// total size exceeds maxStatusLabels.
func limitLabels(workers []*api.WorkerInfo) {
	size := 0
	for _, w := range workers {
		for _, label := range w.Has {
			size += len(label) + 4 // the text, and an estimate for its encoding
		}
		for name := range w.Offers.GetCounted() {
			size += 2 * (len(name) + 9) // likewise, for Offers and for Booked
		}
		if size <= maxStatusLabels {
			continue
		}
		w.Has = nil
		for _, r := range []*api.Resources{w.Offers, w.Booked} {
			if r != nil {
				r.Counted = nil
			}
		}
	}
}
