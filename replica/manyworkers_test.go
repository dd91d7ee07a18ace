package replica

import (
	"context"
	"fmt"
	"testing"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/dispatch"
	"farm/replica/internal/streams"
)

// attachMany opens the streams of workers that send nothing after their Hello.
func attachMany(ctx context.Context, t *testing.T, n *Node, count int, prefix string) (list []api.Workers_AttachClient) {
	c := connectTo(t, n.API())
	for i := range count {
		s, err := api.NewWorkersClient(c).Attach(ctx)
		if err == nil {
			err = s.Send(&api.FromWorker{Hello: &api.Hello{Worker: fmt.Sprint(prefix, i), Incarnation: 1, Slots: 1, Has: []string{"handler:h"}}})
		}
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, s)
	}
	return list
}

func TestManyWorkersSlowTheSignsOfLife(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		n := startFakeNode(t, t.TempDir())
		members := func() *api.Status {
			return dial(t, n.API()).call(&api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{Members: true}}}).GetStatus()
		}
		next := func(s api.Workers_AttachClient) *api.Instruction {
			m, err := s.Recv()
			if err != nil {
				t.Fatal(err)
			}
			return m.Instructions[0]
		}
		first := attachMany(testContext(t), t, n, 1, "first")[0]
		if w, s := next(first).GetWelcome(), members(); w.GetBeat() != int64(streams.BeatTime) || s.AskAfter != int64(time.Second) {
			t.Errorf("with few workers: %v, %v", w, s)
		}
		attachMany(testContext(t), t, n, leaderstream.FewWorkers+50, "further")
		if p := next(first).GetPace(); p.GetBeat() != int64(2*streams.BeatTime) || p.GetLease() != int64(2*dispatch.LeaseTime) {
			t.Errorf("with many workers: %v", p)
		}
		if s := members(); s.AskAfter != int64(2*time.Second) || len(s.Workers) > 0 || len(s.Nodes) != 1 || s.Leader != n.ID() || s.Cluster == "" {
			t.Errorf("the members: %v", s)
		}
	})
}
