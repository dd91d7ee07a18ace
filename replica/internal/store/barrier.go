package store

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// barrierTimeout is the longest wait for a read barrier. It is longer than an election.
const barrierTimeout = 3 * time.Second

// Barrier returns nil when the state contains all changes that were committed before the call. Only
// a leader can prove that. The error has the code Unavailable, after which clients and workers try
// again.
func (s *Store) Barrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	if err := s.Log.ReadBarrier(ctx); err != nil {
		return status.Errorf(codes.Unavailable, "node %s cannot confirm that its state is current: %v", s.ID, err)
	}
	return nil
}

// Check runs a function that checks the state, and returns its error. The state can be behind, also
// while Leads is true. So after an error, Check waits for a Barrier and runs the function again. If
// the Barrier fails, Check returns that error.
func (s *Store) Check(ctx context.Context, check func() error) error {
	if check() == nil {
		return nil
	}
	if err := s.Barrier(ctx); err != nil {
		return err
	}
	return check()
}
