package attempts

import (
	"fmt"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/superstep"
)

// The leader counts the direct messages of a superstep only after its end. If each message sends
// hundreds of further ones, the worker's memory would be full before that. So the worker fails a
// call whose messages the log would refuse too.

// maxLimitCause is the greatest length of the error of such a call, in bytes.
const maxLimitCause = 1000

// sentCounts counts the subtasks that calls have sent in a superstep.
type sentCounts struct {
	all int
	// byReceiver is nil until the superstep has so many subtasks that one receiver can be full.
	byReceiver map[string]int
	refusal    string // empty until a call has exceeded a limit
}

func (c *sentCounts) reset() { *c = sentCounts{} }

// refuseFlood counts the subtasks of a successful call, and makes its report a failure if they
// exceed a limit.
//
// That failure drops the round, so the later calls of the superstep fail too if they send anything.
// The messages of earlier calls are dropped, because a report with so many messages would lose the
// store interval, and hide the error.
func (f *fastPath) refuseFlood(r *Report) {
	counts := &f.sentCounts
	if counts.refusal == "" {
		counts.refusal = counts.add(r.Submits, f.members)
	}
	if counts.refusal == "" {
		return
	}
	r.failAtLimit(counts.refusal)
	for _, m := range f.members {
		m.sent, m.directMessages = nil, nil
	}
}

// add counts the subtasks of a call, and describes the limit that they exceed. Otherwise it returns
// "".
func (c *sentCounts) add(subtasks []*api.Submit, members []*member) string {
	c.all += len(subtasks)
	if c.all <= superstep.MaxReceived { // no receiver can be full yet
		return ""
	}
	if c.byReceiver == nil {
		c.byReceiver = map[string]int{}
		// Catch up with the earlier calls of the superstep.
		for _, m := range members {
			c.count(m.sent)
		}
	}
	const remedy = "which is the limit: unless they multiply by mistake, spread them over more "
	switch full := c.count(subtasks); {
	case full != "":
		return fmt.Sprintf("%d messages wait for namespace %s, "+remedy+"receivers or rounds, or join them", superstep.MaxReceived, full)
	case c.all > superstep.MaxSent:
		return fmt.Sprintf("%d messages wait for their wave, "+remedy+"rounds, or join them", superstep.MaxSent)
	}
	return ""
}

// count adds subtasks to byReceiver, and returns one of their receivers that has too many, or "".
func (c *sentCounts) count(subtasks []*api.Submit) (full string) {
	for _, subtask := range subtasks {
		isTimer := subtask.Delay != 0 || subtask.At != 0
		if subtask.Namespace == "" || isTimer { // it waits in no namespace queue
			continue
		}
		c.byReceiver[subtask.Namespace]++
		if full == "" && c.byReceiver[subtask.Namespace] > superstep.MaxReceived {
			full = subtask.Namespace
		}
	}
	return full
}

// failAtLimit replaces the success in the report of a call by a failure without retries. Only its
// output stays.
func (r *Report) failAtLimit(message string) {
	r.release()
	message = text.Clip(text.Valid(message), maxLimitCause)
	old := r.Outcome
	o := &api.Outcome{Stdout: old.GetStdout(), Stderr: old.GetStderr(), Error: &api.TaskError{Kind: "limit", Message: message}}
	*r = Report{Complete: &api.Complete{Ending: api.Ending_PERMANENT, Cause: "limit: " + message, Outcome: o, Usage: r.Usage}}
}
