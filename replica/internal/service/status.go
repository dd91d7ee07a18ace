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

// answerCaller tells a token with the role "call" the members of the farm, and its own rights.
func (n *Service) answerCaller(c *route.Call) {
	v := n.memberStatus()
	n.store.FSM.View(func(s *scheduler.State) { v.Security = apiconv.Security(s, c.By) })
	n.send(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Status{Status: v}})
}

func (n *Service) answerStatus(c *route.Call) {
	if security.OnlyCalls(c.Limited) {
		n.answerCaller(c)
		return
	}
	v := n.statusFor(n.life.Ctx, c.Stale, c.GetStatus().GetOwn())
	n.store.FSM.View(func(s *scheduler.State) { v.Security = apiconv.Security(s, c.By) })
	var err error
	if c.Limited != nil {
		err = n.limitStatus(c, v)
	}
	if err == nil && !c.Stale {
		err = n.addProblems(v, c.By, c.Limited)
	}
	if err != nil {
		c.Fail(api.Code_UNAVAILABLE, "%v", err)
		return
	}
	n.send(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Status{Status: v}})
}

// askEvery is the time between two status requests of an idle client in a farm with few workers.
// With many workers the requests slow down like heartbeats, up to the slowest heartbeat. Each
// handler worker has a client, which connects before the worker does. So the clients of this node
// count too.
const askEvery = 2 * streams.BeatTime

// memberStatus answers the regular question of a client. Its cost does not depend on the number of
// workers or queues.
func (n *Service) memberStatus() *api.Status {
	// The first flag asks only for the addresses of the members.
	v := &api.Status{Cluster: n.store.Cluster(), Nodes: n.members.Nodes(n.life.Ctx, true, false)}
	v.Leader, _, v.Term = n.store.Log.Leader()
	n.store.FSM.View(func(s *scheduler.State) {
		v.Level = s.Level
		v.AskAfter = int64(min(askEvery*time.Duration(leaderstream.Pace(max(len(s.Workers()), n.router.Clients()))), leaderstream.MaxPace*streams.BeatTime))
	})
	return v
}

// statusFor returns the status of the cluster. If stale is true, it contains only the addresses of
// the members. If own is true, this node asks the members, but not for their hashes, and reports
// which of them answer.
func (n *Service) statusFor(ctx context.Context, stale, own bool) *api.Status {
	v := &api.Status{Cluster: n.store.Cluster()}
	v.Leader, _, v.Term = n.store.Log.Leader()
	v.Nodes = n.members.Nodes(ctx, stale, own)
	if own {
		v.Asked = n.store.ID
	}
	attached, now := n.dispatch.Attached(), n.indexTime()
	n.store.FSM.View(func(s *scheduler.State) {
		v.Level, v.Full, v.RestoredFrom = s.Level, s.Full(), s.RestoredFrom()
		v.Retention = retention(s.RealRetention(now))
		if v.Full != "" { // a farm that refuses work needs more space to take work again
			for _, x := range v.Nodes {
				x.LeastRoom = store.SpaceToResume(x.LeastRoom)
			}
		}
		v.FileRoom = min(s.FileSpace().Room(), usableDiskSpace(v.Nodes))
		c := s.Counts()
		v.Queued, v.Running, v.Succeeded, v.Failed, v.Cancelled = c.Queued, c.Running, c.Succeeded, c.Failed, c.Cancelled
		v.Queues = apiconv.Queues(s, "")
		for _, w := range s.Workers() {
			info := dispatch.WorkerView(s, w, attached[w.ID])
			info.SetAside = setAside(s, w)
			v.Workers = append(v.Workers, info)
		}
	})
	limitLabels(v.Workers)
	return v
}

// retention describes how long finished work is in fact kept. r can be nil.
func retention(r *record.RealRetention) *api.Retention {
	if r == nil {
		return nil
	}
	v := &api.Retention{Usual: record.Retention, Tasks: r.Tasks, Jobs: r.Jobs}
	for _, q := range r.Queues {
		v.Queues = append(v.Queues, &api.QueueRetention{Queue: q.Queue, Failed: q.Failed})
	}
	return v
}

// setAside describes the work that a worker no longer gets, because it is quarantined for it.
func setAside(s *scheduler.State, w *record.Worker) (list []*api.SetAside) {
	for _, a := range s.QuarantinedFor(w) {
		reason := warning.OneLine(strings.ToValidUTF8(a.Cause, "")) // the state cuts a cause at any byte
		list = append(list, &api.SetAside{Work: a.Work, Reason: reason, Task: a.Task, Until: a.Until, By: a.By})
	}
	return list
}

// usableDiskSpace returns the bytes that each node with a known disk can still store before it
// refuses new work. Each node stores all data, so nodes with the same host share their space. In a
// local farm, they share their files too.
func usableDiskSpace(nodes []*api.NodeInfo) uint64 {
	host := func(x *api.NodeInfo) string {
		name, _, _ := net.SplitHostPort(x.Raft) // a node without a valid address has a disk of its own
		return cmp.Or(name, x.Id)
	}
	onHost := map[string]uint64{}
	for _, x := range nodes {
		onHost[host(x)]++
	}
	space := uint64(math.MaxUint64)
	for _, x := range nodes {
		if x.LeastRoom == 0 { // its disk is not known
			continue
		}
		// Room is the free space, and below LeastRoom the farm refuses new work.
		free := x.Room - min(x.Room, x.LeastRoom)
		if !x.Copies.GetShared() {
			free /= onHost[host(x)]
		}
		space = min(space, free)
	}
	return space
}

// maxStatusLabels limits the labels, handlers and counted resources in one status, in bytes, so
// that the status of a large farm fits into a message.
const maxStatusLabels = 2 << 20

// limitLabels removes labels, handlers and counted resources when they exceed maxStatusLabels.
func limitLabels(workers []*api.WorkerInfo) {
	size := 0
	for _, w := range workers {
		for _, thing := range w.Has {
			size += len(thing) + 4 // the text, and an estimate for its encoding
		}
		for name := range w.Offers.GetCounted() {
			size += 2 * (len(name) + 9) // it can be booked too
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
