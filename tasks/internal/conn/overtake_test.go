package conn

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// Urgent calls pass a submission that the node leaves waiting. The cancellation of that very task
// follows it.
func TestUrgentCallsOvertakeInputs(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		single := grpc.UnaryInterceptor(func(_ context.Context, q any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
			if q.(*api.Call).GetCancel().GetId() == "large" {
				return &api.Reply{Error: &api.Error{Code: api.Code_NOT_FOUND}}, nil
			}
			return &api.Reply{}, nil
		})
		node := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus().GetMembers() {
				return fake.Default(n, st, c)
			}
			if c.GetSubmit() != nil {
				time.Sleep(time.Second)
			}
			return &api.Reply{}
		}, single)
		c := open(t, node)
		large := &api.Submit{Id: "large", Work: &api.Work{Source: strings.Repeat("x", largeCall)}}
		synctest.Wait()
		if _, err := c.Start(t.Context(), &api.Call{Op: &api.Call_Submit{Submit: large}}, false, func(*api.Reply, error) {}); err != nil {
			t.Fatal(err)
		}
		for _, msg := range []*api.Call{
			{Op: &api.Call_Status{Status: &api.GetStatus{}}},
			{Op: &api.Call_Cancel{Cancel: &api.Cancel{Id: "other"}}},
			{Op: &api.Call_CancelJob{CancelJob: &api.CancelJob{Id: "job"}}},
			{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: "job"}}},
			{Op: &api.Call_RemoveJob{RemoveJob: &api.RemoveJob{Id: "job"}}},
			{Op: &api.Call_Cancel{Cancel: &api.Cancel{Id: "large"}}},
			{Op: &api.Call_Status{Status: &api.GetStatus{}}}, // the stream is free again
		} {
			if _, err := c.Do(t.Context(), msg, false); err != nil {
				t.Fatal(err)
			}
		}
		if calls := node.Calls(); len(calls) != 3 || calls[1].GetCancel().GetId() != "large" {
			t.Errorf("the stream has brought %v", calls)
		}
	})
}
