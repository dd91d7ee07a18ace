package route

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
	"farm/replica/internal/security"
	"farm/replica/internal/store"
	"farm/replica/internal/streams"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

// HoldTime is the longest wait of a call for a leader. It is longer than an election.
const HoldTime = 3 * time.Second

// CallServer carries out the calls that the router has authorized and assigned to this node.
type CallServer interface {
	// Read answers a call from the state, which is as new as the client requires.
	Read(*Call)
	// Write carries out a call that changes the state. This node leads, or led a moment ago.
	Write(*Call)
	// StreamEnded forgets the calls of a stream that still wait.
	StreamEnded(*Stream)
	// Watch serves a watch. This node leads, or led a moment ago.
	Watch(*api.WatchRequest, api.Farm_WatchServer) error
}

// Local has the parts that do the work on this node.
type Local struct {
	Calls  CallServer
	Backup func(security.Caller, api.Farm_BackupServer) error
	Attach func(streams.Worker) error // only the leader accepts workers
}

// Router receives all requests of clients and workers. It implements api.FarmServer,
// api.WorkersServer and api.PartsServer.
type Router struct {
	api.UnimplementedFarmServer
	api.UnimplementedWorkersServer
	api.UnimplementedPartsServer
	store  *store.Store
	guard  *security.Guard
	peers  *peers.Pool
	values *values.Values
	copies values.Files
	life   *background.Group
	local  Local

	budgets       budgets
	forwarder     *forwarder
	leaderStreams leaderStreams
	clients       atomic.Int64 // number of open streams of calls
	// again is handleAgain. A direct call would make Handle recursive, and move its argument to the
	// heap.
	again func(*Call)
}

// New returns the router of a node.
func New(st *store.Store, g *security.Guard, others *peers.Pool, vals *values.Values, files values.Files, life *background.Group) *Router {
	n := &Router{store: st, guard: g, peers: others, values: vals, copies: files, life: life, budgets: newBudgets()}
	n.forwarder = &forwarder{n: n, arrived: make(chan struct{}, 1), returned: make(chan struct{}, 1)}
	n.again = n.handleAgain
	return n
}

// Start starts the goroutines of the router. It must come before the first request.
func (n *Router) Start(local Local) {
	n.local = local
	n.life.Run(n.forwarder.run, n.followLeader)
}

// CheckUnary is the interceptor that authenticates the caller of a gRPC method, and checks its
// role.
func (n *Router) CheckUnary(ctx context.Context, q any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := cmp.Or(n.guard.CheckMethod(ctx, info.FullMethod), n.guard.CheckCluster(ctx)); err != nil {
		return nil, err
	}
	leave, err := n.admitStream(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := n.awaitFloor(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	switch q := q.(type) {
	case *api.GetParts:
		return n.handleGetParts(ctx, q, handle)
	case *api.PutParts:
		return n.handlePutParts(ctx, q, handle)
	case *api.Call:
		return n.handleOne(ctx, q, handle)
	}
	return handle(ctx, q)
}

// CheckStream is CheckUnary for streams.
func (n *Router) CheckStream(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if err := cmp.Or(n.guard.CheckMethod(s.Context(), info.FullMethod), n.guard.CheckCluster(s.Context())); err != nil {
		return err
	}
	leave, err := n.admitStream(s.Context())
	if err != nil {
		return err
	}
	defer leave()
	if err := n.awaitFloor(s.Context(), info.FullMethod); err != nil {
		return err
	}
	return handle(srv, s)
}

// Do implements api.FarmServer. It answers the calls of a stream.
func (n *Router) Do(g api.Farm_DoServer) error {
	n.clients.Add(1)
	defer n.clients.Add(-1)
	s := NewStream()
	token, onlyReads := n.guard.Reader(g.Context())
	s.answers, s.token = n.budgets.answers, token
	if onlyReads {
		s.calls = n.budgets.calls.Open(token)
		defer n.budgets.calls.Close(token)
	}
	ctx, cancel := context.WithCancel(g.Context())
	var wg sync.WaitGroup
	// The deferred calls run in reverse order. release comes last, because write holds replies
	// until it ends.
	defer s.release()
	defer wg.Wait()
	defer n.local.Calls.StreamEnded(s)
	defer s.close()
	defer cancel()
	wg.Go(func() {
		if s.write(ctx, g.SendMsg) != nil {
			cancel()
		}
	})
	wg.Go(func() { streams.WhileReceiving(ctx, s.acknowledgeBytes) })
	received := make(chan error, 1)
	go func() { received <- n.receive(g, s) }() // ends with the stream, at the latest when Do returns
	select {
	case err := <-received:
		if errors.Is(err, errNoCreditForRequest) {
			cancel()
			wg.Wait()
			_ = g.Send(&api.Replies{}) // a client that hears nothing takes the farm for unreachable, and gives up
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.life.Ctx.Done():
		return errs.ErrStopping
	}
}

// receive handles calls until the client disconnects or closes its side. It returns an error only
// if there is no credit for the calls.
func (n *Router) receive(g api.Farm_DoServer, s *Stream) error {
	reply, replyToRead := s.reply, s.replyToRead // two closures for all calls
	for s.awaitReader(g.Context()) {
		m, err := g.Recv()
		if err != nil {
			break
		}
		who, err := n.guard.CallerOf(g.Context()) // the farm can be secured while the stream is open
		if err != nil {
			break // the client learns the reason on its next connection
		}
		s.abandon(m.Abandoned) // reads of objects whose callers have left
		if !s.admitCalls(len(m.Calls)) {
			return errTooManyCalls
		}
		calls := make([]*Call, 0, len(m.Calls))
		ok := s.countCalls(len(m.Calls)) // the number of calls within the limit; the rest are refused below
		for i, x := range m.Calls {
			// By is the token of the call. Only a call that a node has forwarded can name its own.
			x.By = who.OnBehalf(x.Forwarded, x.By)
			c := &Call{Call: x, Stream: s, Reply: reply}
			if isRead(x) {
				c.Reply = replyToRead
			}
			if x.GetReadObject() != nil {
				s.expectRead(x.Seq)
			}
			if s.calls != nil && !n.admitLargeCall(c) { // only a token that may only read has s.calls
				return errTooManyCalls
			}
			if i >= ok {
				c.FailWith(errs.NoRoom("%d calls of this stream are not answered yet, which is the limit", MaxCallsPerStream))
				continue
			}
			calls = append(calls, c)
		}
		if err := n.admitRequests(g.Context(), calls, s); err != nil {
			return err
		}
		s.handling.Store(true)
		n.Handle(calls)
		s.handling.Store(false)
	}
	return nil //nolint:nilerr // the end of a stream is no error
}

// One implements api.FarmServer. It answers a single call.
func (n *Router) One(ctx context.Context, x *api.Call) (*api.Reply, error) {
	who, err := n.guard.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	x.By = who.OnBehalf(x.Forwarded, x.By)
	s := NewStream()
	defer n.local.Calls.StreamEnded(s)
	defer s.close()
	answer := make(chan *api.Reply, 1)
	c := &Call{Call: x, Stream: s, Reply: func(r *api.Reply) { answer <- r }}
	if isMetered(ctx) && !n.admitLargeCall(c) {
		return nil, errTooManyCalls
	}
	if err := n.admitRequests(ctx, []*Call{c}, nil); err != nil {
		return nil, err
	}
	n.Handle([]*Call{c})
	select {
	case r := <-answer:
		return r, nil
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	case <-n.life.Ctx.Done():
		return nil, errs.ErrStopping
	}
}

// Handle answers the calls of one message. The leader answers all of them itself. Other nodes
// answer only stale reads and forward the rest to the leader.
func (n *Router) Handle(calls []*Call) {
	var reads []*Call
	leads, level := n.store.Leads(), n.store.Level()
	if level < record.FloorLevel {
		calls = n.holdForFloor(calls)
	}
	n.beginDoubt(calls, leads, level) // from now on, a refusal from a state that may be behind is held back
	for _, c := range n.authorize(calls, leads) {
		switch {
		case c.Stale && isRead(c.Call):
			n.answerStale(c)
		case !leads:
			n.Forward(c)
		case isRead(c.Call):
			reads = append(reads, c)
		default:
			n.local.Calls.Write(c)
		}
	}
	if len(reads) > 0 {
		n.life.Go(func() { n.answerReads(reads) })
	}
}

// authorize answers the calls that their tokens do not permit, and returns the others. It skips
// calls that another node answers, because that node checks them.
func (n *Router) authorize(calls []*Call, leads bool) []*Call {
	refusals := make([]*api.Error, len(calls))
	checked := false
	n.store.FSM.View(func(s *scheduler.State) {
		for i, c := range calls {
			if leads || c.Stale {
				c.Limited, refusals[i] = security.CheckCall(s, c.Call)
			}
		}
		checked = true
	})
	permitted := calls[:0]
	for i, c := range calls {
		switch {
		case !checked:
			c.Fail(api.Code_UNAVAILABLE, "the node is stopping")
		case refusals[i] != nil:
			c.FailWith(refusals[i])
		default:
			permitted = append(permitted, c)
		}
	}
	return permitted
}

// isRead reports whether a call only reads.
func isRead(c *api.Call) bool {
	switch c.Op.(type) {
	case *api.Call_ReadObject:
		return true
	case *api.Call_Wait, *api.Call_Get, *api.Call_ReadVariables, *api.Call_ListNamespaces, *api.Call_GetNamespace, *api.Call_GetHistory, *api.Call_GetJob, *api.Call_ListJobs, *api.Call_Status:
		return true
	case *api.Call_SearchTasks, *api.Call_GetOverview, *api.Call_ListAttempts, *api.Call_GetActivity, *api.Call_CountCalls, *api.Call_ListChanges, *api.Call_CheckCode:
		return true
	}
	o := apiconv.OperationOf(c)
	return o != nil && o.Command == nil
}

// answerReads answers several reads after one read barrier, which makes them linearizable.
func (n *Router) answerReads(calls []*Call) {
	ctx, cancel := context.WithTimeout(n.life.Ctx, HoldTime)
	defer cancel()
	if err := n.store.Log.ReadBarrier(ctx); err != nil {
		for _, c := range calls {
			n.Forward(c)
		}
		return
	}
	for _, c := range calls {
		c.doubt.current = true // after the barrier, a refusal is final
		n.local.Calls.Read(c)
	}
}

// answerStale answers a read from this node's state without a barrier. It adds the possible age
// of the state to the reply.
func (n *Router) answerStale(c *Call) {
	age := time.Since(n.store.Log.LastContact())
	if n.store.Leads() {
		age = 0
	}
	reply := c.Reply
	fresh := *c
	fresh.Reply = func(r *api.Reply) {
		r.Age = int64(age)
		reply(r)
	}
	n.local.Calls.Read(&fresh)
}

// Forward forwards a call to the leader. If another node has already forwarded it to this one,
// Forward refuses it, and the other node looks for the leader again.
func (n *Router) Forward(c *Call) {
	c.doubt.again = nil // this node no longer handles the call again after a refusal
	if c.Forwarded {
		c.Fail(api.Code_NOT_LEADER, "node %s is not the leader", n.store.ID)
		return
	}
	n.forwarder.add(c)
}

// Retry retries a call after an error, for example after a proposal without a result. All proposals
// can be repeated without harm. The wait before the retry also slows down clients while the log is
// overloaded. If the error is final, Retry answers the call with it.
func (n *Router) Retry(c *Call, err error) {
	var refused *transfer.RefusedError
	switch {
	case errors.As(err, &refused):
		c.FailWith(refused.Err)
	case errors.Is(err, logtypes.ErrTooLarge), headroom.IsRefusal(err):
		c.Fail(api.Code_LIMIT, "%v", err)
	default:
		n.Forward(c)
	}
}

// Backup implements api.FarmServer. Any node that reaches the leader can send a backup.
func (n *Router) Backup(_ *api.BackupRequest, g api.Farm_BackupServer) error {
	who, err := n.guard.CallerOf(g.Context())
	if err != nil {
		return err
	}
	return n.local.Backup(who, g)
}

// Attach implements api.WorkersServer. A follower sends the worker to the leader.
func (n *Router) Attach(g api.Workers_AttachServer) error {
	if !n.store.Leads() {
		addr := n.store.LeaderAPI()
		g.SetTrailer(metadata.Pairs(api.LeaderKey, addr))
		return status.Errorf(codes.FailedPrecondition, "node %s is not the leader; the leader is at %s", n.store.ID, addr)
	}
	return n.local.Attach(g)
}

// Clients returns the number of open streams of calls.
func (n *Router) Clients() int { return int(n.clients.Load()) }

// Watch implements api.FarmServer.
func (n *Router) Watch(q *api.WatchRequest, g api.Farm_WatchServer) error {
	who, err := n.guard.CallerOf(g.Context())
	if err != nil {
		return err
	}
	q.By = who.OnBehalf(q.By != "", q.By) // only a watch that another node has forwarded names a token
	g = reservingWatch{g, n.budgets.answers, q.By}
	if !n.store.Leads() {
		return n.watchLeader(q, g)
	}
	if err := n.guard.ConfirmWatch(g.Context(), q.By, q.Id); err != nil {
		return err
	}
	return n.local.Calls.Watch(q, g)
}

// forwardedKey is the metadata key that marks a Watch call from another node.
const forwardedKey = "farm-passed-on"

// watchLeader forwards a watch to the leader and sends the leader's events to the client.
func (n *Router) watchLeader(q *api.WatchRequest, g api.Farm_WatchServer) error {
	md, _ := metadata.FromIncomingContext(g.Context())
	leader := peers.Leader(n.store)
	if leader.Address == "" || leader.Address == n.store.APIAddr || len(md.Get(forwardedKey)) > 0 {
		return status.Error(codes.Unavailable, "there is no leader")
	}
	conn, err := n.peers.Conn(leader)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(g.Context(), forwardedKey, n.store.ID))
	defer cancel()
	from, err := api.NewFarmClient(conn).Watch(ctx, q)
	if err != nil {
		return err
	}
	for {
		e, err := from.Recv()
		if err != nil {
			return err
		}
		if err := g.Send(e); err != nil || e.GetTask() != nil { // the event with the task is the last one
			return err
		}
	}
}
