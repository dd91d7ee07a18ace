package tasks

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"farm/internal/api"
)

const (
	// maxConflicts is the number of tries of Update before it reserves its namespaces.
	maxConflicts = 3
	// maxReserved is the number of namespaces that one transaction can use.
	maxReserved = 1024
	// renewEvery is the time between two renewals of a reservation. The farm ends one after five
	// times that.
	renewEvery = 2 * time.Second
	// minHold is the time for which Update holds namespaces, in addition to twice the time that its
	// function has needed. The limit frees a function that waits for a task in its own namespaces.
	minHold = 10 * time.Second
)

// reservation holds namespaces for one try of Update, so that no other task can change them. In the
// farm it is a task, which the client keeps alive by repeating its request. A nil reservation holds
// nothing.
type reservation struct {
	c         *Client
	request   *api.Commit
	holding   context.Context // ends when the client gives the namespaces up
	stop      context.CancelFunc
	ended     chan struct{} // closed after that
	committed atomic.Bool   // the commit has ended the reservation
}

// reserve waits until the client holds the namespaces, and keeps them for at most limit. It returns
// nil if the reservation has ended while it waited.
func (c *Client) reserve(ctx context.Context, namespaces []string, limit time.Duration) (*reservation, error) {
	return c.hold(ctx, &api.Commit{Id: NewID(), Reserve: namespaces}, limit)
}

// hold is reserve for a given request.
func (c *Client) hold(ctx context.Context, request *api.Commit, limit time.Duration) (*reservation, error) {
	r := &reservation{c: c, request: request, ended: make(chan struct{})}
	state, err := r.renew(ctx)
	for err == nil && state == Queued { // the request waits behind other tasks of the namespaces
		state, err = r.renew(ctx)
	}
	if err != nil || state != Running {
		r.cancel(ctx)
		if err != nil && !errors.Is(err, ErrConflict) {
			return nil, fmt.Errorf("reserve the namespaces: %w", err)
		}
		return nil, nil //nolint:nilnil // a nil reservation is valid
	}
	r.holding, r.stop = context.WithTimeout(ctx, limit)
	go r.keepAlive()
	return r, nil
}

// renew sends the request, and returns the state of its task. Running means that the client holds
// the namespaces.
func (r *reservation) renew(ctx context.Context) (State, error) {
	reply, err := r.c.doLong(ctx, &api.Call{Op: &api.Call_Commit{Commit: r.request}})
	return State(reply.GetTask().GetState()), err
}

// keepAlive renews the reservation until the client gives it up.
func (r *reservation) keepAlive() {
	defer close(r.ended)
	tick := time.NewTicker(renewEvery)
	defer tick.Stop()
	for r.holding.Err() == nil {
		select {
		case <-tick.C:
			_, _ = r.renew(r.holding) // without the reservation, the commit is a conflict
		case <-r.holding.Done():
		}
	}
	if !r.committed.Load() {
		r.cancel(r.holding)
	}
}

// cancel frees the namespaces, even if ctx has ended. If it fails, the reservation expires.
func (r *reservation) cancel(ctx context.Context) {
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), renewEvery)
	defer stop()
	_, _ = r.c.do(ctx, &api.Call{Op: &api.Call_Cancel{Cancel: &api.Cancel{Id: r.request.Id}}})
}

// commitID returns the ID for the commit: that of the reservation while it holds, and otherwise a
// new one.
func (r *reservation) commitID() string {
	if r == nil || r.holding.Err() != nil {
		return NewID()
	}
	return r.request.Id
}

// release gives the namespaces up.
func (r *reservation) release() {
	if r != nil {
		r.stop()
		<-r.ended
	}
}
