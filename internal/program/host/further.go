package host

import (
	"reflect"
	"slices"
	"time"

	"farm/internal/program/protocol"
)

// On the fast path of a loop, one request can carry further messages for the same receiver, called
// direct messages. This file calls their methods one after the other, and sends one response for
// all.

// delivery is a call of a method that has returned.
type delivery struct {
	task     *Task
	caller   *caller
	result   protocol.Result
	isAnswer bool // the method has returned the error, or the arguments do not fit; see Response.Answer
	isQuiet  bool // its goroutines have ended
}

// deliver makes the call of a task, which must be the current one.
func (s *server) deliver(task *Task, c *caller) delivery {
	d := delivery{task: task, caller: c}
	if slices.ContainsFunc(c.args, mayKeepEncoding) { // the memory of the request must then never be overwritten
		s.canReuseRequest = false
		worker.detach(task.Method.Arguments) // copies the arguments if the next request would overwrite them
	}
	argsErr := c.setMethodArgs(task.Request)
	if argsErr != nil {
		d.result.Error = clipMessage("the arguments do not fit " + task.Call + ": " + argsErr.Error())
	} else {
		d.result = c.invoke()
	}
	d.isAnswer = argsErr != nil || c.returnedError
	d.isQuiet = s.goroutines.awaitEnd()
	return d
}

// mayKeepEncoding reports whether decoding could give a parameter a part of the request, for
// example through UnmarshalBinary.
func mayKeepEncoding(parameter reflect.Value) bool {
	t := parameter.Type()
	if t.Kind() == reflect.Slice && t.Name() == "" {
		t = t.Elem()
	}
	isPredeclared := t.PkgPath() == "" && t.Name() != ""
	// All predeclared kinds up to Complex128 are bools and numbers.
	return !isPredeclared || t.Kind() > reflect.Complex128
}

// deliverAll makes the call of a request, and then delivers as many of its further messages as it
// may. It returns the last call. The worker sends the remaining messages again.
func (s *server) deliverAll(req *protocol.Request, resp *protocol.Response, first *caller) delivery {
	began := time.Now()
	task := &Task{Request: req}
	current.Store(task)
	s.canReuseRequest = req.HasOnlyArguments()
	last := s.deliver(task, first)
	for i := range req.Method.Further {
		resp.Allocated += s.allocations.Take()
		if !protocol.MayBeginDirectMessage(began, resp.Allocated) || !s.hasLeftNothing(last) {
			break
		}
		next := requestOf(req, &req.Method.Further[i])
		c, err := s.objects.last.callerFor(reflect.ValueOf(methods[next.Call]), next)
		if err != nil { // the next request gets that refusal
			break
		}
		task = beginDirectMessage(last.task, next)
		if task == nil {
			break
		}
		last = s.deliver(task, c)
	}
	return last
}

// hasLeftNothing reports whether a call has succeeded, and has left no goroutines, open files or
// changed folders behind. Only then can the next message follow before the worker has seen a
// response.
func (s *server) hasLeftNothing(d delivery) bool {
	if d.result.Error != "" || !d.isQuiet || s.goroutines.leak() {
		return false
	}
	return onlyComputes || !(s.folderSnapshot.changed() || s.temp.hasNewEntries() || s.files.leak())
}

// requestOf returns the request for a further direct message. It is a copy of the first request,
// with the task, the method and the arguments of that message.
func requestOf(first *protocol.Request, message *protocol.DirectMessage) *protocol.Request {
	req, method := *first, *first.Method
	req.Task, req.Call, req.Method = message.Task, message.Call, &method
	method.Arguments, method.Posts = message.Arguments, message.Posts
	return &req
}

// beginDirectMessage makes a direct message the current task, and tells the worker. It sends that
// frame at once, because the message may crash the process.
//
// It returns nil if the previous task has submitted a task other than a post (a message that needs
// no reply from the worker), or has removed its namespace. The worker must then judge that task
// before another message begins.
func beginDirectMessage(previous *Task, req *protocol.Request) *Task {
	worker.callMu.Lock()
	defer worker.callMu.Unlock()
	if previous.submitted || previous.removes {
		return nil
	}
	task := &Task{Request: req}
	current.Store(task)
	worker.send(protocol.FrameNextDirectMessage, emptyBody)
	return task
}
