package taskindex

import (
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// newBankWithRequest lets acct-3 wait for the reply slow/2.
func newBankWithRequest(t *testing.T) *indexedState {
	call := func(id, namespace string) *record.Submit {
		return &record.Submit{ID: id, Namespace: namespace, Kind: record.Run, Body: kinds.WithCallFirst(nil, "A.Pay"),
			Options: &record.TaskOptions{Work: "program", Needs: []string{"kind:program"}}}
	}
	f := newBank(t)
	request, reply := call("slow/1", "acct-2"), call("slow/2", "acct-3")
	reply.Options.After, reply.Options.AfterWhen = []string{request.ID}, record.AllFinished
	c := f.report("slow", "")
	c.Submits, c.Replies = []*record.Submit{request, reply}, []string{reply.ID}
	f.apply(c)
	return f
}

func TestCancelledReplyIsAProblemWhileItsObjectWaits(t *testing.T) {
	const problem = "replies that were cancelled (1)"
	for _, end := range []record.Command{
		&record.Retry{ID: "slow/2"}, &record.RemoveTask{ID: "slow/2"}, &record.Submit{ID: "drop", Namespace: "acct-3", Kind: record.Drop},
	} {
		f := newBankWithRequest(t)
		f.apply(&record.Cancel{ID: "slow/2"})
		wantAdvice(t, f, problem, true)
		f.apply(end)
		wantAdvice(t, f, problem, false)
	}
}
