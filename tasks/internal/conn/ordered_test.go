package conn

import (
	"slices"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

func TestLackOfRoomStopsOnlyItsNamespace(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		exists := map[string]bool{"": true}
		c := open(t, fake.Start(t, func(_ *fake.Node, _ *fake.Stream, c *api.Call) *api.Reply {
			task := c.GetSubmit()
			switch {
			case c.GetStatus() != nil:
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{}}}
			case task == nil:
				return fake.Failure(api.Code_NOT_FOUND, "no such task")
			case !exists[task.Follows]:
				return fake.Failure(api.Code_NOT_FOUND, "too early")
			case task.Id == "a2":
				return &api.Reply{Error: &api.Error{Code: api.Code_LIMIT, Reason: api.Reason_NO_ROOM}}
			}
			exists[task.Id] = true
			return fake.Done(task.Id)
		}))
		var calls []*api.Call
		for _, id := range []string{"a1", "a2", "a3", "b1", "b2", "a4"} {
			call := submission(id, false)
			call.GetSubmit().Namespace = id[:1]
			calls = append(calls, call)
		}
		var accepted []string
		err := c.DoAll(testContext(t), calls, func(i int, _ *api.Reply) { accepted = append(accepted, calls[i].GetSubmit().Id) })
		if !RefusedFor(err, api.Reason_NO_ROOM) || !slices.Equal(accepted, []string{"a1", "b1", "b2"}) {
			t.Errorf("the farm has accepted %v, with the error %v", accepted, err)
		}
	})
}
