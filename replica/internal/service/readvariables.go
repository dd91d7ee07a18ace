package service

import (
	"cmp"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// ReadVariables reads variables of several namespaces as they were at one log index. A client can
// pin that index, so that the node keeps its content for later requests. Each value comes with a
// content version (api.Stamp), which identifies the content of its namespace. A later request lists
// the versions that must be unchanged.
//
// Two states occur here. "content" has the values of the namespaces at the index that is read.
// "present" is the newest state, and has all else, such as tokens and deployments.

// maxReadBytes is the size after which the answer to ReadVariables has no further values.
const maxReadBytes = 4 << 20

// largeValueCost is added for each large value, because the log waits while its first chunk is
// read.
const largeValueCost = 16 << 10

// readVariables answers with variables of one log index.
func (s *Service) readVariables(call *route.Call, req *api.ReadVariables) {
	if len(req.GetKeys()) > api.MaxReadVariables || len(req.GetUnchanged()) > record.MaxNamespaces {
		call.Fail(api.Code_LIMIT, "one request can read %d variables and check %d namespaces", api.MaxReadVariables, record.MaxNamespaces)
		return
	}
	if req.GetScan() != 0 {
		s.serveScan(call, req)
		return
	}
	var newPin uint64 // stays 0, which means the present, unless the client asks for a pin
	if req.GetPin() {
		newPin = s.store.FSM.Pin()
	}
	out := &api.VariableList{}
	err := s.life.Ctx.Err() // stays if the node is stopping
	s.store.FSM.ViewAt(func(present *scheduler.State, presentIndex uint64) {
		names := namesOf(req)
		isForHandler := req.GetTask() != ""
		stateAt := func(index uint64) *scheduler.State {
			// The report of a handler's task must name the present versions, even during a round.
			if isForHandler {
				return s.contentAt(present, index, names)
			}
			return s.visibleAt(present, index, names)
		}
		content := stateAt(newPin)
		out.Index, out.Pinned = cmp.Or(newPin, presentIndex), newPin != 0
		out.InLoop = !isForHandler && slices.ContainsFunc(names, func(name string) bool { return present.Membership(name).WholeRounds })
		if err = values.CheckRights(present, req.GetUnchanged(), call.By); err != nil {
			return
		}
		// If the earlier reads are outdated, fall back to the index that the client has pinned.
		if !fitsEarlierReads(content, req) && req.GetAt() != 0 {
			content = stateAt(req.At)
			out.Index, out.Pinned = req.At, true
		}
		if !fitsEarlierReads(content, req) {
			err = values.ErrChanged
			return
		}
		s.addVariables(out, present, content, req.GetKeys(), call.By)
		if task := servedTask(present, req.GetTask(), call.By); task != nil {
			withholdValues(out, present, task, call.By)
		}
	})
	switch {
	case errors.Is(err, values.ErrChanged):
		call.Fail(api.Code_CONFLICT, "a namespace was changed meanwhile")
	case err != nil:
		s.router.Retry(call, err)
	default:
		s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Variables{Variables: out}})
	}
}

// fitsEarlierReads reports whether the content has the versions that the request lists as
// unchanged. The content is nil if its pin has ended.
func fitsEarlierReads(content *scheduler.State, req *api.ReadVariables) bool {
	return content != nil && content.Outdated(apiconv.ContentVersions(req.GetUnchanged())) == ""
}

// contentAt returns some namespaces at a pinned index, or nil if the pin has ended. The index 0
// stands for the present.
func (s *Service) contentAt(present *scheduler.State, index uint64, names []string) *scheduler.State {
	if index == 0 {
		return present
	}
	return s.store.FSM.Pinned(index, names)
}

// visibleAt is like contentAt, but shows the namespaces as their readers see them: a member of a
// running loop has its content after the last whole round.
func (s *Service) visibleAt(present *scheduler.State, index uint64, names []string) *scheduler.State {
	return s.contentAt(present, index, names).AfterRounds(names, present.Membership)
}

// visibleContent is visibleAt for one namespace in the present.
func visibleContent(state *scheduler.State, name string) *scheduler.State {
	return state.AfterRounds([]string{name}, state.Membership)
}

// servedTask returns an unfinished task that the caller's token may run as a worker, or nil.
func servedTask(state *scheduler.State, taskID, by string) *record.Task {
	if !state.IsLive(taskID) {
		return nil
	}
	task, token := state.Task(taskID), state.Token(by)
	if token == nil { // nothing limits the caller
		return task
	}
	if token.May(record.MayWork).Code != record.OK || token.CoversTask(task).Code != record.OK {
		return nil
	}
	return task
}

// withholdValues replaces the values that a task must not use with errors. The farm would refuse
// the result of the task, and its handler must learn that before it calls other systems.
func withholdValues(out *api.VariableList, state *scheduler.State, task *record.Task, by string) {
	for i := range out.Values {
		name := out.Stamps[i].Namespace
		if name == "" { // the caller cannot read it either
			continue
		}
		if refusal := values.CheckNamespace(state, name, task.By); refusal != nil {
			out.Values[i] = &api.VariableOrError{Error: refusal}
		} else if result := state.PermitsSubtask(task, by, name); result.Code != record.OK {
			out.Values[i] = &api.VariableOrError{Error: errs.API(api.Code_DENIED, "%s", result.Detail)}
		}
	}
}

// namesOf returns the namespaces that a request reads or checks.
func namesOf(req *api.ReadVariables) (names []string) {
	for _, k := range req.GetKeys() {
		names = append(names, k.Namespace)
	}
	for _, contentVersion := range req.GetUnchanged() {
		names = append(names, contentVersion.Namespace)
	}
	return names
}

// addVariables adds the content versions of all keys to an answer, and as many values as fit. A
// namespace that the caller cannot read gets an empty content version, and an error as its value.
func (s *Service) addVariables(out *api.VariableList, present, content *scheduler.State, keys []*api.GetKey, by string) {
	size := 0
	for _, key := range keys {
		contentVersion := &api.Stamp{}
		value := &api.VariableOrError{Error: values.CheckNamespace(present, key.Namespace, by)}
		if value.Error == nil {
			contentVersion = apiconv.ContentVersion(content, key.Namespace)
		}
		out.Stamps = append(out.Stamps, contentVersion)
		if size > maxReadBytes {
			continue
		}
		if value.Error == nil {
			value.Variable, value.Error = s.encodedVariable(present, content, key)
		}
		out.Values = append(out.Values, value)
		size += readCost(value)
	}
}

// readCost returns what a value counts towards maxReadBytes.
func readCost(value *api.VariableOrError) int {
	if value.Variable.GetParts() != nil {
		return proto.Size(value) + largeValueCost
	}
	return proto.Size(value)
}
