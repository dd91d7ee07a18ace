package service

import (
	"errors"
	"fmt"
	"strings"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/work/warning"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// maxChangeTries limits how often a change is planned while other changes keep coming first.
const maxChangeTries = 100

// change is a request to set a variable, or to remove a variable or declaration. The node carries
// it out without a worker, in a loop of four steps:
//
//   - plan computes the change from the stored items, and returns a task that applies it.
//   - submit submits the task.
//   - The task waits for its turn. No goroutine waits with it.
//   - finish answers the call. If another change came first, it starts again.
//
// Two features add steps. A set with a chosen ID leaves a receipt in its namespace, so that a
// script that runs again skips the set (findReceipt). The sets of a group can wait for a
// rendezvous, so that they take effect together or not at all (submitForRendezvous).
type change struct {
	service   *Service
	call      *route.Call
	req       *api.SetKey // a removal uses only ID, namespace and key
	isRemoval bool
	try       int           // number of earlier tries, which another change has overtaken
	restart   func()        // starts the next try
	naming    record.Naming // the name under which the set gets its receipt
}

func (s *Service) setVariable(call *route.Call, req *api.SetKey) {
	c := &change{service: s, call: call, req: req}
	c.restart = c.start
	c.start()
}

// removeItem removes a variable or declaration.
func (s *Service) removeItem(call *route.Call, req *api.DeleteKey) {
	target := &api.SetKey{Id: req.GetId(), Namespace: req.GetNamespace(), Key: req.GetKey(), Rendezvous: req.GetRendezvous()}
	c := &change{service: s, call: call, req: target, isRemoval: true}
	c.restart = c.start
	c.start()
}

// start plans and submits the change, or lets a queue do that. The caller may have other calls to
// handle, so start uses another goroutine if large values can cause a wait.
func (c *change) start() {
	s := c.service
	if !s.store.Leads() {
		s.router.Forward(c.call)
		return
	}
	largeRequest := c.req.Parts != nil || c.req.Prepared != nil || len(c.req.Json) >= chunk.LargeBytes
	var exists, manyItems, largeNamespace bool
	var ranAt int64
	var conflict string
	s.store.FSM.View(func(state *scheduler.State) {
		ranAt = c.findReceipt(state.Ledgers())
		conflict = c.conflictingTask(state)
		_, _, exists = state.Stored(c.req.Namespace, variableKey(c.req.Key))
		ns := state.Namespace(c.req.Namespace)
		manyItems = ns != nil && ns.Items > maxItemsForLoneSet
		largeNamespace = ns != nil && (ns.ChunkedBytes > 0 || ns.Bytes > chunk.CrowdedBytes/2)
	})
	// A set with a rendezvous waits for the other sets of its group, and never joins a queue.
	mayJoinQueue := !c.isRemoval && !largeRequest && c.req.Rendezvous == ""
	needsQueue := !exists || manyItems // setqueue.go explains both reasons
	switch {
	case ranAt != 0: // the set has a receipt, so it has taken effect before
		c.answerFromReceipt(ranAt)
	case conflict != "":
		c.refuseConflictingTask(conflict)
	case mayJoinQueue && s.setQueues.join(c, needsQueue):
		c.call.ReleaseCredit() // take the call out of the budget of requests: the queue can wait for a long task
	case largeRequest || largeNamespace:
		s.life.Go(func() { c.submit(c.plan()) })
	default:
		c.submit(c.plan())
	}
}

// conflictingTask describes a task that has made a different change under the same idempotency key,
// or returns "". SetKey.Request is that key. The ID of a set begins with it, and the rest of the ID
// stands for the content of the set.
func (c *change) conflictingTask(state *scheduler.State) string {
	if c.req.Request == "" {
		return ""
	}
	task := state.TaskWithPrefix(c.req.Namespace, c.req.Request)
	// If the ledgers govern the task, only their receipts tell whether its set still counts.
	if task == nil || strings.HasPrefix(task.ID, c.req.Id) || state.Ledgers().IsDecidedByReceipts(task) {
		return ""
	}
	return warning.ExistingID("task", task.ID, task.State.String())
}

func (c *change) refuseConflictingTask(existing string) {
	c.service.refuseOtherWork(c.call, existing+warning.OtherChange+": use a new key only for a new change, because the same change would then be made twice")
}

// findReceipt returns the log time at which this request has already taken effect, or 0. A
// namespace keeps such receipts in its ledger. findReceipt also fills c.naming, under which the
// task gets its receipt. Even a set without a chosen ID needs a naming: its delta can be empty, and
// then does not show the variable.
func (c *change) findReceipt(ledgers scheduler.Ledgers) int64 {
	if c.isRemoval {
		return 0
	}
	if c.req.Request == "" && !ledgers.Has(c.req.Namespace) { // the set neither leaves nor meets a receipt
		return 0
	}
	c.naming = record.Naming{Variable: c.req.Key, SetID: c.req.Name}
	return ledgers.SetAt(c.repetition())
}

// repetition returns the submission of the set without its change, which asks for the receipt.
func (c *change) repetition() *record.Submit {
	return &record.Submit{ID: c.req.Id, Namespace: c.req.Namespace, Kind: record.Patch, Naming: c.naming}
}

// answerFromReceipt answers a set that has a receipt, without changing the variable. It still
// proposes the repetition, because the state tracks how far a script that runs again has come.
func (c *change) answerFromReceipt(ranAt int64) {
	s := c.service
	s.store.Propose(c.call.Request(c.repetition()), func(result record.Result, err error) {
		switch {
		case err != nil:
			s.router.Retry(c.call, err)
		case result.Code == record.Duplicate: // the scheduler has found the receipt too
			s.answerTask(c.call, &api.Task{Id: c.req.Id, Namespace: c.req.Namespace, State: record.Succeeded.String(), RanAt: ranAt})
		case result.Code == record.Stale: // the receipt has changed meanwhile: start again
			s.router.Forward(c.call)
		case result.Code == record.Conflict:
			c.refuseConflictingTask(warning.ExistingID("task", c.req.Id, record.Succeeded.String()))
		default:
			s.refuse(c.call, result)
		}
	})
}

// plan returns the task that makes the change. A *transfer.RefusedError or *headroom.Error is
// final. After other errors, another try can succeed.
func (c *change) plan() (*record.Submit, error) {
	if c.isRemoval {
		return c.planRemoval()
	}
	return c.planSet()
}

// submit submits the planned task. Its arguments are the results of plan.
func (c *change) submit(cmd *record.Submit, planErr error) {
	// Each try has its own task ID, which follows from the ID of the request. So a repeated call
	// finds the tasks of the first one.
	id := c.req.Id
	if c.try > 0 {
		id = fmt.Sprintf("%s.%d", id, c.try)
	}
	if planErr != nil {
		c.handlePlanError(id, planErr)
		return
	}
	cmd.ID, cmd.Namespace, cmd.Naming = id, c.req.Namespace, c.naming
	if c.req.Rendezvous != "" {
		c.submitForRendezvous(cmd)
		return
	}
	c.service.submitAndWait(c.call, cmd, c.finish)
}

// handlePlanError continues a call whose plan has failed. The error does not matter if the client
// has repeated the call, and its earlier call has submitted the task with the given ID.
func (c *change) handlePlanError(id string, err error) {
	s := c.service
	if task := s.finishedTask(id); task != nil && !c.wasUndone(task) {
		c.finish(task)
		return
	}
	if headroom.IsRefusal(err) && c.awaitEarlierCall(id) {
		return
	}
	// The client must encode the value for the variable's type, and call again: see preparedset.go.
	if formErr, ok := errors.AsType[otherFormError](err); ok {
		s.answer(c.call, &api.Reply{Seq: c.call.Seq, Result: &api.Reply_Variable{Variable: &api.Variable{Unit: formErr.form}}})
		return
	}
	s.router.Retry(c.call, err)
}

// wasUndone reports whether a removal or restore has taken away the effect of a set's task. A
// successful task is decided by receipts only if it has lost its own receipt.
func (c *change) wasUndone(task *record.Task) (isGone bool) {
	c.service.store.FSM.View(func(state *scheduler.State) {
		isGone = task.State == record.Succeeded && state.Ledgers().IsDecidedByReceipts(task)
	})
	return isGone
}

// submitForRendezvous submits a task that waits for the rendezvous of its client. It answers as
// soon as the task exists, because the client commits the rendezvous only after these answers.
func (c *change) submitForRendezvous(cmd *record.Submit) {
	s := c.service
	cmd.FollowRendezvous(c.req.Rendezvous)
	s.store.Propose(c.call.Request(cmd), func(result record.Result, err error) {
		switch {
		case err != nil:
			s.router.Retry(c.call, err)
		case result.Code == record.Missing, result.Code == record.Stale: // its chunks have expired, or it has got a receipt: start again
			s.router.Forward(c.call)
		case result.Code != record.OK && result.Code != record.Duplicate:
			s.waitForRoomOrRefuse(c.call, result)
		default:
			if !c.answerIfAtRendezvous(cmd.ID) {
				s.submitAndWait(c.call, cmd, c.finish)
			}
		}
	})
}

// answerIfAtRendezvous answers the call if the task waits for the call's rendezvous, and reports
// whether it has answered. Otherwise the task stems from an earlier command with the same ID, and
// the call must wait for its end.
func (c *change) answerIfAtRendezvous(id string) bool {
	var view *api.Task
	c.service.store.FSM.View(func(state *scheduler.State) {
		if task := state.Task(id); task != nil && !task.State.Final() && task.Rendezvous() == c.req.Rendezvous {
			view = apiconv.Task(task)
		}
	})
	if view == nil {
		return false
	}
	c.service.answerTask(c.call, view)
	return true
}

// awaitEarlierCall reports whether an earlier call of the request has submitted the task, and then
// lets the change wait for it. That task takes effect even if the node lacks the memory to plan it
// again.
func (c *change) awaitEarlierCall(id string) (exists bool) {
	s := c.service
	s.store.FSM.View(func(state *scheduler.State) {
		task := state.Task(id)
		exists = task != nil && task.Namespace == c.req.Namespace && task.By == c.call.By
	})
	if exists {
		c.call.ReleaseCredit()
		w := s.waiters.add(id, c.call.Stream, func(e ending) { c.finish(e.task) })
		s.thenIfFinished(id, w, c.finish)
	}
	return exists
}

// finish answers the call with the finished task, or starts the next try if another change came
// first. It can run while the node applies a log entry, so the next try needs its own goroutine.
func (c *change) finish(task *record.Task) {
	// An earlier client can have left a task with this ID, which failed with its rendezvous.
	isOfOtherRendezvous := task.Rendezvous() != "" && task.Rendezvous() != c.req.Rendezvous
	wasAbandoned := isOfOtherRendezvous && task.State == record.Failed && task.Started == 0
	switch {
	// An outdated task was planned for an older version of the namespace.
	case !task.Outdated() && !wasAbandoned:
		view := apiconv.Task(task)
		view.Id = c.req.Id
		c.service.answerTask(c.call, view)
	case c.try+1 == maxChangeTries:
		c.call.Fail(api.Code_CONFLICT, "namespace %s changed %d times before the change could be applied: try again", task.Namespace, maxChangeTries)
	default:
		c.try++
		c.service.life.Go(c.restart)
	}
}

// refusal returns the final error for a change that package namespace does not allow.
func (c *change) refusal(err error) error {
	if headroom.IsRefusal(err) {
		return err // handlePlanError must still recognise the refusal for lack of memory
	}
	return &transfer.RefusedError{Err: values.NamespaceError(c.req.Namespace, c.req.Key, err)}
}

// patchTask returns a task that applies a change to a namespace. It commits the large values of the
// change as chunks, and replaces them by manifests. It has the errors of change.plan.
func (s *Service) patchTask(ns string, delta *record.Delta) (*record.Submit, error) {
	for _, item := range delta.Put {
		if size := len(item.Value); size > record.MaxValueBytes {
			return nil, errs.Final(api.Code_LIMIT, "item %s has %d bytes, the limit is %d", item.Key, size, record.MaxValueBytes)
		}
	}
	if err := s.values.MoveToChunks(s.life.Ctx, ns, delta); err != nil {
		return nil, err
	}
	if !delta.HasChunks() {
		return &record.Submit{Kind: record.Patch, Body: delta.Encode()}, nil
	}
	failpoint.Here("patch.before-propose")
	return &record.Submit{Kind: record.PatchChunks, Body: delta.Encode()}, nil
}

// planRemoval plans the removal of a variable or declaration, unless something else uses it.
func (c *change) planRemoval() (*record.Submit, error) {
	s := c.service
	var stored values.ItemList
	var version uint64
	s.store.FSM.View(func(state *scheduler.State) {
		state.StoredItems(c.req.Namespace, allItems, func(item record.Item, _ uint64) { stored = append(stored, item) })
		version = versionOf(state, c.req.Namespace)
	})
	items := namespace.Items{}
	for _, item := range stored {
		var err error
		if items[item.Key], err = s.values.LoadHead(item); err != nil {
			return nil, err
		}
	}
	removal, err := namespace.DeleteFrom(items, c.req.Key, s.values.LoaderOf(stored))
	isLoadError := errors.Is(err, values.ErrChanged) || errors.Is(err, errs.ErrUnreachable) || transfer.IsLost(err)
	switch {
	case err != nil && (isLoadError || s.life.Ctx.Err() != nil): // another try can succeed
		return nil, err
	case err != nil:
		return nil, c.refusal(err)
	}
	delta := values.DeltaOf(removal)
	delta.At = onlyAtVersion(version)
	return s.patchTask(c.req.Namespace, &delta)
}
