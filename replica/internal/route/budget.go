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
// budgets, of which one token gets at most half. Clients repeat what the node refuses for lack of
// credit.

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

	// memoryParts divides the memory limit of the Go runtime, for lower budgets of answers and of
	// waiting requests on a small node.
	memoryParts = 4

	// smallAnswer is the size in bytes of an answer that needs no credit in a budget.
	smallAnswer = 1 << 10
)

// budgets are shared by all requests. Their keys are the IDs of tokens.
type budgets struct {
	answers, chunks, streams, calls, requests *memory.Budget[string]

	waiting *semaphore.Weighted // bytes that wait for credit in requests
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
func (n *Router) admitStream(ctx context.Context) (release func(), err error) {
	token, onlyReads := n.guard.Reader(ctx)
	if !onlyReads {
		return func() {}, nil
	}
	release = n.budgets.streams.TryTake(token, 1)
	if release == nil {
		return nil, errTooManyStreams
	}
	return release, nil
}

// admitLargeCall reports whether there is credit for the size of a call of a token that may only
// read. The call keeps that credit until it is answered or dropped. The end of its stream is too
// early, because a forwarded call outlasts that.
func (n *Router) admitLargeCall(c *Call) bool {
	weight := proto.Size(c.Call) / callMemory
	if weight == 0 {
		return true
	}
	release := n.budgets.calls.TryTake(c.By, int64(weight))
	if release == nil {
		return false
	}
	// The cleanup releases the credit of a call that is dropped without an answer.
	runtime.AddCleanup(c.Call, func(release func()) { release() }, release)
	reply := c.Reply
	c.Reply = func(r *api.Reply) {
		release()
		reply(r)
	}
	return true
}

// reserveAnswer takes credit for an answer. release is nil for a small answer, and if there is no
// credit.
func reserveAnswer(answers *memory.Budget[string], token string, m proto.Message) (release func(), fits bool) {
	size := proto.Size(m)
	if size <= smallAnswer {
		return nil, true
	}
	release = answers.TryTake(token, int64(size))
	return release, release != nil
}

func noCreditReply(seq uint64) *api.Reply {
	return &api.Reply{Seq: seq, Error: &api.Error{Code: api.Code_UNAVAILABLE, Message: noCreditForAnswer}}
}

// reserved is a message with credit in a budget. gRPC keeps the bytes of a message after it has
// accepted it, for as long as the client does not read. So the codec gives the credit back when
// gRPC drops them.
type reserved struct {
	message any
	release func()
}

// withCredit returns what to hand to gRPC for a message. release can be nil, and must permit
// repeated calls.
func withCredit(message any, release func()) any {
	if release == nil {
		return message
	}
	return reserved{message, release}
}

// Marshal implements encoding.CodecV2.
func (c callCodec) Marshal(v any) (mem.BufferSlice, error) {
	r, ok := v.(reserved)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	data, err := c.CodecV2.Marshal(r.message)
	if err != nil || mem.IsBelowBufferPoolingThreshold(data.Len()) {
		r.release()
		return data, err
	}
	defer data.Free()
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	// gRPC returns the buffer to its pool when it has sent the bytes. The pool, a lender, then
	// releases the credit.
	content := new(whole.ReadOnlyData())
	runtime.AddCleanup(content, func(release func()) { release() }, r.release) // gRPC does not free all buffers of a broken connection
	return mem.BufferSlice{mem.NewBuffer(content, lender{whole, r.release})}, nil
}

// lender is the mem.BufferPool of one buffer.
type lender struct {
	buffer  mem.Buffer
	release func()
}

// Get implements mem.BufferPool.
func (lender) Get(length int) *[]byte { return new(make([]byte, length)) }

// Put implements mem.BufferPool.
func (l lender) Put(*[]byte) {
	l.buffer.Free()
	l.release()
}

// handleGetParts answers a request for chunks when there is credit for them. Only tokens that may
// only read wait for credit, so that no worker waits behind another one.
func (n *Router) handleGetParts(ctx context.Context, q *api.GetParts, handle grpc.UnaryHandler) (any, error) {
	token, onlyReads := n.guard.Reader(ctx)
	if !onlyReads {
		return handle(ctx, q)
	}
	release, err := n.budgets.chunks.Take(ctx, token, transfer.MessageBytes)
	if err != nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	found, err := handle(ctx, q)
	if err != nil {
		release()
		return nil, err
	}
	return withCredit(found, release), nil
}

// handleOne answers a single call within the budget of answers.
func (n *Router) handleOne(ctx context.Context, x *api.Call, handle grpc.UnaryHandler) (any, error) {
	answer, err := handle(ctx, x)
	r, isReply := answer.(*api.Reply)
	if err != nil || !isReply || !isRead(x) {
		return answer, err
	}
	release, fits := reserveAnswer(n.budgets.answers, x.By, r)
	if !fits {
		return noCreditReply(r.Seq), nil
	}
	return withCredit(r, release), nil
}

// reservingWatch is a watch whose last event, which has the task, needs credit.
type reservingWatch struct {
	api.Farm_WatchServer
	answers *memory.Budget[string]
	token   string
}

// Send implements api.Farm_WatchServer.
func (w reservingWatch) Send(e *api.Event) error {
	if e.GetTask() == nil {
		return w.Farm_WatchServer.Send(e)
	}
	release, fits := reserveAnswer(w.answers, w.token, e)
	if !fits {
		return errNoCreditForAnswer
	}
	return sendWithCredit(w.SendMsg, e, release)
}

// sendWithCredit sends a message. release is as for withCredit.
func sendWithCredit(send func(any) error, message any, release func()) error {
	err := send(withCredit(message, release))
	if err != nil && release != nil {
		release()
	}
	return err
}
