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

// A call of a client takes this way through the router:
//
//	CheckStream, CheckUnary  authenticate the caller of the gRPC method
//	Do, One                  receive the calls, and take credit for them from the memory budgets
//	Handle                   authorizes each call, and decides who answers it:
//	  answerStale            this node, if the client accepts a state that is behind
//	  Forward                the leader, if this node does not lead
//	  answerReads            this leader, after a read barrier
//	  CallServer.Write       this leader, through the log
//
// The floor is record.FloorLevel, the lowest feature level at which a farm serves. Most requests
// wait until the state of this node has reached that level.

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
	life   *background.Group // the node's goroutines; its context ends when the node stops
	local  Local

	budgets       budgets
	forwarder     *forwarder
	leaderStreams leaderStreams
	clients       atomic.Int64 // number of open streams of calls
	// restart is the method restartAfterBarrier. If Handle named that method, the compiler would
	// see a recursion, and move the argument of Handle to the heap.
	restart func(*Call)
}

// New returns the router of a node.
func New(nodeStore *store.Store, guard *security.Guard, pool *peers.Pool, vals *values.Values, files values.Files, life *background.Group) *Router {
	router := &Router{store: nodeStore, guard: guard, peers: pool, values: vals, copies: files,
		life: life, budgets: newBudgets()}
	router.forwarder = &forwarder{router: router, arrived: make(chan struct{}, 1), returned: make(chan struct{}, 1)}
	router.restart = router.restartAfterBarrier
	return router
}

// Start starts the goroutines of the router. It must come before the first request.
func (r *Router) Start(local Local) {
	r.local = local
	r.life.Run(r.forwarder.run, r.endStreamsToOldLeaders)
}

// CheckUnary is the interceptor that authenticates the caller of a gRPC method, and checks its
// role.
func (r *Router) CheckUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := cmp.Or(r.guard.CheckMethod(ctx, info.FullMethod), r.guard.CheckCluster(ctx)); err != nil {
		return nil, err
	}
	release, err := r.admitStream(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := r.awaitFloor(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	switch req := req.(type) { // these requests or their answers need credit in a budget
	case *api.GetParts:
		return r.handleGetParts(ctx, req, handle)
	case *api.PutParts:
		return r.handlePutParts(ctx, req, handle)
	case *api.Call:
		return r.handleOne(ctx, req, handle)
	}
	return handle(ctx, req)
}

// CheckStream is CheckUnary for streams.
func (r *Router) CheckStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if err := cmp.Or(r.guard.CheckMethod(stream.Context(), info.FullMethod), r.guard.CheckCluster(stream.Context())); err != nil {
		return err
	}
	release, err := r.admitStream(stream.Context())
	if err != nil {
		return err
	}
	defer release()
	if err := r.awaitFloor(stream.Context(), info.FullMethod); err != nil {
		return err
	}
	return handle(srv, stream)
}

// Do implements api.FarmServer. It answers the calls of a stream. One goroutine receives the calls,
// one sends the replies, and one asks for keep-alive messages while bytes of the client arrive.
func (r *Router) Do(grpcStream api.Farm_DoServer) error {
	r.clients.Add(1)
	defer r.clients.Add(-1)
	stream := NewStream()
	token, onlyReads := r.guard.Reader(grpcStream.Context())
	stream.token = token
	stream.answers = r.budgets.answers
	if onlyReads {
		stream.callShare = r.budgets.calls.Open(token)
		defer r.budgets.calls.Close(token)
	}
	ctx, cancel := context.WithCancel(grpcStream.Context())
	var wg sync.WaitGroup
	// The deferred calls run in reverse order. releaseCredit comes last, because write holds
	// replies until it ends.
	defer stream.releaseCredit()
	defer wg.Wait()
	defer r.local.Calls.StreamEnded(stream)
	defer stream.close()
	defer cancel()
	wg.Go(func() {
		if stream.write(ctx, grpcStream.SendMsg) != nil {
			cancel()
		}
	})
	wg.Go(func() { streams.WhileReceiving(ctx, stream.requestKeepAlive) })
	received := make(chan error, 1)
	// Do cannot wait for this goroutine, because its Recv may end only when Do has returned.
	go func() { received <- r.receiveCalls(grpcStream, stream) }()
	select {
	case err := <-received:
		if errors.Is(err, errNoCreditForRequest) {
			// A client that hears nothing takes the farm for unreachable, and gives up. So send it
			// an empty message, once the writer has ended.
			cancel()
			wg.Wait()
			_ = grpcStream.Send(&api.Replies{})
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-r.life.Ctx.Done():
		return errs.ErrStopping
	}
}

// receiveCalls handles calls until the client disconnects or closes its side. It returns an error
// only if there is no credit for the calls, or if read-only tokens have too many open calls.
func (r *Router) receiveCalls(grpcStream api.Farm_DoServer, stream *Stream) error {
	reply, replyToRead := stream.reply, stream.replyToRead // allocate these closures only once
	onlyReads := stream.callShare != nil
	for stream.waitForClientToRead(grpcStream.Context()) {
		msg, err := grpcStream.Recv()
		if err != nil {
			break
		}
		caller, err := r.guard.CallerOf(grpcStream.Context()) // the farm can be secured while the stream is open
		if err != nil {
			break // the client learns the reason on its next connection
		}
		stream.markAbandoned(msg.Abandoned) // reads of objects whose callers have left
		if !stream.admitCalls(len(msg.Calls)) {
			return errTooManyCalls
		}
		calls := make([]*Call, 0, len(msg.Calls))
		withinLimit := stream.countCalls(len(msg.Calls)) // the calls after that many are refused below
		for i, req := range msg.Calls {
			// By is the token of the call. Only a call that a node has forwarded can name its own.
			req.By = caller.OnBehalf(req.Forwarded, req.By)
			call := &Call{Call: req, Stream: stream, Reply: reply}
			if isRead(req) {
				call.Reply = replyToRead
			}
			if req.GetReadObject() != nil {
				stream.trackObjectRead(req.Seq)
			}
			if onlyReads && !r.admitLargeCall(call) {
				return errTooManyCalls
			}
			if i >= withinLimit {
				call.FailWith(errs.NoRoom("%d calls of this stream are not answered yet, which is the limit", MaxCallsPerStream))
				continue
			}
			calls = append(calls, call)
		}
		if err := r.admitRequests(grpcStream.Context(), calls, stream); err != nil {
			return err
		}
		stream.handling.Store(true)
		r.Handle(calls)
		stream.handling.Store(false)
	}
	return nil //nolint:nilerr // the end of a stream is no error
}

// One implements api.FarmServer. It answers a single call.
func (r *Router) One(ctx context.Context, req *api.Call) (*api.Reply, error) {
	caller, err := r.guard.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	req.By = caller.OnBehalf(req.Forwarded, req.By)
	stream := NewStream()
	defer r.local.Calls.StreamEnded(stream)
	defer stream.close()
	answer := make(chan *api.Reply, 1)
	call := &Call{Call: req, Stream: stream, Reply: func(reply *api.Reply) { answer <- reply }}
	if onlyReads := isMetered(ctx); onlyReads && !r.admitLargeCall(call) {
		return nil, errTooManyCalls
	}
	if err := r.admitRequests(ctx, []*Call{call}, nil); err != nil {
		return nil, err
	}
	r.Handle([]*Call{call})
	select {
	case reply := <-answer:
		return reply, nil
	case <-ctx.Done():
		return nil, status.FromContextError(ctx.Err()).Err()
	case <-r.life.Ctx.Done():
		return nil, errs.ErrStopping
	}
}

// Handle answers the calls of one message. The leader answers all of them itself. Other nodes
// answer only stale reads, whose clients accept a state that is behind, and forward the rest to the
// leader.
func (r *Router) Handle(calls []*Call) {
	var reads []*Call
	leads, level := r.store.Leads(), r.store.Level()
	if level < record.FloorLevel {
		calls = r.holdForFloor(calls)
	}
	// From here on, a refusal from a state that may be behind restarts its call; see staleness.go.
	r.resetStaleness(calls, leads, level)
	for _, c := range r.authorize(calls, leads) {
		switch {
		case c.Stale && isRead(c.Call):
			r.answerStale(c)
		case !leads:
			r.Forward(c)
		case isRead(c.Call):
			reads = append(reads, c)
		default:
			r.local.Calls.Write(c)
		}
	}
	if len(reads) > 0 {
		r.life.Go(func() { r.answerReads(reads) })
	}
}

// authorize refuses the calls that their tokens do not permit, and returns the others. It does not
// check the calls that this node will forward, because the leader checks them.
func (r *Router) authorize(calls []*Call, leads bool) []*Call {
	refusals := make([]*api.Error, len(calls))
	isRunning := false // View calls nothing if the node is stopping
	r.store.FSM.View(func(state *scheduler.State) {
		for i, c := range calls {
			if leads || c.Stale {
				c.Limited, refusals[i] = security.CheckCall(state, c.Call)
			}
		}
		isRunning = true
	})
	permitted := calls[:0]
	for i, c := range calls {
		switch {
		case !isRunning:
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
	case *api.Call_Wait, *api.Call_Get, *api.Call_ReadVariables, *api.Call_ListNamespaces, *api.Call_GetNamespace,
		*api.Call_GetHistory, *api.Call_GetJob, *api.Call_ListJobs, *api.Call_Status:
		return true
	case *api.Call_SearchTasks, *api.Call_GetOverview, *api.Call_ListAttempts, *api.Call_GetActivity,
		*api.Call_CountCalls, *api.Call_ListChanges, *api.Call_CheckCode:
		return true
	}
	// The calls that need only the state have an operation. That of a read has no command.
	op := apiconv.OperationOf(c)
	return op != nil && op.Command == nil
}

// answerReads answers several reads after one read barrier, which makes them linearizable. If the
// barrier fails, this node may no longer lead, so it forwards them.
func (r *Router) answerReads(calls []*Call) {
	ctx, cancel := context.WithTimeout(r.life.Ctx, HoldTime)
	defer cancel()
	if err := r.store.Log.ReadBarrier(ctx); err != nil {
		for _, c := range calls {
			r.Forward(c)
		}
		return
	}
	for _, c := range calls {
		c.staleness.isCurrent = true // after the barrier, a refusal is final
		r.local.Calls.Read(c)
	}
}

// answerStale answers a read from this node's state without a barrier. It adds the possible age
// of the state to the reply.
func (r *Router) answerStale(c *Call) {
	age := time.Since(r.store.Log.LastContact())
	if r.store.Leads() {
		age = 0
	}
	send := c.Reply
	withAge := *c
	withAge.Reply = func(reply *api.Reply) {
		reply.Age = int64(age)
		send(reply)
	}
	r.local.Calls.Read(&withAge)
}

// Forward forwards a call to the leader. If another node has already forwarded it to this one,
// Forward refuses it, and the other node looks for the leader again.
func (r *Router) Forward(c *Call) {
	c.staleness.restart = nil // from here on, a refusal goes to the client
	if c.Forwarded {
		c.Fail(api.Code_NOT_LEADER, "node %s is not the leader", r.store.ID)
		return
	}
	r.forwarder.add(c)
}

// Retry retries a call after an error, for example after a proposal without a result. All proposals
// can be repeated without harm. The call goes to the forwarder, which handles it again here if this
// node still leads. Its pause before a repeated try also slows down clients while the log is
// overloaded. If the error is final, Retry answers the call with it.
func (r *Router) Retry(c *Call, err error) {
	var refused *transfer.RefusedError
	switch {
	case errors.As(err, &refused):
		c.FailWith(refused.Err)
	case errors.Is(err, logtypes.ErrTooLarge), headroom.IsRefusal(err):
		c.Fail(api.Code_LIMIT, "%v", err)
	default:
		r.Forward(c)
	}
}

// Backup implements api.FarmServer. Any node that reaches the leader can send a backup.
func (r *Router) Backup(_ *api.BackupRequest, stream api.Farm_BackupServer) error {
	caller, err := r.guard.CallerOf(stream.Context())
	if err != nil {
		return err
	}
	return r.local.Backup(caller, stream)
}

// Attach implements api.WorkersServer. A follower sends the worker to the leader.
func (r *Router) Attach(stream api.Workers_AttachServer) error {
	if !r.store.Leads() {
		addr := r.store.LeaderAPI()
		stream.SetTrailer(metadata.Pairs(api.LeaderKey, addr))
		return status.Errorf(codes.FailedPrecondition, "node %s is not the leader; the leader is at %s", r.store.ID, addr)
	}
	return r.local.Attach(stream)
}

// Clients returns the number of open streams of calls.
func (r *Router) Clients() int { return int(r.clients.Load()) }

// Watch implements api.FarmServer. It streams the events of one task, which only the leader has.
func (r *Router) Watch(req *api.WatchRequest, stream api.Farm_WatchServer) error {
	caller, err := r.guard.CallerOf(stream.Context())
	if err != nil {
		return err
	}
	isForwarded := req.By != "" // only a watch that another node has forwarded names a token
	req.By = caller.OnBehalf(isForwarded, req.By)
	stream = creditedWatch{stream, r.budgets.answers, req.By}
	if !r.store.Leads() {
		return r.watchLeader(req, stream)
	}
	if err := r.guard.ConfirmWatch(stream.Context(), req.By, req.Id); err != nil {
		return err
	}
	return r.local.Calls.Watch(req, stream)
}

// forwardedKey is the metadata key that marks a Watch call from another node.
const forwardedKey = "farm-passed-on"

// watchLeader forwards a watch to the leader and sends the leader's events to the client.
func (r *Router) watchLeader(req *api.WatchRequest, stream api.Farm_WatchServer) error {
	md, _ := metadata.FromIncomingContext(stream.Context())
	leader := peers.Leader(r.store)
	wasForwarded := len(md.Get(forwardedKey)) > 0 // no watch may travel in circles
	if leader.Address == "" || leader.Address == r.store.APIAddr || wasForwarded {
		return status.Error(codes.Unavailable, "there is no leader")
	}
	conn, err := r.peers.Conn(leader)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(stream.Context(), forwardedKey, r.store.ID))
	defer cancel()
	leaderWatch, err := api.NewFarmClient(conn).Watch(ctx, req)
	if err != nil {
		return err
	}
	for {
		event, err := leaderWatch.Recv()
		if err != nil {
			return err
		}
		if err := stream.Send(event); err != nil {
			return err
		}
		if event.GetTask() != nil { // the event with the task is the last one
			return nil
		}
	}
}
