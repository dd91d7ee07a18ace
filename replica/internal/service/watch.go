package service

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/replica/internal/errs"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/replica/internal/watch"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Watch sends the events of a task until it has finished, or until this node no longer leads:
// workers send their output and progress only to the leader.
func (n *Service) Watch(q *api.WatchRequest, g api.Farm_WatchServer) error {
	deposed := n.store.Deposed()
	var w *watch.Watcher
	var err error
	n.store.FSM.View(func(s *scheduler.State) {
		if err = security.CheckWatch(s, q.By, q.Id); err != nil {
			return
		}
		var state record.TaskState
		if t := s.Task(q.Id); t != nil {
			state = t.State
		}
		w, err = n.hub.Watch(q.Id, state)
	})
	if err != nil {
		return err
	}
	defer n.hub.Unwatch(q.Id, w)
	final := make(chan *api.Task, 1)
	s := route.NewStream()
	defer n.waiters.removeStream(s)
	wait := &route.Call{Call: &api.Call{By: q.By, LargeResults: q.LargeResults, Op: &api.Call_Wait{Wait: &api.Wait{Id: q.Id}}}, Stream: s}
	failed := make(chan *api.Error, 1)
	wait.Reply = func(r *api.Reply) {
		if r.Error != nil {
			failed <- r.Error
			return
		}
		final <- r.GetTask()
	}
	// A wait for the task, as a client would send it, delivers the finished task.
	n.router.Handle([]*route.Call{wait})
	var state *api.Event // the last state that was sent
	for {
		select {
		case e := <-w.Events:
			if e.GetState() != "" {
				state = e
			}
			if err := g.Send(e); err != nil {
				return err
			}
		case <-deposed:
			return endWatchOfOldLeader(state, g)
		case t := <-final:
			return n.lastEvents(w, t, g)
		case e := <-failed:
			if e.Code == api.Code_NOT_FOUND {
				return status.Error(codes.NotFound, e.Message)
			}
			return status.Error(codes.Unavailable, e.Message)
		case <-g.Context().Done():
			return g.Context().Err()
		case <-n.life.Ctx.Done():
			return errs.ErrStopping
		}
	}
}

// endWatchOfOldLeader returns the error that makes a client watch again. It first repeats the
// state, which clients ignore, because clients of earlier releases give up if a stream breaks long
// after its last event.
func endWatchOfOldLeader(state *api.Event, g api.Farm_WatchServer) error {
	if state != nil {
		if err := g.Send(state); err != nil {
			return err
		}
	}
	return status.Error(codes.Unavailable, "the leader has changed")
}

// lastEvents sends the remaining events and then the finished task.
func (n *Service) lastEvents(w *watch.Watcher, t *api.Task, g api.Farm_WatchServer) error {
	for {
		select {
		case e := <-w.Events:
			if err := g.Send(e); err != nil {
				return err
			}
			continue
		default:
		}
		return g.Send(&api.Event{Event: &api.Event_Task{Task: t}})
	}
}
