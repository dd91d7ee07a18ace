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
func (s *Service) Watch(req *api.WatchRequest, server api.Farm_WatchServer) error {
	deposed := s.store.Deposed()
	var watcher *watch.Watcher
	var err error
	s.store.FSM.View(func(state *scheduler.State) {
		if err = security.CheckWatch(state, req.By, req.Id); err != nil {
			return
		}
		var taskState record.TaskState
		if task := state.Task(req.Id); task != nil {
			taskState = task.State
		}
		watcher, err = s.hub.Watch(req.Id, taskState)
	})
	if err != nil {
		return err
	}
	defer s.hub.Unwatch(req.Id, watcher)

	// The watcher gets no result, so a call of Wait, like that of a client, fetches it.
	finished := make(chan *api.Task, 1)
	failed := make(chan *api.Error, 1)
	waitStream := route.NewStream()
	defer s.waiters.removeStream(waitStream)
	wait := &route.Call{
		Call:   &api.Call{By: req.By, LargeResults: req.LargeResults, Op: &api.Call_Wait{Wait: &api.Wait{Id: req.Id}}},
		Stream: waitStream,
		Reply: func(reply *api.Reply) {
			if reply.Error != nil {
				failed <- reply.Error
				return
			}
			finished <- reply.GetTask()
		},
	}
	s.router.Handle([]*route.Call{wait})

	for {
		select {
		case event := <-watcher.Events:
			if err := server.Send(event); err != nil {
				return err
			}
		case <-deposed:
			return status.Error(codes.Unavailable, "the leader has changed") // the client watches again
		case task := <-finished:
			return s.sendLastEvents(watcher, task, server)
		case refusal := <-failed:
			if refusal.Code == api.Code_NOT_FOUND {
				return status.Error(codes.NotFound, refusal.Message)
			}
			return status.Error(codes.Unavailable, refusal.Message)
		case <-server.Context().Done():
			return server.Context().Err()
		case <-s.life.Ctx.Done():
			return errs.ErrStopping
		}
	}
}

// sendLastEvents sends the remaining events and then the finished task.
func (s *Service) sendLastEvents(watcher *watch.Watcher, task *api.Task, server api.Farm_WatchServer) error {
	for {
		select {
		case event := <-watcher.Events:
			if err := server.Send(event); err != nil {
				return err
			}
		default:
			return server.Send(&api.Event{Event: &api.Event_Task{Task: task}})
		}
	}
}
