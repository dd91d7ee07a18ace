package taskindex

import (
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler"
)

// newBankWithRequest lets acct-3 wait for the reply slow/2.
func newBankWithRequest(t *testing.T) *indexedState {
	call := func(id, namespace string) *scheduler.Submit {
		return &scheduler.Submit{ID: id, Namespace: namespace, Kind: scheduler.Run, Body: kinds.WithCallFirst(nil, "A.Pay"),
			Options: &scheduler.TaskOptions{Work: "program", Needs: []string{"kind:program"}}}
	}
	f := newBank(t)
	request, reply := call("slow/1", "acct-2"), call("slow/2", "acct-3")
	reply.Options.After, reply.Options.AfterWhen = []string{request.ID}, scheduler.AllFinished
	c := f.report("slow", "")
	c.Submits, c.Replies = []*scheduler.Submit{request, reply}, []string{reply.ID}
	f.apply(c)
	return f
}

func TestCancelledReplyIsAProblemWhileItsObjectWaits(t *testing.T) {
	const problem = "replies that were cancelled (1)"
	for _, end := range []scheduler.Command{
		&scheduler.Retry{ID: "slow/2"}, &scheduler.RemoveTask{ID: "slow/2"}, &scheduler.Submit{ID: "drop", Namespace: "acct-3", Kind: scheduler.Drop},
	} {
		f := newBankWithRequest(t)
		f.apply(&scheduler.Cancel{ID: "slow/2"})
		wantAdvice(t, f, problem, true)
		f.apply(end)
		wantAdvice(t, f, problem, false)
	}
}
