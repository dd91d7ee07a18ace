package replica

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"farm/api"
	"farm/internal/chunk/transfer"
	"farm/internal/names"
	"farm/namespace"
	"farm/replica/apiconv"
	"farm/replica/leases"
	"farm/scheduler"
)

// Clients and handlers describe a transaction by the stamps of their reads and the variables to set.
// The leader turns the sets into writes of items. Those fit only the content for which it has
// planned them, so it adds the stamps of that content to the reads.

// MaxCommitSets is the number of variables that one transaction of a client or handler can set.
const MaxCommitSets = 4_096

// commitSets answers the call that ends a client's transaction.
func (n *service) commitSets(c *call, q *api.Commit) {
	if len(q.GetReserve()) > 0 {
		n.reserve(c, q)
		return
	}
	task, err := n.planCommit(c.By, q)
	if err != nil { // a refusal is final only if an earlier try of this call has not reached the log
		ctx, cancel := context.WithTimeout(n.ctx, HoldTime)
		defer cancel()
		if err = n.raft.ReadBarrier(ctx); err == nil {
			task, err = n.planCommit(c.By, q)
		}
	}
	repeated := false
	n.fsm.View(func(s *scheduler.State) {
		t := s.Task(q.GetId())
		repeated = t != nil && t.Kind == scheduler.Commit && t.By == c.By && !t.Reserves()
	})
	switch {
	case repeated:
		n.wait(c, &api.Wait{Id: q.Id})
	case errors.Is(err, errChanged):
		c.fail(api.Code_CONFLICT, "a namespace was changed meanwhile")
	case err != nil:
		n.retry(c, err)
	default:
		n.submitAndWait(c, task, func(t *scheduler.TaskRecord) {
			if t.Reserves() {
				c.fail(api.Code_CONFLICT, "the reservation ended before the commit arrived")
				return
			}
			c.task(apiconv.Task(t))
		})
	}
}

func (n *service) planCommit(by string, q *api.Commit) (*scheduler.Submit, error) {
	planned, err := n.planAccess(q.GetAccess(), by)
	if err != nil {
		return nil, err
	}
	a, err := apiconv.Access(planned)
	if err != nil {
		return nil, err
	}
	return a.CommitTask(q.GetId()), nil
}

// planAccess turns the sets of a transaction into writes. All tokens must apply to its namespaces.
// The error is errChanged if a read is outdated, and otherwise as for change.plan.
func (n *service) planAccess(a *api.Access, tokens ...string) (*api.Access, error) {
	if len(a.GetSets()) > MaxCommitSets || len(a.GetReads()) > scheduler.MaxImports {
		return nil, &transfer.RefusedError{Err: apiError(api.Code_LIMIT, "a transaction can read %d namespaces and set %d variables", scheduler.MaxImports, MaxCommitSets)}
	}
	sets := map[string][]*api.SetKey{}
	for _, q := range a.GetSets() {
		sets[q.Namespace] = append(sets[q.Namespace], q)
	}
	out := &api.Access{Reads: slices.Clone(a.GetReads())}
	names := slices.Sorted(maps.Keys(sets))
	err := n.ctx.Err()
	n.fsm.View(func(s *scheduler.State) {
		for _, name := range names {
			if !slices.ContainsFunc(a.GetReads(), func(r *api.Stamp) bool { return r.Namespace == name }) {
				out.Reads = append(out.Reads, apiconv.Stamp(s, name))
			}
		}
		err = checkStamps(s, out.Reads, tokens...)
	})
	size := 0
	for _, name := range names {
		w := &api.NamespaceDelta{Namespace: name}
		if out.Writes = append(out.Writes, w); err == nil {
			err = n.planWrite(w, sets[name], &size)
		}
	}
	return out, err
}

// checkStamps returns errChanged if a stamp is outdated, and a refusal if a token does not apply to it.
func checkStamps(s *scheduler.State, stamps []*api.Stamp, tokens ...string) error {
	if err := checkRights(s, stamps, tokens...); err != nil {
		return err
	}
	if s.Outdated(apiconv.Stamps(stamps)) != "" {
		return errChanged
	}
	return nil
}

// checkRights returns a refusal if a token does not apply to the namespace of a stamp.
func checkRights(s *scheduler.State, stamps []*api.Stamp, tokens ...string) error {
	for _, x := range stamps {
		if e := checkNamespace(s, x.Namespace, tokens...); e != nil {
			return &transfer.RefusedError{Err: e}
		}
	}
	return nil
}

func checkNamespace(s *scheduler.State, name string, tokens ...string) *api.Error {
	if err := names.Name.Check("namespace name", name); err != nil {
		return apiError(api.Code_INVALID, "%v", err)
	}
	for _, token := range tokens {
		if r := s.PermitsNamespace(token, name); r.Code != scheduler.OK {
			return apiError(api.Code_DENIED, "%s", r.Detail)
		}
	}
	return nil
}

// planWrite fills w with the items that the sets change, and adds their bytes to size.
func (n *service) planWrite(w *api.NamespaceDelta, sets []*api.SetKey, size *int) error {
	var list itemList
	n.fsm.View(func(s *scheduler.State) {
		s.StoredItems(w.Namespace, 0, func(it scheduler.Item, _ uint64) { list = append(list, it) })
	})
	assigned := map[string]bool{}
	for _, q := range sets {
		assigned["v/"+q.Key] = true
	}
	onlyHead := func(it scheduler.Item) bool { return namespace.IsVariable(it.Key) && !assigned[it.Key] }
	before, release, err := n.loadItems(slices.DeleteFunc(slices.Clone(list), onlyHead))
	if err != nil {
		return err
	}
	defer release()
	for _, it := range list {
		if onlyHead(it) {
			if before[it.Key], err = n.loadHead(it); err != nil {
				return err
			}
		}
	}
	after := before.Clone()
	for _, q := range sets {
		d, err := namespace.Given{Value: q.Json, Unit: q.Unit, Strict: q.Strict}.Set(after, q.Key)
		if err != nil { // not a conflict, because another try would fail too
			return &transfer.RefusedError{Err: apiError(api.Code_INVALID, "%s", namespaceError(w.Namespace, q.Key, err).Message)}
		}
		if *size += d.Size(); *size > scheduler.MaxChangeBytes {
			return &transfer.RefusedError{Err: apiError(api.Code_LIMIT, "the values of the transaction have more than %d bytes", scheduler.MaxChangeBytes)}
		}
		d.Apply(after)
	}
	d := deltaOf(namespace.Diff(before, after))
	for _, it := range d.Put {
		w.Put = append(w.Put, &api.Item{Key: it.Key, Value: it.Value})
	}
	w.Delete = d.Delete
	return nil
}

// prepareReport returns a report in the form for the log: it plans the sets of a handler, and turns
// a report that the farm cannot take into a failure.
func (x *session) prepareReport(c *api.Complete) (*api.Complete, error) {
	n := x.d.n
	if c.Condition != nil && (x.HasHandlers() || n.level() < scheduler.Conditions) {
		c.Condition = nil
	}
	if !apiconv.ReportCommunicates(c) {
		return c, nil
	}
	var refusal error
	var owner string
	n.fsm.View(func(s *scheduler.State) {
		switch t := s.Task(c.Task); {
		case s.Level < scheduler.Transactions:
			refusal = apiconv.ErrNoTransactions
		case len(c.Access.GetWrites()) > 0 && apiconv.OnlyAccessesVariable(t):
			refusal = errors.New("a method that converts JSON cannot change namespaces")
		case c.Access != nil && apiconv.ReadAt(t) != 0:
			if c.Access.Writes, c.Submits = nil, nil; c.Ending != api.Ending_SUCCESS {
				refusal = errors.New("a task that reads an earlier version cannot wait or run again")
			}
		case t != nil:
			owner = t.By
		}
	})
	if refusal != nil {
		c = leases.FailedReport(c, "invalid", refusal)
	}
	if c.Access == nil || !x.HasHandlers() {
		return c, nil
	}
	planned, err := n.planAccess(c.Access, owner, x.token)
	if refused, ok := errors.AsType[*transfer.RefusedError](err); ok {
		kind := cmp.Or(map[api.Code]string{api.Code_DENIED: "denied", api.Code_LIMIT: "limit"}[refused.Err.Code], "invalid")
		return leases.FailedReport(c, kind, errors.New(refused.Err.Message)), nil
	}
	if c.Access = planned; errors.Is(err, errChanged) {
		c.Ending = api.Ending_INCOMPLETE
		return c, nil
	}
	return c, err
}
