package conn

import (
	"errors"
	"strings"
	"testing"

	"farm/api"
	"farm/internal/dev/faketime"
	"farm/tasks/internal/fake"
)

// A farm below level 3 would run work of a stated kind as a cell, so the client does not send it.
func TestOldFarmGetsNoStatedKind(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := open(t, fake.Start(t, func(_ *fake.Node, _ *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() == nil {
				t.Errorf("the farm has received %v", c)
			}
			return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Level: 2}}}
		}))
		task := &api.Submit{Kind: "handler"}
		for _, call := range []*api.Call{{Op: &api.Call_Submit{Submit: task}}, {Op: &api.Call_PutSchedule{PutSchedule: &api.PutSchedule{Schedule: &api.Schedule{Task: task}}}}} {
			if _, err := c.Do(testContext(t), call, false); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "feature level 3") {
				t.Errorf("%v: %v", call, err)
			}
		}
	})
}

// The client's node has not applied the newest level, but the leader has.
func TestOnlyTheLeaderDeniesALevel(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := open(t, fake.Start(t, func(_ *fake.Node, _ *fake.Stream, c *api.Call) *api.Reply {
			if c.Stale {
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Level: 2}}}
			}
			return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Level: 3}}}
		}))
		if err := c.CheckLevel(testContext(t), &api.Submit{Kind: "command"}); err != nil {
			t.Error(err)
		}
	})
}
