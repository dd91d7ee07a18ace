package route

import (
	"context"
	"runtime"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/internal/chunk/transfer"
)

// A short call can ask for a long answer, and a caller can have many streams. So all streams share
// budgets, of which one token gets at most half. A request or an answer takes credit from a budget,
// and releases it when it leaves the node's memory. Clients repeat what the node refuses for lack
// of credit.
//
// This file has the budgets, and the credit for answers and for readers (tokens that may only
// read). requests.go has the credit for the requests that bring data.

// The budgets of a node.
const (
	// MaxAnswerBytes is the size of the answers to reads that their clients have not taken yet.
	MaxAnswerBytes = 256 << 20
	// MaxReaderChunkBytes is the size of the chunks that are on their way to tokens that may only
	// read.
	MaxReaderChunkBytes = 128 << 20
	// MaxReaderStreams is the number of open streams and single calls of tokens that may only read.
	MaxReaderStreams = 22_000
	// MaxReaderCalls is the number of calls in those streams whose answers have not been sent. A
	// large call counts once more for each KiB.
	MaxReaderCalls = 200_000

	// memoryParts lowers two budgets on a small node: the answers and the waiting requests each get
	// at most the memory limit of the Go runtime divided by this number.
	memoryParts = 4

	// smallAnswer is the size in bytes up to which an answer needs no credit.
	smallAnswer = 1 << 10
)

// budgets are shared by all requests. Their keys are the IDs of tokens.
type budgets struct {
	answers  *memory.Budget[string] // see MaxAnswerBytes
	chunks   *memory.Budget[string] // see MaxReaderChunkBytes
	streams  *memory.Budget[string] // see MaxReaderStreams
	calls    *memory.Budget[string] // see MaxReaderCalls
	requests *memory.Budget[string] // see MaxRequestBytes
	waiting  *semaphore.Weighted    // see MaxWaitingRequestBytes
}

func newBudgets() budgets {
	part := memory.PartOfLimit(memoryParts)
	return budgets{
		answers:  memory.NewBudget[string](min(MaxAnswerBytes, part)),
		chunks:   memory.NewBudget[string](MaxReaderChunkBytes),
		streams:  memory.NewBudget[string](MaxReaderStreams),
		calls:    memory.NewBudget[string](MaxReaderCalls),
		requests: memory.NewBudget[string](MaxRequestBytes),
		waiting:  semaphore.NewWeighted(min(MaxWaitingRequestBytes, part)),
	}
}

const noCreditForAnswer = "the node holds too many answers that their clients have not taken yet; try again, or use another node"

// The refusals of whole streams. Clients connect again after the code Unavailable.
var (
	errNoCreditForAnswer = status.Error(codes.Unavailable, noCreditForAnswer)
	errTooManyStreams    = status.Error(codes.Unavailable, "tokens that may only read have too many streams at this node; try again, or use another node")
	errTooManyCalls      = status.Error(codes.Unavailable, "tokens that may only read have too many open calls at this node; try again, or use another node")
)

// admitStream counts a stream or a single call of a token that may only read, until release.
func (r *Router) admitStream(ctx context.Context) (release func(), err error) {
	token, onlyReads := r.guard.Reader(ctx)
	if !onlyReads {
		return func() {}, nil
	}
	release = r.budgets.streams.TryTake(token, 1)
	if release == nil {
		return nil, errTooManyStreams
	}
	return release, nil
}

// admitLargeCall reports whether there is credit for the size of a call of a token that may only
// read. The call keeps that credit until it is answered or dropped. The end of its stream is too
// early, because a forwarded call outlasts that.
func (r *Router) admitLargeCall(c *Call) bool {
	weight := proto.Size(c.Call) / callMemory // the number of further calls for which it counts
	if weight == 0 {
		return true
	}
	release := r.budgets.calls.TryTake(c.By, int64(weight))
	if release == nil {
		return false
	}
	// The cleanup releases the credit of a call that is dropped without an answer. A second call
	// of release does nothing.
	runtime.AddCleanup(c.Call, func(release func()) { release() }, release)
	send := c.Reply
	c.Reply = func(reply *api.Reply) {
		release()
		send(reply)
	}
	return true
}

// reserveAnswer takes credit for an answer, and reports whether the answer may be sent. release is
// nil if no credit was taken.
func reserveAnswer(answers *memory.Budget[string], token string, answer proto.Message) (release func(), fits bool) {
	size := proto.Size(answer)
	if size <= smallAnswer {
		return nil, true
	}
	release = answers.TryTake(token, int64(size))
	return release, release != nil
}

func noCreditReply(seq uint64) *api.Reply {
	return &api.Reply{Seq: seq, Error: &api.Error{Code: api.Code_UNAVAILABLE, Message: noCreditForAnswer}}
}

// creditedMessage is a message with credit in a budget. gRPC keeps the bytes of a message after it
// has accepted it, for as long as the client does not read. So the codec gives the credit back when
// gRPC drops them.
type creditedMessage struct {
	message any
	release func()
}

// withCredit returns what to hand to gRPC for a message. release can be nil, and must permit
// repeated calls.
func withCredit(message any, release func()) any {
	if release == nil {
		return message
	}
	return creditedMessage{message, release}
}

// Marshal implements encoding.CodecV2. It encodes a creditedMessage into a buffer that releases the
// credit when gRPC frees it.
func (c callCodec) Marshal(v any) (mem.BufferSlice, error) {
	msg, ok := v.(creditedMessage)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	data, err := c.CodecV2.Marshal(msg.message)
	// gRPC never returns a small buffer to its pool, so that credit is released at once.
	if err != nil || mem.IsBelowBufferPoolingThreshold(data.Len()) {
		msg.release()
		return data, err
	}
	defer data.Free()
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	// gRPC returns the buffer to its pool when it has sent the bytes, and the pool then releases
	// the credit. But gRPC does not free all buffers of a broken connection. For those, the garbage
	// collector releases the credit.
	content := new(whole.ReadOnlyData())
	runtime.AddCleanup(content, func(release func()) { release() }, msg.release)
	return mem.BufferSlice{mem.NewBuffer(content, releasingPool{whole, msg.release})}, nil
}

// releasingPool is the mem.BufferPool of one buffer. It releases credit when that buffer returns.
type releasingPool struct {
	buffer  mem.Buffer
	release func()
}

// Get implements mem.BufferPool.
func (releasingPool) Get(length int) *[]byte { return new(make([]byte, length)) }

// Put implements mem.BufferPool.
func (l releasingPool) Put(*[]byte) {
	l.buffer.Free()
	l.release()
}

// handleGetParts answers a request for chunks when there is credit for them. Only tokens that may
// only read wait for credit, so that no worker waits behind another one.
func (r *Router) handleGetParts(ctx context.Context, req *api.GetParts, handle grpc.UnaryHandler) (any, error) {
	token, onlyReads := r.guard.Reader(ctx)
	if !onlyReads {
		return handle(ctx, req)
	}
	release, err := r.budgets.chunks.Take(ctx, token, transfer.MessageBytes)
	if err != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	found, err := handle(ctx, req)
	if err != nil {
		release()
		return nil, err
	}
	return withCredit(found, release), nil
}

// handleOne answers a single call within the budget of answers.
func (r *Router) handleOne(ctx context.Context, call *api.Call, handle grpc.UnaryHandler) (any, error) {
	answer, err := handle(ctx, call)
	reply, isReply := answer.(*api.Reply)
	if err != nil || !isReply || !isRead(call) {
		return answer, err
	}
	release, fits := reserveAnswer(r.budgets.answers, call.By, reply)
	if !fits {
		return noCreditReply(reply.Seq), nil
	}
	return withCredit(reply, release), nil
}

// creditedWatch is a watch whose last event, which has the task, needs credit.
type creditedWatch struct {
	api.Farm_WatchServer
	answers *memory.Budget[string]
	token   string
}

// Send implements api.Farm_WatchServer.
func (w creditedWatch) Send(event *api.Event) error {
	if event.GetTask() == nil {
		return w.Farm_WatchServer.Send(event)
	}
	release, fits := reserveAnswer(w.answers, w.token, event)
	if !fits {
		return errNoCreditForAnswer
	}
	return sendWithCredit(w.SendMsg, event, release)
}

// sendWithCredit sends a message, whose credit is released when gRPC has sent it or has failed.
// release can be nil.
func sendWithCredit(send func(any) error, message any, release func()) error {
	err := send(withCredit(message, release))
	if err != nil && release != nil {
		release()
	}
	return err
}
