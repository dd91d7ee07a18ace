package tasks

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"farm/api"
)

// A client that may rest for an hour asks again as soon as a call waits, and so leaves a node that has stalled.
func TestCallEndsTheRestOfAClient(t *testing.T) {
	var questions atomic.Int64
	n := startFake(t, func(n *fakeNode, _ *fakeStream, c *api.Call) *api.Reply {
		n.mu.Lock()
		defer n.mu.Unlock()
		if c.GetStatus().GetMembers() && questions.Add(1) == 1 || n.streams > 1 {
			return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{AskAfter: int64(time.Hour)}}}
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := Dial(ctx, n.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for rest := time.Duration(0); rest < time.Minute; time.Sleep(checkInterval / 10) {
		if ctx.Err() != nil {
			t.Fatal("the client does not rest")
		}
		c.conn.mu.Lock()
		if c.conn.resting {
			rest = c.conn.nextCheck(time.Now())
		}
		c.conn.mu.Unlock()
	}
	if _, err := c.conn.do(ctx, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}, true); err != nil {
		t.Fatal(err)
	}
}
