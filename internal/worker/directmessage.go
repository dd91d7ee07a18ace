package worker

import (
	"context"
	"maps"
	"time"

	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/namespace"
	"farm/internal/work/nsimport"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/runner"
)

// On the fast path, the messages between the namespaces of a loop run without tasks, and are called
// direct messages. To save round trips, one request to a child can carry several of them. The child
// runs them one by one, each like a request of its own, and merges their responses. It sends
// frameNextDirectMessage before each further message. So each message gets the whole timeout, and
// the worker knows which message has ended the child.

// directMessage is a further message of a request.
type directMessage struct {
	task, call      string
	inputs, encoded [][]byte
}

// listDirectMessages returns the direct messages that can follow the work of an attempt. The caller
// must hold the lock.
func listDirectMessages(a *runner.Attempt) []directMessage {
	// No direct message can follow a transaction, which has a.Shared.
	next := a.NextDirectMessages(func(string) bool { return a.Shared == nil })
	messages := make([]directMessage, len(next))
	for i := range next {
		messages[i] = directMessage{task: a.FurtherTask(i), call: next[i].Call, inputs: next[i].Inputs, encoded: next[i].Encoded}
	}
	return messages
}

func appendDirectMessages(b []byte, messages []directMessage, g *frame.Gather) []byte {
	b = wire.AppendUint(b, uint64(len(messages)))
	for _, msg := range messages {
		b = wire.AppendString(wire.AppendString(b, msg.task), msg.call)
		b = g.AppendBlobs(frame.AppendBlobs(b, msg.inputs), msg.encoded)
	}
	return b
}

func readDirectMessages(r *wire.Reader) (messages []directMessage) {
	for range r.Count() {
		messages = append(messages, directMessage{task: r.String(), call: r.String(), inputs: frame.ReadBlobs(r), encoded: frame.ReadBlobs(r)})
	}
	return messages
}

// beginDirectMessage is the worker's side of frameNextDirectMessage. It restarts the timeout.
func (p *process) beginDirectMessage(req *request) error {
	if req.announcedMessages == len(req.furtherMessages) {
		return frame.ErrInvalid
	}
	req.announcedMessages++
	p.link.NextInput()
	return nil
}

// furtherBegun returns the number of further direct messages that the child has begun in the last
// exchange of a request.
func (req *request) furtherBegun(res result) int {
	if res.response != nil && res.response.skipsLast {
		return max(req.announcedMessages-1, 0)
	}
	return req.announcedMessages
}

// nextDirectMessage is the child's side of frameNextDirectMessage.
func (c *connection) nextDirectMessage() {
	_ = c.send(frameNextDirectMessage, func(b []byte) []byte { return b }) // if this fails, sending the response fails too
}

// answerWithFurtherMessages runs in the child. It answers a request, and then runs as many of the
// request's further messages as can share the response.
func (e *liveEngine) answerWithFurtherMessages(ctx context.Context, req *request) *response {
	if len(req.furtherMessages) == 0 {
		return e.answer(ctx, req)
	}
	e.usedCheckpoint.Store(false)
	e.allocations.Take() // resets the counter
	began := time.Now()
	var allocated int64
	resp := e.answer(ctx, req)
	for _, msg := range req.furtherMessages {
		allocated += e.allocations.Take()
		// No message follows the save of a checkpoint. The worker keeps checkpoints by attempt, so
		// the message would load one that is not its own.
		if !e.mayBeginDirectMessage(began, allocated) || !resp.canBeContinued(req) || e.usedCheckpoint.Load() {
			break
		}
		req.task, req.call, req.inputs, req.encoded = msg.task, msg.call, msg.inputs, msg.encoded
		req.omitted = nil // the first answer has recorded these
		// A response has items or leaves a working copy in the engine, but not both.
		req.mayKeep = req.mayKeep && len(resp.delta.Put) == 0
		e.nextDirectMessage()
		next := e.answer(ctx, req)
		// The message lacks something, such as a large value, and has not run. Reporting that would
		// make the worker repeat all messages, so the response leaves this one out.
		if next.failure != nil && next.failure.Kind == outcome.Incomplete {
			resp.skipsLast = true
			resp.retireChild = next.retireChild
			break
		}
		resp = next.mergeEarlier(resp)
	}
	return resp
}

// canBeContinued reports whether a further message can run after this response. The child sends one
// response for all messages, so this response must have nothing that a merge would lose.
func (resp *response) canBeContinued(req *request) bool {
	isPlain := resp.failure == nil && !resp.retireChild && resp.condition == nsimport.Condition{}
	if !isPlain || len(resp.delta.Delete)+len(resp.patches) > 0 {
		return false
	}
	for key := range resp.delta.Put {
		// Only variables may have changed, and only if no patch can follow: the patch of a later
		// message would not fit the item that the worker has.
		if req.mayPatch || !namespace.IsVariable(key) {
			return false
		}
	}
	return true
}

// mergeEarlier adds the effects of the earlier direct messages to a response, and returns it.
func (resp *response) mergeEarlier(earlier *response) *response {
	put := earlier.delta.Put
	if resp.failure != nil {
		resp.retireChild = resp.retireChild || len(put) > 0 // the worker does not get these changes
		return resp
	}
	if len(put) > 0 {
		maps.Copy(put, resp.delta.Put)
		resp.delta.Put = put
	}
	resp.submitted = append(earlier.submitted, resp.submitted...)
	resp.votesToStop = resp.votesToStop || earlier.votesToStop
	return resp
}
