package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"farm/tasks"
)

const (
	// renewEvery is the interval between renewals. It is a small part of
	// tasks.RenewedTokenLifetime, so the token survives a time without a leader.
	renewEvery = 20 * time.Second
	// callTimeout limits one renewal or removal. It also limits the calls of one
	// allocator.measureDemand or allocator.judgeMachines.
	callTimeout = 10 * time.Second
)

// tokenClient is the part of tasks.Client that an existing token needs.
type tokenClient interface {
	RenewToken(ctx context.Context, id string) error
	RemoveToken(ctx context.Context, idOrName string) (id string, err error)
}

// token is the token of the workers of one Fleet. In an open farm it is the zero value.
type token struct {
	client   tokenClient
	id, text string

	mu      sync.Mutex
	renewed time.Time // by the wall clock, which also counts the time for which this machine sleeps
	revived time.Time // the newest renewal before which the token may have expired
}

// createToken returns a token for the workers.
func createToken(ctx context.Context, client *tasks.Client, name string, security tasks.Security) (*token, error) {
	if security.Mode == tasks.ModeOpen {
		return &token{}, nil
	}
	text, info, err := client.CreateToken(ctx, tasks.TokenOptions{Name: name, Role: tasks.RoleWorker, Lifetime: tasks.RenewedTokenLifetime})
	if errors.Is(err, tasks.ErrDenied) {
		return nil, fmt.Errorf("only an administrator can add workers to a farm: %w", err)
	} else if err != nil {
		return nil, err
	}
	t := &token{client: client, id: info.ID, text: text}
	if err := t.renew(ctx); err != nil {
		return nil, errors.Join(err, t.remove(ctx))
	}
	return t, nil
}

// renew renews the token, unless that has just been done.
func (t *token) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now().Round(0) // without the monotonic clock
	isOpenFarm := t.id == ""
	if isOpenFarm || now.Sub(t.renewed).Abs() < renewEvery/2 {
		return nil
	}
	if err := t.client.RenewToken(ctx, t.id); err != nil {
		return err
	}
	if mayHaveExpired := time.Since(t.renewed) > tasks.RenewedTokenLifetime-callTimeout; mayHaveExpired {
		t.revived = time.Now()
	}
	t.renewed = now
	return nil
}

// revivedSince renews the token, and reports whether the token may have been expired for a while
// after the given time. That happens during a long outage of the farm. It reports false if the
// renewal fails.
func (t *token) revivedSince(ctx context.Context, since time.Time) bool {
	if t.renew(ctx) != nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.revived.After(since)
}

// keepRenewed renews the token until ctx ends. It passes the first of each series of errors to
// warn.
func (t *token) keepRenewed(ctx context.Context, warn func(error)) {
	var previous error
	for sleep(ctx, renewEvery) {
		err := t.renew(ctx)
		if err != nil && previous == nil && ctx.Err() == nil {
			warn(err)
		}
		previous = err
	}
}

// remove revokes the token, also if ctx has ended.
func (t *token) remove(ctx context.Context) error {
	if t.id == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	if _, err := t.client.RemoveToken(ctx, t.id); err != nil && !errors.Is(err, tasks.ErrNotFound) {
		return fmt.Errorf("token %s stays valid for up to %v: %w", t.id, tasks.RenewedTokenLifetime, err)
	}
	return nil
}

// sleep waits for a time, and reports whether ctx is still alive.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
