package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"farm/replica/internal/logtypes"
)

// changeTimeout is the longest wait for the start of a membership change if the caller's context
// has no deadline.
const changeTimeout = 30 * time.Second

// anyConfiguration lets raft apply a membership change without comparing the index of the newest
// configuration.
const anyConfiguration = 0

// Bootstrap founds a cluster of the given servers, which must include this node. All of them
// become voters. Call it once on one node, or on several nodes with the same servers. It returns
// ErrAlreadyBootstrapped if the node already has a log, a vote or a term.
func (r *Raft) Bootstrap(servers []logtypes.Server) error {
	var c raft.Configuration
	for _, s := range servers {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address)})
	}
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	err := r.waitForFuture(ctx, func() raft.Future { return r.raft.BootstrapCluster(c) })
	if errors.Is(err, raft.ErrCantBootstrap) {
		return ErrAlreadyBootstrapped
	}
	return changeError(err)
}

// Bootstrapped reports whether this node has a configuration, because it was bootstrapped or
// added.
func (r *Raft) Bootstrapped() bool { return len(r.servers()) > 0 }

// Servers returns the members in the newest configuration of this node. That configuration is
// possibly not committed yet.
func (r *Raft) Servers() []logtypes.Server {
	return toServers(r.servers())
}

func toServers(servers []raft.Server) (out []logtypes.Server) {
	for _, s := range servers {
		out = append(out, logtypes.Server{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return out
}

// servers returns the members in the newest configuration. It does not block, because the future of
// GetConfiguration already has its answer.
func (r *Raft) servers() []raft.Server {
	return r.raft.GetConfiguration().Configuration().Servers
}

// Add adds a server that receives the log but does not vote; Promote makes it a voter. If the
// server is already a member, Add changes its address and nothing else. Add returns when the new
// configuration is committed. Only the leader can add servers. The errors are ErrBusy and the
// errors of Propose.
func (r *Raft) Add(ctx context.Context, id, address string) error {
	return r.changeMembers(ctx, func(timeout time.Duration) raft.Future {
		return r.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), anyConfiguration, timeout)
	})
}

// Promote makes a server from the result of Servers a voter. It does nothing if the server is no
// longer a member, has another address or already votes. The server must have caught up, because it
// counts for the majority from then on. If the members change at the same time, Promote fails and
// changes nothing. The errors are the errors of Add.
func (r *Raft) Promote(ctx context.Context, server logtypes.Server) error {
	// raft compares this index with the index of the newest configuration. So it refuses the
	// change if the members have changed since the check below. The index that GetConfiguration
	// returns is useless: it is always 0, which is anyConfiguration.
	configurationIndex := r.tracker.configurationIndex.Load()
	isSameNonvoter := func(m raft.Server) bool {
		return string(m.ID) == server.ID && string(m.Address) == server.Address && m.Suffrage != raft.Voter
	}
	if !slices.ContainsFunc(r.servers(), isSameNonvoter) {
		return nil
	}
	return r.addVoter(ctx, server, configurationIndex)
}

// addVoter makes a server a voter. It fails if configurationIndex is not the index of the newest
// configuration.
func (r *Raft) addVoter(ctx context.Context, server logtypes.Server, configurationIndex uint64) error {
	return r.changeMembers(ctx, func(timeout time.Duration) raft.Future {
		return r.raft.AddVoter(raft.ServerID(server.ID), raft.ServerAddress(server.Address), configurationIndex, timeout)
	})
}

// Remove removes a server. It returns nil if the server is not a member. A leader that removes
// itself steps down when the change is committed.
func (r *Raft) Remove(ctx context.Context, id string) error {
	return r.changeMembers(ctx, func(timeout time.Duration) raft.Future {
		return r.raft.RemoveServer(raft.ServerID(id), anyConfiguration, timeout)
	})
}

// changeMembers calls start with the time that raft may take to begin the change, and waits for the
// result.
func (r *Raft) changeMembers(ctx context.Context, start func(time.Duration) raft.Future) error {
	if _, ok := r.leaderTerm(); !ok {
		return ErrNotLeader
	}
	timeout := changeTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(min(timeout, time.Until(deadline)), time.Millisecond) // a timeout of 0 would mean no timeout
	}
	return changeError(r.waitForFuture(ctx, func() raft.Future { return start(timeout) }))
}

// Transfer makes the voter with the most complete log the leader, and returns when this node no
// longer leads. Meanwhile, proposals fail with ErrNotLeader. A transfer takes at most about two
// election timeouts. If it fails, this node continues to lead.
func (r *Raft) Transfer(ctx context.Context) error {
	if _, ok := r.leaderTerm(); !ok {
		return ErrNotLeader
	}
	if !r.hasOtherVoter() {
		return ErrNoPeer
	}
	return changeError(r.waitForFuture(ctx, func() raft.Future { return r.raft.LeadershipTransfer() }))
}

func (r *Raft) hasOtherVoter() bool {
	for _, s := range r.servers() {
		if s.Suffrage == raft.Voter && string(s.ID) != r.config.ID {
			return true
		}
	}
	return false
}

// waitForFuture calls start, and waits for its future or the end of the context. If the context
// ends first, a goroutine continues to wait for the future. Shutdown waits for that goroutine.
func (r *Raft) waitForFuture(ctx context.Context, start func() raft.Future) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("consensus: not started: %w", context.Cause(ctx))
	}
	answer := make(chan error, 1)
	if err := r.goAwaitFuture(func() { answer <- start().Error() }); err != nil {
		return err
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return waitInterrupted(ctx)
	}
}
