package replica

import (
	"golang.org/x/sync/semaphore"

	"farm/api"
	"farm/fsm"
	"farm/replica/taskindex"
	"farm/scheduler"
)

// service answers clients and workers.
type service struct {
	api.UnimplementedFarmServer
	api.UnimplementedWorkersServer
	api.UnimplementedPartsServer
	*replica
	members *members

	waiters       waiters
	hub           *hub
	index         *taskindex.Index
	setQueues     setQueues
	waitingRoom   *waitingRoom
	forwarder     *forwarder
	leaderStreams leaderStreams
	dispatch      *dispatcher
	problems      problemWatch
	uploadWindow  *semaphore.Weighted // limits the bytes of chunks that are being committed
	largeValues   *semaphore.Weighted // limits the bytes of large values in memory
}

func newService(r *replica, m *members) *service {
	n := &service{replica: r, members: m, uploadWindow: semaphore.NewWeighted(UploadWindow), largeValues: semaphore.NewWeighted(BulkBytes)}
	n.hub = newHub(func(id string) (live bool) {
		n.fsm.View(func(s *scheduler.State) { live = s.IsLive(id) })
		return live
	})
	n.index = taskindex.New(func(fn func(*scheduler.State)) { n.fsm.View(fn) })
	n.waitingRoom = newWaitingRoom()
	n.forwarder = &forwarder{n: n, arrived: make(chan struct{}, 1), returned: make(chan struct{}, 1)}
	n.dispatch = newDispatcher(n)
	return n
}

// start starts the goroutines of the service. They end with the node's context.
func (n *service) start() {
	n.goroutines.Go(func() { n.forwarder.run(n.ctx) })
	n.goroutines.Go(func() { n.dispatch.run(n.ctx) })
	n.goroutines.Go(func() { n.waitingRoom.run(n.ctx, n) })
	n.goroutines.Go(func() { n.index.Run(n.ctx) })
	n.goroutines.Go(func() { n.watchProblems(n.ctx) })
	n.goroutines.Go(n.followLeadership)
	n.goroutines.Go(func() { n.followLeader(n.ctx) })
}

// followLeadership tells the dispatcher when this node begins or ceases to lead. The first
// leader of a new cluster also chooses the cluster's ID.
func (n *service) followLeadership() {
	for {
		select {
		case <-n.ctx.Done():
			return
		case c := <-n.raft.Leadership():
			n.log.Info("the leadership has changed", "leads", c.Leader, "term", c.Term)
			n.dispatch.setLeading(c.Leader)
			if c.Leader && n.cluster() == "" {
				n.propose(&scheduler.FoundCluster{Cluster: "c-" + randomHex(8)}, func(scheduler.Result, error) {})
			}
		}
	}
}

// applied handles the results and effects of a log entry. The apply path calls it for each
// entry and holds the lock of the state.
func (n *service) applied(a fsm.Applied) {
	if a.State.Shift != n.farmClock.shift.Load() {
		n.dispatch.calendarMoved.Store(true)
	}
	n.farmClock.followState(a.State)
	n.dispatch.nextDeadline.Store(a.State.NextDeadline())
	n.dispatch.nextSchedule.Store(a.State.NextSchedule())
	n.dispatch.full.Store(a.State.Full() != "")
	n.keys.learn(a.State.Trust())
	for i, c := range a.Commands {
		c = scheduler.WithoutToken(c)
		if _, revoked := c.(*scheduler.RemoveToken); revoked {
			signal(n.keys.changed)
		}
		if _, report := c.(*scheduler.Complete); report && a.Results[i].Code == scheduler.Stale {
			n.refused.Add(1)
		}
	}
	n.index.Applied(a.State)
	n.hub.sendStates(a)
	if len(a.Effects) == 0 {
		return
	}
	for i := range a.Effects {
		switch e := &a.Effects[i]; e.Kind {
		case scheduler.TaskEnded:
			n.waiters.ended(e.Task.ID, ending{task: e.Task})
			n.hub.ended(e.Task)
		case scheduler.JobEnded:
			n.waiters.ended(jobKey(e.Job.ID), ending{job: e.Job})
		}
	}
	if n.waitingRoom.waiting.Load() > 0 {
		signal(n.waitingRoom.recheck)
	}
	if n.leads() {
		n.dispatch.sendEffects(a.State, a.Effects)
	}
}
