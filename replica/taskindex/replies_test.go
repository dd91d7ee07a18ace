package taskindex

import (
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler"
)

// The status advises cancelling a stuck group only if no object needs its tasks.
func TestWaitingGroupsCountReplies(t *testing.T) {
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
	var needed uint64
	for _, g := range f.ask(overviewCall, nil).GetOverview().GetWaiting() {
		needed += g.Timers
	}
	if needed != 2 {
		t.Errorf("objects need %d waiting tasks, want a timer and a reply", needed)
	}
}
