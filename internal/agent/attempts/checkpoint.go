package attempts

import (
	"crypto/sha256"
	"slices"

	"farm/internal/api"
	"farm/internal/base/wire"
)

// CheckpointCall is a request that waits for its reply.
type CheckpointCall struct {
	Request *api.CheckpointRequest // nil if the tracker has answered at once

	attempt *Attempt
	answer  func(*api.CheckpointReply)
}

// AskCheckpoint saves data and files, which can be nil, as the checkpoint of an input, or loads
// that checkpoint if data is empty. It calls answer exactly once, immediately or in a later step,
// unless the caller withdraws the call before.
func (t *Tracker) AskCheckpoint(a *Attempt, input uint32, data []byte, files *api.Manifest, answer func(*api.CheckpointReply)) *CheckpointCall {
	call := &CheckpointCall{attempt: a, answer: answer}
	switch {
	case a.State != Running:
		answer(attemptOver())
		return call
	case a.OnFastPath:
		answer(a.keepCheckpoint(input, data, files))
		return call
	// The attempt loads a checkpoint, but its task has never saved one.
	case len(data) == 0 && !a.Assign.HasCheckpoint && !a.hasSentCheckpoint:
		answer(&api.CheckpointReply{})
		return call
	}
	a.hasSentCheckpoint = a.hasSentCheckpoint || len(data) > 0
	// The tracker numbers the requests, and not the attempt, because the worker can return an
	// attempt and get it again.
	t.lastCheckpointCall++
	call.Request = &api.CheckpointRequest{Number: t.lastCheckpointCall, Task: a.Task, Attempt: a.Number, Input: input, Epoch: a.Assign.Epoch, Base: a.Base,
		Basis: checkpointBasis(a.Assign), Data: data, Files: files}
	t.checkpointCalls = append(t.checkpointCalls, call)
	t.out.Checkpoint(call.Request)
	return call
}

// keepCheckpoint is AskCheckpoint for a call on the fast path. No later attempt continues a call,
// so its checkpoint need not leave the worker.
func (a *Attempt) keepCheckpoint(input uint32, data []byte, files *api.Manifest) *api.CheckpointReply {
	switch {
	case len(data) > 0:
		a.localCheckpoint = &api.CheckpointRequest{Input: input, Data: data, Files: files}
	case a.localCheckpoint != nil && a.localCheckpoint.Input == input:
		return &api.CheckpointReply{Data: a.localCheckpoint.Data, Files: a.localCheckpoint.Files}
	}
	return &api.CheckpointReply{}
}

func attemptOver() *api.CheckpointReply {
	return &api.CheckpointReply{Error: &api.Error{Code: api.Code_CONFLICT, Message: "the attempt is over"}}
}

// Withdraw forgets a call. The leader can still carry it out.
func (t *Tracker) Withdraw(call *CheckpointCall) {
	t.checkpointCalls = slices.DeleteFunc(t.checkpointCalls, func(other *CheckpointCall) bool { return other == call })
}

// answerCheckpoint passes a reply to its call.
func (t *Tracker) answerCheckpoint(reply *api.CheckpointReply) {
	i := slices.IndexFunc(t.checkpointCalls, func(call *CheckpointCall) bool { return call.Request.Number == reply.GetNumber() })
	if i < 0 {
		return
	}
	call := t.checkpointCalls[i]
	t.checkpointCalls = slices.Delete(t.checkpointCalls, i, i+1)
	call.answer(reply)
}

// endCheckpointCalls answers the calls of an attempt that no longer runs.
func (t *Tracker) endCheckpointCalls(a *Attempt) {
	for _, call := range slices.Clone(t.checkpointCalls) {
		if call.attempt == a {
			t.Withdraw(call)
			call.answer(attemptOver())
		}
	}
}

// checkpointBasis returns a hash of the parts of an assignment that can differ between the attempts
// of a task: its imports and the results of its dependencies. The scheduler accepts a checkpoint
// together with this hash.
//
// The scheduler itself adds the version of a namespace that the worker keeps, and the content
// versions of a transaction that it has assigned in advance. In a store interval the version does
// not identify the content of the namespace, so the hash includes the place in the working copy.
func checkpointBasis(assign *api.Assign) []byte {
	interval := assign.Step.GetStretch() // 0 outside store intervals
	if assign.Shared == nil && len(assign.After) == 0 && interval == 0 {
		return nil
	}
	h := sha256.New()
	if interval != 0 {
		// Draft counts the earlier tasks in the working copy.
		h.Write(wire.AppendUint(wire.AppendUint(nil, interval), assign.Step.Draft))
	}
	for _, dependency := range assign.After {
		b := wire.AppendString(nil, dependency.Task)
		b = wire.AppendBytes(b, dependency.Value)
		h.Write(wire.AppendBytes(b, dependency.LargeResult.GetHashes()))
	}
	results := h.Sum(nil)
	if assign.Shared.GetInAdvance() {
		return results
	}
	h.Reset()
	for _, ns := range assign.Shared.GetNamespaces() {
		b := wire.AppendString(nil, ns.Stamp.GetNamespace()) // Stamp is the content version
		b = wire.AppendUint(b, ns.Stamp.GetVersion())
		h.Write(wire.AppendUint(b, ns.Stamp.GetChanged()))
	}
	h.Write(results)
	return h.Sum(nil)
}
