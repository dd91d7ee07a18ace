package replica

import (
	"fmt"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A cancellation ends a submission that may wait for room, wherever the submission is at that
// moment.
func TestCancelWhileWaitingForRoom(t *testing.T) {
	tier.Nightly(t)
	n := startNode(t, t.TempDir())
	eventually(t, "the newest level", func() bool { return n.store.Level() == record.NewestLevel })
	submit := func(id string) *api.Call {
		return &api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: id, Namespace: "full", Needs: []string{"absent"},
			Work: &api.Work{Source: "1"}, RoomWait: int64(time.Hour)}}}
	}
	cancel := func(id string) *api.Call { return &api.Call{Op: &api.Call_Cancel{Cancel: &api.Cancel{Id: id}}} }
	// send passes calls to the node in one message, so that they are in the log at the same time.
	send := func(message ...*api.Call) (replies []chan *api.Reply) {
		var calls []*route.Call
		for _, x := range message {
			reply := make(chan *api.Reply, 1)
			calls, replies = append(calls, &route.Call{Call: x, Reply: func(r *api.Reply) { reply <- r }}), append(replies, reply)
		}
		n.router.Handle(calls)
		return replies
	}
	expect := func(t *testing.T, reply chan *api.Reply, want string) {
		t.Helper()
		select {
		case r := <-reply:
			if got := r.GetTask().GetState() + r.GetError().GetMessage(); got != want {
				t.Fatalf("the reply is %q, want %q", got, want)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("no reply, want %q", want)
		}
	}
	waiting := func(t *testing.T, count int64) {
		t.Helper()
		eventually(t, "waiting submissions", func() bool { return n.service.Waiting() == count })
	}
	live := func(id string) (live bool) {
		n.store.FSM.View(func(s *scheduler.State) { live = s.IsLive(id) })
		return live
	}
	batch := make([]*api.Call, 1000)
	for first := 0; first < record.MaxNamespaceQueue; first += len(batch) {
		for i := range batch {
			batch[i] = submit(fmt.Sprint("t", first+i))
		}
		expect(t, send(batch...)[len(batch)-1], "queued")
	}

	t.Run("in the log", func(t *testing.T) {
		replies := send(submit("a"), cancel("a"))
		expect(t, replies[1], "cancelled")
		expect(t, replies[0], "task a was cancelled while it waited for room")
	})
	t.Run("sent twice", func(t *testing.T) {
		replies := send(submit("b"), submit("b"))
		waiting(t, 2)
		expect(t, send(cancel("b"))[0], "cancelled")
		for _, reply := range replies {
			expect(t, reply, "task b was cancelled while it waited for room")
		}
	})
	t.Run("behind another one", func(t *testing.T) {
		send(submit("first"))
		waiting(t, 1)
		expect(t, send(submit("second"), cancel("second"))[0], "task second was cancelled while it waited for room")
		expect(t, send(cancel("first"))[0], "cancelled")
	})
	t.Run("repeated after it was accepted", func(t *testing.T) {
		other := send(submit("c"))[0]
		waiting(t, 1)
		expect(t, send(submit("t0"), cancel("t0"))[1], "cancelled")
		if live("t0") {
			t.Fatal("the task is still queued")
		}
		expect(t, other, "queued")
	})
	t.Run("while it gets room", func(t *testing.T) {
		for i := 1; i <= 20; i++ {
			id := fmt.Sprint("d", i)
			submitted := send(submit(id))[0]
			waiting(t, 1)
			expect(t, send(cancel(fmt.Sprint("t", i)))[0], "cancelled")
			expect(t, send(cancel(id))[0], "cancelled")
			<-submitted
			if live(id) {
				t.Fatalf("task %s is queued", id)
			}
			expect(t, send(submit(fmt.Sprint("e", i)))[0], "queued")
		}
	})
}
