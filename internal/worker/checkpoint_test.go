package worker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
)

// A cell that waits for the leader's reply still ends with its timeout, its cancellation and its
// revocation.
func TestSavingWaitsForTheLeader(t *testing.T) {
	l := start(t, func(s *Setup) { withRealChildren(s); s.Slots = 1 })
	var requests []*api.CheckpointRequest
	l.mu.Lock()
	l.handle = func(m *api.FromWorker) []*api.Instruction {
		requests = append(requests, m.Checkpoints...)
		return nil
	}
	l.mu.Unlock()
	awaitRequest := func(task string) (q *api.CheckpointRequest) {
		l.await("a checkpoint of "+task, func() bool { return len(requests) > 0 && requests[len(requests)-1].Task == task })
		l.mu.Lock()
		defer l.mu.Unlock()
		q, requests = requests[len(requests)-1], nil
		return q
	}
	reply := func(r *api.CheckpointReply) { l.send(&api.Instruction{Do: &api.Instruction_Checkpoint{Checkpoint: r}}) }
	saving := func(task string) *api.Instruction {
		return l.inPrivate(task, `import ("farm"; "fmt"); if err := farm.SaveCheckpoint(1); err != nil { for fmt.Sprint(err) != "farm.SaveCheckpoint: no room" {} }; "done"`)
	}

	slow := saving("slow")
	slow.GetAssign().Timeout = int64(100 * time.Millisecond)
	l.send(slow)
	if c := l.report("slow", 1); !strings.HasPrefix(c.Cause, "timeout") {
		t.Errorf("%v", c)
	}
	l.send(saving("cancelled"))
	awaitRequest("cancelled")
	l.send(stopTask("cancelled"))
	if c := l.report("cancelled", 1); c.Ending != api.Ending_STOPPED {
		t.Errorf("%v", c)
	}
	l.send(saving("voided"))
	late := awaitRequest("voided")
	l.send(voided("voided", 1), saving("refused"))

	first := awaitRequest("refused")
	reply(&api.CheckpointReply{Number: late.Number})
	l.disconnect(false)
	if again := awaitRequest("refused"); again.Number != first.Number {
		t.Errorf("the new stream has %v, the old one had %v", again, first)
	}
	reply(&api.CheckpointReply{Number: first.Number, Wait: 1})
	reply(&api.CheckpointReply{Number: awaitRequest("refused").Number, Error: &api.Error{Message: "no room"}})
	if c := l.report("refused", 1); c.Ending != api.Ending_SUCCESS {
		t.Errorf("%v", c)
	}
}

// The worker would take a frame that follows the response for one of its next attempt.
func TestChildSendsNoCheckpointAfterItsRequest(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := (&connection{}).checkpoint(ctx, 0, []byte("late")); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
