package route

import (
	"io"
	"slices"
	"testing"

	"farm/internal/api"
)

// lostLeader takes calls, and ends the stream without an answer.
type lostLeader struct{ api.Farm_DoClient }

func (lostLeader) Send(*api.Calls) error       { return nil }
func (lostLeader) Recv() (*api.Replies, error) { return nil, io.EOF }

func TestCallsKeepTheirOrderWithoutALeader(t *testing.T) {
	var calls []*Call
	for seq := range uint64(40) {
		c := &Call{Call: &api.Call{Seq: seq, Op: &api.Call_GetJob{GetJob: &api.GetJob{}}}}
		if seq%3 == 0 { // a large call
			c.releaseCredit = func() {}
		}
		calls = append(calls, c)
	}
	f := &forwarder{}
	link := &leaderLink{forwarder: f, stream: lostLeader{}, cancel: func() {}, pending: map[uint64]*Call{}}
	link.send(calls)
	link.receive()
	if !slices.Equal(f.calls, calls) {
		t.Error("the unanswered calls return in another order")
	}

	f = &forwarder{}
	f.add(calls[2])
	f.putBack(calls[:2])
	if !slices.Equal(f.calls, calls[:3]) {
		t.Error("a new call overtakes those that are put back")
	}
}
