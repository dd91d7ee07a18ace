package replica

import (
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
)

// Without a majority, a node reports itself and the members that answer it.
func TestStatusWithoutMajority(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.stop(1)
		c.stop(2)
		cl := dial(t, c.nodes[0].API())
		var s *api.Status
		eventually(t, "the node knows no leader", func() bool {
			s = cl.call(&api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{Own: true}}}).GetStatus()
			return s != nil && s.Leader == ""
		})
		if s.Asked != "n1" || len(s.Nodes) != 3 {
			t.Fatalf("%v", s)
		}
		for _, n := range s.Nodes {
			if n.Reachable != (n.Id == "n1") || n.Api == "" {
				t.Errorf("%v", n)
			}
		}
	})
}
