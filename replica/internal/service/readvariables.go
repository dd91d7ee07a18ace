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

// maxReadBytes is the size after which the answer to ReadVariables has no further values.
const maxReadBytes = 4 << 20

// largeValueCost is added for each large value, because the log waits while its first chunk is
// read.
const largeValueCost = 16 << 10

// readVariables answers with variables of one log index.
func (n *Service) readVariables(c *route.Call, q *api.ReadVariables) {
	if len(q.GetKeys()) > api.MaxReadVariables || len(q.GetUnchanged()) > record.MaxNamespaces {
		c.Fail(api.Code_LIMIT, "one request can read %d variables and check %d namespaces", api.MaxReadVariables, record.MaxNamespaces)
		return
	}
	if q.GetScan() != 0 {
		n.serveScan(c, q)
		return
	}
	var pinned uint64
	if q.GetPin() {
		pinned = n.store.FSM.Pin()
	}
	out, err := &api.VariableList{}, n.life.Ctx.Err()
	n.store.FSM.ViewAt(func(now *scheduler.State, index uint64) {
		names := namesOf(q)
		stateAt := func(index uint64) *scheduler.State {
			// A handler reads, and the report of its task must name the present versions.
			if q.GetTask() != "" {
				return n.contentAt(now, index, names)
			}
			return n.shownAt(now, index, names)
		}
		s := stateAt(pinned)
		out.Index, out.Pinned = cmp.Or(pinned, index), pinned != 0
		out.InLoop = q.GetTask() == "" && slices.ContainsFunc(names, func(name string) bool { return now.Membership(name).WholeRounds })
		if err = values.CheckRights(now, q.GetUnchanged(), c.By); err != nil {
			return
		}
		// If the earlier reads are outdated, fall back to the index that the client has pinned.
		if (s == nil || s.Outdated(apiconv.ContentVersions(q.GetUnchanged())) != "") && q.GetAt() != 0 {
			s, out.Index, out.Pinned = stateAt(q.At), q.At, true
		}
		if s == nil || s.Outdated(apiconv.ContentVersions(q.GetUnchanged())) != "" {
			err = values.ErrChanged
			return
		}
		n.addVariables(out, now, s, q.GetKeys(), func(name string) *api.Error { return values.CheckNamespace(now, name, c.By) })
		if t := servedTask(now, q.GetTask(), c.By); t != nil {
			withholdValues(out, now, t, c.By)
		}
	})
	switch {
	case errors.Is(err, values.ErrChanged):
		c.Fail(api.Code_CONFLICT, "a namespace was changed meanwhile")
	case err != nil:
		n.router.Retry(c, err)
	default:
		n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Variables{Variables: out}})
	}
}

// contentAt returns some namespaces at a pinned index, or nil if the pin has ended. The index 0
// stands for the present.
func (n *Service) contentAt(now *scheduler.State, index uint64, names []string) *scheduler.State {
	if index == 0 {
		return now
	}
	return n.store.FSM.Pinned(index, names)
}

// shown returns a state with the content of a namespace that its readers see: during a loop, the
// content after the last whole round.
func shown(s *scheduler.State, name string) *scheduler.State {
	return s.AfterRounds([]string{name}, s.Membership)
}

// servedTask returns a live task that the caller may serve. It returns nil for other tasks.
func servedTask(s *scheduler.State, task, caller string) *record.Task {
	if !s.IsLive(task) {
		return nil
	}
	t, worker := s.Task(task), s.Token(caller)
	if worker == nil { // nothing limits the caller
		return t
	}
	if worker.May(record.MayWork).Code != record.OK || worker.CoversTask(t).Code != record.OK {
		return nil
	}
	return t
}

// withholdValues replaces the values that a task must not use with errors. The farm would refuse
// the result of the task, and its handler must learn that before it calls other systems.
func withholdValues(out *api.VariableList, s *scheduler.State, t *record.Task, caller string) {
	for i := range out.Values {
		name := out.Stamps[i].Namespace
		if name == "" { // the caller cannot read it either
			continue
		}
		if e := values.CheckNamespace(s, name, t.By); e != nil {
			out.Values[i] = &api.VariableOrError{Error: e}
		} else if r := s.PermitsSubtask(t, caller, name); r.Code != record.OK {
			out.Values[i] = &api.VariableOrError{Error: errs.API(api.Code_DENIED, "%s", r.Detail)}
		}
	}
}

// namesOf returns the namespaces that a request reads or checks.
func namesOf(q *api.ReadVariables) (names []string) {
	for _, k := range q.GetKeys() {
		names = append(names, k.Namespace)
	}
	for _, contentVersion := range q.GetUnchanged() {
		names = append(names, contentVersion.Namespace)
	}
	return names
}

// addVariables adds the content versions of all keys to an answer, and as many values as fit. The
// function check returns the reason why the caller cannot read a namespace.
func (n *Service) addVariables(out *api.VariableList, now, s *scheduler.State, keys []*api.GetKey, check func(name string) *api.Error) {
	size := 0
	for _, k := range keys {
		contentVersion, r := &api.Stamp{}, &api.VariableOrError{Error: check(k.Namespace)}
		if r.Error == nil {
			contentVersion = apiconv.ContentVersion(s, k.Namespace)
		}
		out.Stamps = append(out.Stamps, contentVersion)
		if size > maxReadBytes {
			continue
		}
		if r.Error == nil {
			r.Variable, r.Error = n.encodedVariable(now, s, k)
		}
		out.Values, size = append(out.Values, r), size+readCost(r)
	}
}

// readCost returns what a value counts towards maxReadBytes.
func readCost(r *api.VariableOrError) int {
	if r.Variable.GetParts() != nil {
		return proto.Size(r) + largeValueCost
	}
	return proto.Size(r)
}
