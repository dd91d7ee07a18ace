package route

import (
	"time"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/scheduler/record"
)

// Call is the request of a client, with the function that sends the answer. Reply must be
// called exactly once and must not block. Any goroutine may call it. If the client's stream has
// ended, the call needs no answer, but must free its credit, which is its share of the node's
// memory budgets: see DropIfAbandoned.
type Call struct {
	*api.Call
	Stream   *Stream       // the client's stream; nil if the call does not depend on one
	Limited  *record.Token // token of the call if it applies only to some names; set by authorize
	Reply    func(*api.Reply)
	RoomWait *RoomWait // of a submission that may wait for room; set by the leader

	waitsUntil    time.Time // end of the wait for a leader; zero before that wait
	staleness     staleness // decides whether a refusal must be confirmed after a barrier
	releaseCredit func()    // nil unless the call counts in the budget of requests
	keptBytes     int64     // its part of leaderLink.keptBytes
}

// Fail answers a call with an error. But if an outdated state could have caused that error, Fail
// makes the router handle the call again after a read barrier. The caller must not use the call
// afterwards.
func (c *Call) Fail(code api.Code, format string, args ...any) {
	c.FailWith(errs.API(code, format, args...))
}

// FailWith is like Fail, but takes an *api.Error.
func (c *Call) FailWith(refusal *api.Error) {
	if c.staleness.couldExplain(refusal.GetCode()) {
		c.staleness.restart(c)
		return
	}
	c.Reply(&api.Reply{Seq: c.Seq, Error: refusal})
}

// Refuse answers a call with the reason why the scheduler refused its command.
func (c *Call) Refuse(result record.Result) {
	c.FailWith(apiconv.Refusal(result))
}

// Request wraps a command so that the scheduler applies it with the rights of the call's token. The
// caller must propose it.
func (c *Call) Request(cmd record.Command) record.Command {
	c.staleness.proposed = true
	return record.WithToken(c.By, cmd)
}

// RoomWait describes the wait of a submission that the scheduler has refused because its queue, its
// namespace or the memory is full. The leader keeps such a submission, and proposes it again when
// there is room.
type RoomWait struct {
	Since, Until time.Time
	Task         record.Submit // without its body
	ForMemory    bool          // it waits for memory, and not for a place in its queue or namespace
	Why          string        // message of the scheduler that refused the submission
	Timer        *time.Timer   // fires at Until; nil until the submission enters the waiting room
	Bytes        int64         // its part of MaxKeptRequestBytes
	Emptied      bool          // the leader has dropped the submission's body, because that limit was reached
	Recalled     bool          // the client has been asked to repeat the submission, and this call only keeps its position
}
