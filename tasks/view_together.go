package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// A running loop must get the sets of a view, which each change a variable in one namespace,
// between the same two rounds. The client first submits a rendezvous, which is a task that does
// nothing, and then all sets as tasks that depend on it. The loop runs on meanwhile. When the farm
// has all sets, the client commits the rendezvous, and they wait together for the end of the round.
// If the client dies before, the rendezvous expires, and no namespace changes.

// Together is like Each, but if a loop runs in the view, the first variable that each call of fn
// sets or removes reaches the loop between the same two rounds. If one call fails before that, none
// of these changes is made. The calls must not wait for each other.
//
// It serves farm's own tools. Other programs have Var.Push and Var.Scatter.
func (v *View) Together(ctx context.Context, fn func(ctx context.Context, n *Namespace) error) error {
	return v.together(ctx, func(_ int, n *Namespace) error { return fn(ctx, n) })
}

// hasRunningLoop reports whether the view has several namespaces, and a loop runs in one of them
// that lets other work wait for the end of a round.
func (v *View) hasRunningLoop(ctx context.Context) (bool, error) {
	if len(v.names) < 2 {
		return false, nil
	}
	m, err := v.Messages(ctx)
	// The token may not see messages, or a name is invalid; each namespace then gets its own error.
	if errors.Is(err, ErrDenied) || errors.Is(err, ErrInvalid) {
		return false, nil
	}
	return len(m.steerable) > 0, err
}

// addSteering records which loops of one answer can show readers a part of a round (HalfRounds),
// and which let other work wait for the end of a round (steerable).
func (m *Messages) addSteering(list *api.MessageList) {
	m.steerable = append(m.steerable, list.GetSteerable()...)
	for _, id := range list.GetLoops() {
		if !slices.Contains(list.WholeRounds, id) && !slices.Contains(m.HalfRounds, id) {
			m.HalfRounds = append(m.HalfRounds, id)
		}
	}
}

// together is View.each for a function that changes its namespace.
func (v *View) together(ctx context.Context, fn func(i int, n *Namespace) error) error {
	hasLoop, err := v.hasRunningLoop(ctx)
	if err != nil {
		return v.failEach(err)
	}
	if !hasLoop {
		return v.each(fn)
	}
	r, err := v.c.beginRendezvous(ctx, v.names)
	if err != nil {
		return v.failEach(err)
	}
	errs := make([]error, len(v.names))
	var all sync.WaitGroup
	for i, name := range v.names {
		r.turns <- struct{}{}
		all.Go(func() {
			guest := &rendezvousGuest{rendezvous: r}
			errs[i] = fn(i, &Namespace{c: v.c, name: name, stale: v.stale, id: v.id, guest: guest})
			guest.arrive(name, errs[i])
			<-r.turns
		})
	}
	r.end(ctx)
	all.Wait()
	// The farm has committed the change, although the wait for it was interrupted.
	if r.err == nil && ctx.Err() != nil && errors.Join(errs...) != nil {
		warnUser(ctx, "the loop still gets the change after its present round")
	}
	return v.each(func(i int, _ *Namespace) error { return errs[i] })
}

// rendezvous is the task on which the sets of a view depend.
type rendezvous struct {
	held    *reservation   // keeps the task alive
	turns   chan struct{}  // limits the calls that work at once; one that waits for the others has no turn
	missing sync.WaitGroup // namespaces whose set may still come

	failOnce        sync.Once
	failedNamespace string // the first namespace that has failed before its set was accepted

	ended chan struct{}
	err   error // read it after ended is closed
}

// rendezvousLimit is the longest time for the submission of all sets.
const rendezvousLimit = 24 * time.Hour

func (c *Client) beginRendezvous(ctx context.Context, names []string) (*rendezvous, error) {
	// A rendezvous names only the first namespace.
	held, err := c.hold(ctx, &api.Commit{Id: NewID(), Reserve: names[:1], Rendezvous: true}, rendezvousLimit)
	if held == nil { // without an error, the farm has refused or ended the reservation
		return nil, cmp.Or(err, fmt.Errorf("%w: the change has expired before it began: try again", ErrConflict))
	}
	r := &rendezvous{held: held, turns: make(chan struct{}, viewParallel), ended: make(chan struct{})}
	r.missing.Add(len(names))
	return r, nil
}

// end waits for all sets, and then lets them take effect or fail.
func (r *rendezvous) end(ctx context.Context) {
	defer close(r.ended)
	defer r.held.release()
	r.missing.Wait()
	if r.failedNamespace != "" {
		r.err = fmt.Errorf("%w: a loop must get the change in all namespaces or in none, and it has failed in %s", ErrConflict, r.failedNamespace)
		return
	}
	r.err = r.held.c.commit(ctx, r.held.request.Id, &api.Access{})
	r.held.committed.Store(r.err == nil)
}

// rendezvousGuest is one namespace that takes part in a rendezvous.
type rendezvousGuest struct {
	rendezvous *rendezvous
	hasArrived bool
}

// arrive records that a namespace sends no further set before the rendezvous ends.
func (g *rendezvousGuest) arrive(name string, err error) {
	if g.hasArrived {
		return
	}
	g.hasArrived = true
	if err != nil {
		g.rendezvous.failOnce.Do(func() { g.rendezvous.failedNamespace = name })
	}
	g.rendezvous.missing.Done()
}

// sendChange sends a request that changes the namespace. If it is the first set of a rendezvous,
// sendChange waits for the other namespaces.
func (n *Namespace) sendChange(ctx context.Context, msg *api.Call) (*api.Reply, error) {
	guest := n.guest
	if guest == nil || guest.hasArrived || (msg.GetSet() == nil && msg.GetDelete() == nil) {
		return n.doChange(ctx, msg)
	}
	dependent := proto.CloneOf(msg)
	if q := dependent.GetSet(); q != nil {
		q.Rendezvous = guest.rendezvous.held.request.Id
	} else {
		dependent.GetDelete().Rendezvous = guest.rendezvous.held.request.Id
	}
	r, err := n.doChange(ctx, dependent)
	// The variable's type has changed, and the caller converts the value again.
	if _, triesAgain := errors.AsType[otherFormError](err); triesAgain {
		return nil, err
	}
	guest.arrive(n.name, err)
	if err != nil || State(r.GetTask().GetState()).Final() { // an earlier call with its ID can have made the change
		return r, err
	}
	// Free the turn during the wait, or the later namespaces could never send their sets.
	<-guest.rendezvous.turns
	<-guest.rendezvous.ended
	guest.rendezvous.turns <- struct{}{}
	if guest.rendezvous.err != nil {
		return nil, guest.rendezvous.err
	}
	t, err := n.c.farm.WaitTask(ctx, r.GetTask().GetId())
	if err != nil {
		return nil, err
	}
	// The round can have outdated the set, so send it again as an ordinary one.
	if State(t.GetState()) == Failed {
		return n.doChange(ctx, msg)
	}
	return &api.Reply{Result: &api.Reply_Task{Task: t}}, nil
}

// Frozen returns the namespaces of the view for Items and ItemsWith. If a loop runs there, these
// methods show all of them after the same round, or fail with ErrConflict.
//
// It serves farm's own tools. Other programs have Var.Pull and Var.Gather.
func (v *View) Frozen(ctx context.Context) ([]*Namespace, error) {
	hasLoop, err := v.hasRunningLoop(ctx)
	if err != nil {
		return nil, err
	}
	var index uint64
	if hasLoop {
		r, err := v.c.do(ctx, &api.Call{Op: &api.Call_ReadVariables{ReadVariables: &api.ReadVariables{Pin: true}}})
		if err != nil {
			return nil, err
		}
		index = r.GetVariables().GetIndex()
	}
	list := make([]*Namespace, len(v.names))
	for i, name := range v.names {
		list[i] = &Namespace{c: v.c, name: name, frozenAt: index}
	}
	return list, nil
}
