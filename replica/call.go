package replica

import (
	"time"

	"farm/api"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/scheduler"
)

// call is the request of a client, with the function that sends the answer. reply must be
// called exactly once and must not block. Any goroutine may call it. If the client's stream has
// ended, the call needs no answer.
type call struct {
	*api.Call
	stream     *stream          // the client's stream; nil if the call does not depend on one
	limited    *scheduler.Token // token of the call if it has patterns; set by authorize
	reply      func(*api.Reply)
	waitsUntil time.Time // end of the wait for a leader; zero before that wait
	roomWait   *roomWait // of a submission that may wait for room; set by the leader
}

// fail answers a call with an error.
func (c *call) fail(code api.Code, format string, args ...any) {
	c.failWith(errs.API(code, format, args...))
}

// failWith is fail for an error that exists.
func (c *call) failWith(e *api.Error) { c.reply(&api.Reply{Seq: c.Seq, Error: e}) }

// refuse answers a call with the reason why the scheduler refused its command.
func (c *call) refuse(r scheduler.Result) {
	c.fail(apiconv.Code(r.Code), "%s", r.Detail)
}

// request returns a command as the request of the call's token.
func (c *call) request(cmd scheduler.Command) scheduler.Command {
	return scheduler.WithToken(c.By, cmd)
}

// roomWait describes the wait of a submission for room.
type roomWait struct {
	since, until time.Time
	why          string      // message of the scheduler that refused the submission
	timer        *time.Timer // fires at until; nil until the submission enters the room
}
