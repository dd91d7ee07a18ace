package route

import (
	"context"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/replica/internal/streams"
	"farm/scheduler"
)

// A node holds several copies of a request until the log has it. So the requests that bring data
// share one budget, from which each takes credit for its size. A message without credit waits, and
// the node reads no more of its stream meanwhile, which slows the client down and keeps the order
// of its calls. If too many messages wait, the node ends the stream, and the client repeats its
// calls in their order.
//
// A call has credit only while it waits for the log or for a leader, never while it waits for a
// task or for its client. Reads, cancellations, removals and the messages of workers need no
// credit.

// The limits of requests that bring data.
const (
	// MaxRequestBytes is the size of the requests with inputs or values that are on their way to
	// the log.
	MaxRequestBytes = 16 << 20
	// MaxWaitingRequestBytes is the size of the requests that wait for that credit, with the data
	// that gRPC can hold behind them, and of the chunks that clients are uploading.
	MaxWaitingRequestBytes = 192 << 20
	// MaxKeptRequestBytes is the size of the requests that a node keeps because it may have to
	// start them again: a leader for full queues, and a follower for the next leader. The node
	// forgets the data of further requests, and asks their clients for it.
	MaxKeptRequestBytes = 32 << 20

	// smallRequest is the size in bytes up to which a call needs no credit. MaxCallsPerStream
	// limits the number of such calls.
	smallRequest = 1 << 10
)

// A forwarded call has its credit on the follower, because the calls of all its clients share one
// stream to the leader, which must not wait. The follower sets wantsNotice in the Seq of such a
// call. If the call frees its credit before it is answered, the leader sends a notice: an empty
// reply whose Seq also has isNotice.
const (
	wantsNotice = 1 << 62
	isNotice    = 1 << 63
)

const noCreditForRequest = "the node is busy with the inputs of other requests; try again"

var errNoCreditForRequest = status.Error(codes.Unavailable, noCreditForRequest)

// DataBytes returns the size of a call that brings data, or 0 if the call is too small to count in
// a budget.
func (c *Call) DataBytes() int64 {
	switch c.Op.(type) {
	case *api.Call_Submit, *api.Call_Set, *api.Call_Commit, *api.Call_Import,
		*api.Call_OpenJob, *api.Call_PutSchedule, *api.Call_Deploy, *api.Call_OpenStep:
		if size := proto.Size(c.Call); size > smallRequest {
			return int64(size)
		}
	}
	return 0
}

// admitRequests waits for credit for the calls of one message. The calls keep their credit until
// each call is answered or has called ReleaseCredit, even if their client leaves. The stream, which
// brings further messages, is nil for a single call.
func (r *Router) admitRequests(ctx context.Context, calls []*Call, stream *Stream) error {
	var large []*Call
	var total int64
	for _, c := range calls {
		if c.Forwarded { // it has its credit on the follower
			c.prepareNotice()
		} else if size := c.DataBytes(); size > 0 {
			large = append(large, c)
			total += size
		}
	}
	if total == 0 {
		return nil
	}
	// All these calls come from one client, so they have the same token.
	release, err := r.takeRequestCredit(ctx, large[0].By, total, stream)
	if err != nil {
		return err
	}
	shareCredit(large, release)
	return nil
}

// takeRequestCredit waits for credit, unless too many bytes already wait. The stream is nil for a
// single call.
func (r *Router) takeRequestCredit(ctx context.Context, token string, size int64, stream *Stream) (release func(), err error) {
	if release := r.budgets.requests.TryTake(token, size); release != nil {
		return release, nil
	}
	held := size
	if stream != nil {
		held += streams.Window // gRPC can buffer this much of the stream meanwhile
	}
	if !r.budgets.waiting.TryAcquire(held) {
		return nil, errNoCreditForRequest
	}
	defer r.budgets.waiting.Release(held)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if stream != nil {
		go stream.keepAliveUntil(ctx)
	}
	if release, err = r.budgets.requests.Take(ctx, token, size); err != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	return release, nil
}

// shareCredit calls release when the last of some calls has freed its credit.
func shareCredit(calls []*Call, release func()) {
	var left atomic.Int64
	left.Store(int64(len(calls)))
	for _, c := range calls {
		c.releaseCredit = sync.OnceFunc(func() {
			if left.Add(-1) == 0 {
				release()
			}
		})
		send := c.Reply
		c.Reply = func(reply *api.Reply) {
			c.releaseCredit()
			send(reply)
		}
	}
}

// prepareNotice makes ReleaseCredit of a forwarded call send the follower a notice, if the follower
// has asked for one.
func (c *Call) prepareNotice() {
	if c.Seq&wantsNotice != 0 {
		c.releaseCredit = sync.OnceFunc(func() { c.Stream.sendNotice(c.Seq | isNotice) })
	}
}

// ReleaseCredit takes a call out of the budget of requests. It must come before a long wait, and
// before a call is dropped without an answer.
func (c *Call) ReleaseCredit() {
	if c.releaseCredit != nil {
		c.releaseCredit()
	}
}

// DropIfAbandoned reports whether the client of a call has left. The call then needs no answer, and
// has freed its credit.
func (c *Call) DropIfAbandoned() bool {
	if !c.Stream.IsClosed() {
		return false
	}
	c.ReleaseCredit()
	return true
}

// handlePutParts refuses the chunks of a client if too many requests wait. It never refuses those
// of a worker. Accepted chunks then wait until the leader has space in store.UploadWindow.
func (r *Router) handlePutParts(ctx context.Context, req *api.PutParts, handle grpc.UnaryHandler) (any, error) {
	size := int64(proto.Size(req))
	if len(req.Staged) > 0 {
		size += transfer.MessageBytes // the leader may have to read the files
	}
	if r.budgets.waiting.TryAcquire(size) {
		defer r.budgets.waiting.Release(size)
		return handle(ctx, req)
	}
	isFromWorker := false
	r.store.FSM.View(func(state *scheduler.State) { isFromWorker = state.Worker(req.Owner) != nil })
	if isFromWorker {
		return handle(ctx, req)
	}
	return &api.PartsKept{Error: &api.Error{Code: api.Code_UNAVAILABLE, Reason: api.Reason_NO_ROOM, Message: noCreditForRequest}}, nil
}
