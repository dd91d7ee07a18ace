package attempts

import (
	"crypto/sha256"
	"slices"

	"farm/internal/api"
	"farm/internal/base/wire"
)

// CheckpointCall is a request that waits for its reply.
type CheckpointCall struct {
	Request *api.CheckpointRequest

	attempt *Attempt
	answer  func(*api.CheckpointReply)
}

// AskCheckpoint saves data and files, which can be nil, as the checkpoint of an input, or loads
// that checkpoint if data is empty. It calls answer exactly once, immediately or in a later step,
// unless the caller withdraws the call before.
func (t *Tracker) AskCheckpoint(a *Attempt, input uint32, data []byte, files *api.Manifest, answer func(*api.CheckpointReply)) *CheckpointCall {
	c := &CheckpointCall{attempt: a, answer: answer}
	switch {
	case a.State != Running:
		answer(attemptOver())
		return c
	case a.OnFastPath:
		answer(a.keepCheckpoint(input, data, files))
		return c
	// The attempt loads a checkpoint, but its task has never saved one.
	case len(data) == 0 && !a.Assign.HasCheckpoint && !a.saves:
		answer(&api.CheckpointReply{})
		return c
	}
	a.saves = a.saves || len(data) > 0
	// The tracker numbers the requests, and not the attempt, because the worker can return an
	// attempt and get it again.
	t.lastCheckpointCall++
	c.Request = &api.CheckpointRequest{Number: t.lastCheckpointCall, Task: a.Task, Attempt: a.Number, Input: input, Epoch: a.Assign.Epoch, Base: a.Base,
		Basis: basisOf(a.Assign), Data: data, Files: files, KnowsFiles: true}
	t.checkpointCalls = append(t.checkpointCalls, c)
	t.out.Checkpoint(c.Request)
	return c
}

// keepCheckpoint is AskCheckpoint for a call on the fast path. No later attempt continues a call,
// so its checkpoint need not leave the worker.
func (a *Attempt) keepCheckpoint(input uint32, data []byte, files *api.Manifest) *api.CheckpointReply {
	switch {
	case len(data) > 0:
		a.saved = &api.CheckpointRequest{Input: input, Data: data, Files: files}
	case a.saved != nil && a.saved.Input == input:
		return &api.CheckpointReply{Data: a.saved.Data, Files: a.saved.Files}
	}
	return &api.CheckpointReply{}
}

func attemptOver() *api.CheckpointReply {
	return &api.CheckpointReply{Error: &api.Error{Code: api.Code_CONFLICT, Message: "the attempt is over"}}
}

// Withdraw forgets a call. The leader can still carry it out.
func (t *Tracker) Withdraw(c *CheckpointCall) {
	t.checkpointCalls = slices.DeleteFunc(t.checkpointCalls, func(x *CheckpointCall) bool { return x == c })
}

// answerCheckpoint passes a reply to its call.
func (t *Tracker) answerCheckpoint(r *api.CheckpointReply) {
	if i := slices.IndexFunc(t.checkpointCalls, func(c *CheckpointCall) bool { return c.Request.Number == r.GetNumber() }); i >= 0 {
		c := t.checkpointCalls[i]
		t.checkpointCalls = slices.Delete(t.checkpointCalls, i, i+1)
		c.answer(r)
	}
}

// endCheckpointCalls answers the calls of an attempt that no longer runs.
func (t *Tracker) endCheckpointCalls(a *Attempt) {
	for _, c := range slices.Clone(t.checkpointCalls) {
		if c.attempt == a {
			t.Withdraw(c)
			c.answer(attemptOver())
		}
	}
}

// basisOf returns a hash of the parts of an assignment that can differ between the attempts of a
// task: its imports and the results of its dependencies. The scheduler accepts a checkpoint
// together with this hash.
//
// The scheduler itself adds the version of a namespace that the worker keeps, and the content
// versions of a transaction that it has assigned in advance. In a store interval the version does
// not identify the content of the namespace, so the hash includes the place in the working copy.
func basisOf(in *api.Assign) []byte {
	interval := in.Step.GetStretch()
	if in.Shared == nil && len(in.After) == 0 && interval == 0 {
		return nil
	}
	h := sha256.New()
	if interval != 0 {
		// Draft counts the earlier tasks in the working copy.
		h.Write(wire.AppendUint(wire.AppendUint(nil, interval), in.Step.Draft))
	}
	for _, d := range in.After {
		h.Write(wire.AppendBytes(wire.AppendBytes(wire.AppendString(nil, d.Task), d.Value), d.LargeResult.GetHashes()))
	}
	results := h.Sum(nil)
	if in.Shared.GetInAdvance() {
		return results
	}
	h.Reset()
	for _, n := range in.Shared.GetNamespaces() {
		h.Write(wire.AppendUint(wire.AppendUint(wire.AppendString(nil, n.Stamp.GetNamespace()), n.Stamp.GetVersion()), n.Stamp.GetChanged()))
	}
	h.Write(results)
	return h.Sum(nil)
}
