package memory

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/semaphore"
)

// This file shares an amount of something, such as memory, among the callers of a node. One caller
// gets at most half, so neither its slow nor its large requests hold up the others.

// The reasons why a wait has ended without the requested amount.
var (
	ErrShareUsed = errors.New("other requests of this token use its share")
	ErrUsed      = errors.New("other requests use the budget")
)

// Budget is an amount of something. Requests get it in the order of their arrival. K identifies a
// caller.
type Budget[K comparable] struct {
	total *semaphore.Weighted
	half  int64

	mu     sync.Mutex
	shares map[K]*Share
}

// NewBudget returns a budget of a size.
func NewBudget[K comparable](size int64) *Budget[K] {
	return &Budget[K]{total: semaphore.NewWeighted(size), half: size / 2, shares: map[K]*Share{}}
}

// Share is the part of a budget that one caller can use: half of it. A request for more counts as
// the whole share, so it runs alone and does not wait for ever.
type Share struct {
	total     *semaphore.Weighted // of the whole budget
	perCaller *semaphore.Weighted // limits this caller to size
	size      int64
	users     int // calls of Open without a Close; Budget.mu guards it
}

// Open returns the share of a caller. Each Open needs one Close, after all that it has taken is
// given back.
func (b *Budget[K]) Open(caller K) *Share {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.shares[caller]
	if s == nil {
		s = &Share{total: b.total, perCaller: semaphore.NewWeighted(b.half), size: b.half}
		b.shares[caller] = s
	}
	s.users++
	return s
}

// Close ends one use of a caller's share.
func (b *Budget[K]) Close(caller K) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.shares[caller]
	s.users--
	if s.users == 0 {
		delete(b.shares, caller)
	}
}

// Take waits until a caller can have an amount, or until ctx ends. release can be called
// repeatedly.
func (b *Budget[K]) Take(ctx context.Context, caller K, amount int64) (release func(), err error) {
	s := b.Open(caller)
	if err := s.take(ctx, amount); err != nil {
		b.Close(caller)
		return nil, err
	}
	return b.releaser(caller, s, amount), nil
}

// TryTake is Take without the wait. It returns nil if the amount is not available now.
func (b *Budget[K]) TryTake(caller K, amount int64) (release func()) {
	s := b.Open(caller)
	if !s.TryTake(amount) {
		b.Close(caller)
		return nil
	}
	return b.releaser(caller, s, amount)
}

func (b *Budget[K]) releaser(caller K, s *Share, amount int64) func() {
	return sync.OnceFunc(func() {
		s.Give(amount)
		b.Close(caller)
	})
}

func (s *Share) take(ctx context.Context, amount int64) error {
	amount = min(amount, s.size)
	if s.perCaller.Acquire(ctx, amount) != nil {
		return ErrShareUsed
	}
	if s.total.Acquire(ctx, amount) != nil {
		s.perCaller.Release(amount)
		return ErrUsed
	}
	return nil
}

// TryTake takes an amount if it is available now, and reports whether it was.
func (s *Share) TryTake(amount int64) bool {
	amount = min(amount, s.size)
	if !s.perCaller.TryAcquire(amount) {
		return false
	}
	if !s.total.TryAcquire(amount) {
		s.perCaller.Release(amount)
		return false
	}
	return true
}

// Give gives an amount back.
func (s *Share) Give(amount int64) {
	amount = min(amount, s.size)
	s.total.Release(amount)
	s.perCaller.Release(amount)
}
