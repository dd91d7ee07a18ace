package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"farm/tasks"
)

func TestStatusOutlastsAnElection(t *testing.T) {
	for _, c := range []struct {
		majority, answered bool
		election           time.Duration
	}{
		{majority: true, election: time.Second, answered: true},
		{majority: true, election: time.Minute},
		{majority: false, election: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), viewsTime)
			defer cancel()
			nodes := []tasks.NodeStatus{{ID: "n1"}, {ID: "n2"}, {ID: "n3", Reachable: c.majority}}
			views := []tasks.NodeView{{}, {ID: "n2", Status: &tasks.Status{Nodes: nodes}}}
			got := make(chan statusResult, 1)
			defer time.AfterFunc(c.election, func() { got <- statusResult{} }).Stop()
			if _, answered := awaitElection(ctx, views, got); answered != c.answered {
				t.Errorf("%+v: answered is %v", c, answered)
			}
		})
	}
}
