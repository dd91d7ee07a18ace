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

// maxChangeTries is the number of tries to change a namespace if another change comes first each
// time.
const maxChangeTries = 100

// change is a request to set a variable, or to remove a variable or declaration. The node carries
// it out without a worker, in a loop of four steps:
//
//   - plan computes the change from the stored items, and returns a task that applies it.
//   - submit submits the task.
//   - The task waits for its turn. No goroutine waits with it.
//   - finish answers the call. If another change came first, it starts again.
type change struct {
	n      *Service
	c      *route.Call
	q      *api.SetKey // a removal uses only ID, namespace and key
	remove bool
	try    int           // number of tries that came too late
	again  func()        // starts the next try
	naming record.Naming // the name under which the set gets its receipt
	notice string        // about the fields that the last try has ignored
}

func (n *Service) changeItem(c *route.Call, q *api.SetKey, remove bool) {
	x := &change{n: n, c: c, q: q, remove: remove}
	x.again = x.start
	x.start()
}

// start plans and submits the change, or lets a queue do that. The caller may have other calls to
// handle, so start uses another goroutine if large values can cause a wait.
func (x *change) start() {
	n := x.n
	if !n.store.Leads() {
		n.router.Forward(x.c)
		return
	}
	largeRequest := x.q.Parts != nil || x.q.Prepared != nil || len(x.q.Json) >= chunk.LargeBytes
	var exists, manyItems, largeNamespace bool
	var ranAt int64
	var other string
	n.store.FSM.View(func(s *scheduler.State) {
		ranAt, other = x.findReceipt(s.Ledgers()), x.otherContent(s)
		_, _, exists = s.Stored(x.q.Namespace, "v/"+x.q.Key) // "v/" begins the key of a variable
		ns := s.Namespace(x.q.Namespace)
		manyItems = ns != nil && ns.Items > maxItemsForLoneSet
		largeNamespace = ns != nil && (ns.ChunkedBytes > 0 || ns.Bytes > chunk.CrowdedBytes/2)
	})
	switch {
	case ranAt != 0: // the set has a receipt, so it has taken effect before
		x.skip(ranAt)
	case other != "":
		x.refuseOtherContent(other)
	// The change opens a queue if it creates a variable or the namespace has many items. A set with
	// a rendezvous waits for the other sets of its group, and never joins a queue.
	case !x.remove && !largeRequest && x.q.Rendezvous == "" && n.setQueues.join(x, !exists || manyItems):
		x.c.ReleaseCredit() // take the call out of the budget of requests: the queue can wait for a long task
	case largeRequest || largeNamespace:
		n.life.Go(func() { x.submit(x.plan()) })
	default:
		x.submit(x.plan())
	}
}

// otherContent describes a task that has made another change for the caller's request, or returns
// "". The ID of a set begins with SetKey.Request, and its rest stands for the content.
func (x *change) otherContent(s *scheduler.State) string {
	if x.q.Request == "" {
		return ""
	}
	t := s.TaskWithPrefix(x.q.Namespace, x.q.Request)
	// Governs means that only the receipts tell whether the set of t still counts.
	if t == nil || strings.HasPrefix(t.ID, x.q.Id) || s.Ledgers().Governs(t) {
		return ""
	}
	return warning.ExistingID("task", t.ID, t.State.String())
}

func (x *change) refuseOtherContent(existing string) {
	x.n.refuseOtherWork(x.c, existing+warning.OtherChange+": use a new key only for a new change, because the same change would then be made twice")
}

// findReceipt returns the log time at which this request has already taken effect, or 0. A
// namespace keeps such receipts in its ledger, so that a script that runs again skips its earlier
// sets. findReceipt also fills x.naming, under which the task gets its receipt. Even a set without
// an ID needs a naming, because it may change nothing.
func (x *change) findReceipt(ledgers scheduler.Ledgers) int64 {
	areKept, _ := ledgers.AreKept()
	if !areKept || x.remove || (x.q.Request == "" && !ledgers.Has(x.q.Namespace)) {
		return 0
	}
	x.naming = record.Naming{Variable: x.q.Key, SetID: x.q.Name}
	return ledgers.SetAt(x.repetition())
}

// repetition returns the submission that asks for the receipt of the set.
func (x *change) repetition() *record.Submit {
	return &record.Submit{ID: x.q.Id, Namespace: x.q.Namespace, Kind: record.Patch, Naming: x.naming}
}

// skip answers a set that has a receipt, without changing the variable. It still proposes the
// repetition, because the state tracks how far a script that runs again has come.
func (x *change) skip(ranAt int64) {
	n := x.n
	n.store.Propose(x.c.Request(x.repetition()), func(r record.Result, err error) {
		switch {
		case err != nil:
			n.router.Retry(x.c, err)
		case r.Code == record.Duplicate:
			n.answerTask(x.c, &api.Task{Id: x.q.Id, Namespace: x.q.Namespace, State: record.Succeeded.String(), RanAt: ranAt})
		case r.Code == record.Stale: // the receipt has changed meanwhile: start again
			n.router.Forward(x.c)
		case r.Code == record.Conflict:
			x.refuseOtherContent(warning.ExistingID("task", x.q.Id, record.Succeeded.String()))
		default:
			n.refuse(x.c, r)
		}
	})
}

// plan returns the task that makes the change. A *transfer.RefusedError or *headroom.Error is
// final. After other errors, another try can succeed.
func (x *change) plan() (*record.Submit, error) {
	if x.remove {
		return x.planRemoval()
	}
	return x.planSet()
}

// submit submits the planned task. err is the error of plan.
func (x *change) submit(task *record.Submit, err error) {
	n := x.n
	// Each try has its own task ID, which follows from the ID of the request. So a repeated call
	// finds the tasks of the first one.
	id := x.q.Id
	if x.try > 0 {
		id = fmt.Sprintf("%s.%d", id, x.try)
	}
	if err == nil {
		task.ID, task.Namespace, task.Naming = id, x.q.Namespace, x.naming
		if x.q.Rendezvous != "" {
			x.submitEarly(task)
		} else {
			n.submitAndWait(x.c, task, x.finish)
		}
		return
	}
	if t := n.finishedTask(id); t != nil && !x.isTakenBack(t) { // the call is a repeated one
		x.finish(t)
		return
	}
	if headroom.IsRefusal(err) && x.awaitEarlierCall(id) {
		return
	}
	// The client must encode the value for this type, and call again.
	if a, ok := errors.AsType[otherFormError](err); ok {
		n.answer(x.c, &api.Reply{Seq: x.c.Seq, Result: &api.Reply_Variable{Variable: &api.Variable{Unit: a.form}}})
		return
	}
	n.router.Retry(x.c, err)
}

// isTakenBack reports whether a removal or restore has taken away the effect of a set's task.
func (x *change) isTakenBack(t *record.Task) (isGone bool) {
	x.n.store.FSM.View(func(s *scheduler.State) { isGone = t.State == record.Succeeded && s.Ledgers().Governs(t) })
	return isGone
}

// submitEarly submits a task that waits for the rendezvous of its client, and answers the call at
// once. A rendezvous lets the sets of a group take effect together or not at all.
func (x *change) submitEarly(task *record.Submit) {
	n := x.n
	task.FollowRendezvous(x.q.Rendezvous)
	n.store.Propose(x.c.Request(task), func(r record.Result, err error) {
		switch {
		case err != nil:
			n.router.Retry(x.c, err)
		case r.Code == record.Missing, r.Code == record.Stale: // its chunks have expired, or it has got a receipt: start again
			n.router.Forward(x.c)
		case r.Code != record.OK && r.Code != record.Duplicate:
			n.refusedSubmit(x.c, r)
		case !x.answerIfEarly(task.ID):
			n.submitAndWait(x.c, task, x.finish)
		}
	})
}

// answerIfEarly answers the call if a task waits for its rendezvous, and reports whether it has.
// Otherwise the task stems from an earlier command with the same ID, and the call must wait for its
// end.
func (x *change) answerIfEarly(id string) bool {
	var v *api.Task
	x.n.store.FSM.View(func(s *scheduler.State) {
		if t := s.Task(id); t != nil && !t.State.Final() && t.Rendezvous() == x.q.Rendezvous {
			v = apiconv.Task(t)
		}
	})
	if v == nil {
		return false
	}
	v.Notice = x.notice
	x.n.answerTask(x.c, v)
	return true
}

// awaitEarlierCall reports whether an earlier call of the request has submitted the task, and then
// lets the change wait for it. That task takes effect even if the node lacks the memory to plan it
// again.
func (x *change) awaitEarlierCall(id string) (exists bool) {
	n := x.n
	n.store.FSM.View(func(s *scheduler.State) {
		t := s.Task(id)
		exists = t != nil && t.Namespace == x.q.Namespace && t.By == x.c.By
	})
	if exists {
		x.c.ReleaseCredit()
		n.thenIfFinished(id, n.waiters.add(id, x.c.Stream, func(e ending) { x.finish(e.task) }), x.finish)
	}
	return exists
}

// finish answers the call with the finished task, or starts the next try if another change came
// first. The apply path may call it, so the next try needs its own goroutine.
func (x *change) finish(t *record.Task) {
	isOfOtherRendezvous := t.Rendezvous() != "" && t.Rendezvous() != x.q.Rendezvous
	wasAbandoned := isOfOtherRendezvous && t.State == record.Failed && t.Started == 0
	switch {
	// An outdated task was planned for an older version of the namespace.
	case !t.Outdated() && !wasAbandoned:
		v := apiconv.Task(t)
		v.Id, v.Notice = x.q.Id, x.notice
		x.n.answerTask(x.c, v)
	case x.try+1 == maxChangeTries:
		x.c.Fail(api.Code_CONFLICT, "namespace %s changed %d times before the change could be applied: try again", t.Namespace, maxChangeTries)
	default:
		x.try++
		x.n.life.Go(x.again)
	}
}

// refuse returns the final error for a change that package namespace does not allow.
func (x *change) refuse(err error) error {
	if headroom.IsRefusal(err) {
		return err // submit must still recognise the refusal for lack of memory
	}
	return &transfer.RefusedError{Err: values.NamespaceError(x.q.Namespace, x.q.Key, err)}
}

// patchTask returns a task that applies a change to a namespace. It commits the large values of the
// change as chunks, and replaces them by manifests. It has the errors of change.plan.
func (n *Service) patchTask(ns string, d *record.Delta) (*record.Submit, error) {
	for _, it := range d.Put {
		if size := len(it.Value); size > record.MaxValueBytes {
			return nil, errs.Final(api.Code_LIMIT, "item %s has %d bytes, the limit is %d", it.Key, size, record.MaxValueBytes)
		}
	}
	if err := n.values.MoveToChunks(n.life.Ctx, ns, d); err != nil {
		return nil, err
	}
	if !d.HasChunks() {
		return &record.Submit{Kind: record.Patch, Body: d.Encode()}, nil
	}
	failpoint.Here("patch.before-propose")
	return &record.Submit{Kind: record.PatchChunks, Body: d.Encode()}, nil
}

// planRemoval plans the removal of a variable or declaration, unless something else uses it.
func (x *change) planRemoval() (*record.Submit, error) {
	n := x.n
	var list values.ItemList
	var version uint64
	n.store.FSM.View(func(s *scheduler.State) {
		s.StoredItems(x.q.Namespace, 0, func(it record.Item, _ uint64) { list = append(list, it) })
		version = versionOf(s, x.q.Namespace)
	})
	items := namespace.Items{}
	for _, it := range list {
		var err error
		if items[it.Key], err = n.values.LoadHead(it); err != nil {
			return nil, err
		}
	}
	d, err := namespace.DeleteFrom(items, x.q.Key, n.values.LoaderOf(list))
	isLoadError := errors.Is(err, values.ErrChanged) || errors.Is(err, errs.ErrUnreachable) || transfer.IsLost(err)
	switch {
	case err != nil && (isLoadError || n.life.Ctx.Err() != nil):
		return nil, err
	case err != nil:
		return nil, x.refuse(err)
	}
	delta := values.DeltaOf(d)
	delta.At = version + 1 // the change fits only this version; At counts from 1, because 0 means any
	return n.patchTask(x.q.Namespace, &delta)
}
