package service

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/replica/internal/route"
	"farm/scheduler/record"
)

// The waiting room keeps a limited number of bytes. All submissions still leave it with their work,
// and in their order.
func TestWaitingRoomRecallsLargeSubmissions(t *testing.T) {
	const count = 100
	sources := []string{strings.Repeat("x", 1<<20), "small"}
	r := newWaitingRoom()
	submit := func(i uint64) {
		s := &api.Submit{Id: fmt.Sprint(i), RoomWait: int64(time.Hour), Work: &api.Work{Source: sources[i%2]}}
		r.add(&route.Call{Call: &api.Call{Seq: i, Op: &api.Call_Submit{Submit: s}}, RoomWait: newRoomWait(s, record.Submit{})}, "full")
	}
	for i := range uint64(count) {
		submit(i)
	}
	var kept int64
	for _, c := range r.lines[lineKey{queue: record.DefaultQueue}] {
		kept += c.DataBytes()
	}
	if kept > route.MaxKeptRequestBytes {
		t.Errorf("the room keeps %d bytes", kept)
	}
	var next uint64
	take := func() (recalled []*route.Call) {
		ready, recalled := r.takeDue(func(*record.Submit) int { return 7 }, time.Now())
		for _, c := range ready {
			if source := c.GetSubmit().GetWork().GetSource(); c.Seq != next || source != sources[next%2] {
				t.Fatalf("submission %d with %d bytes has the turn of %d", c.Seq, len(source), next)
			}
			next++
		}
		return recalled
	}
	for range count {
		for _, c := range append(take(), take()...) { // the client is slower than the waiting room
			submit(c.Seq)
		}
	}
	if next != count || r.waiting.Load() != 0 || r.bytes != 0 {
		t.Errorf("%d submissions have left, and %d with %d bytes remain", next, r.waiting.Load(), r.bytes)
	}
}
