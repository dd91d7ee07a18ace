package conn

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// leveledFarm has the members n1 and n2, and a level that can rise. The client's node is n1.
type leveledFarm struct {
	level     atomic.Uint64
	behind    uint64 // if not 0, the level that the client's node has applied
	supported uint64 // by n2; 0 if it is silent
}

func startAtLevel(t *testing.T, f *leveledFarm, level uint64) *fake.Node {
	f.level.Store(level)
	return fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
		if c.GetStatus() == nil {
			return fake.Default(n, st, c)
		}
		s := &api.Status{Level: f.level.Load()}
		switch {
		case !c.Stale:
			s.Nodes = []*api.NodeInfo{
				{Id: "n1", Reachable: true, Level: api.FloorLevel},
				{Id: "n2", Reachable: f.supported > 0, Level: f.supported},
			}
		case f.behind > 0:
			s.Level = f.behind
		}
		return &api.Reply{Result: &api.Reply_Status{Status: s}}
	})
}

// submittedTo returns the IDs of the tasks that a node has received.
func submittedTo(n *fake.Node) (ids []string) {
	for _, c := range n.Calls() {
		if s := c.GetSubmit(); s != nil {
			ids = append(ids, s.Id)
		}
	}
	return ids
}

func TestOldFarmIsRefusedUntilItsUpgrade(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := &leveledFarm{supported: api.FloorLevel - 1}
		n := startAtLevel(t, f, api.FloorLevel-1)
		c, began := open(t, n), time.Now()
		first, later := submit(t, c), run(t, c)
		_, ofStream := c.Current(testContext(t))
		_, _, ofWorker := c.WorkerAddresses(testContext(t))
		for _, err := range []error{first, later, ofStream, ofWorker} {
			if !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "upgrade its nodes (n2)") {
				t.Errorf("the refusal is %v", err)
			}
		}
		if ids := submittedTo(n); len(ids) > 0 || time.Since(began) > 0 {
			t.Errorf("the refusals have taken %v, and the farm has received %q", time.Since(began), ids)
		}
		if _, err := c.Do(testContext(t), &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}, false); err != nil {
			t.Errorf("the status: %v", err)
		}

		f.level.Store(api.FloorLevel)
		time.Sleep(2 * maxBackoff)
		if err := submit(t, c); err != nil {
			t.Errorf("after the upgrade: %v", err)
		}
	})
}

func TestOnlyTheLeaderDeniesALevel(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		if err := submit(t, open(t, startAtLevel(t, &leveledFarm{behind: 1}, api.FloorLevel))); err != nil {
			t.Error(err)
		}
	})
}

// A new farm is at level 1 until its leader has heard from all members.
func TestCallsWaitForARisingLevelInTheirOrder(t *testing.T) {
	for _, supported := range []uint64{0, api.FloorLevel} {
		faketime.Test(t, func(t *testing.T) {
			f := &leveledFarm{supported: supported}
			n := startAtLevel(t, f, 1)
			c := open(t, n)
			time.AfterFunc(10*time.Second, func() {
				if ids := submittedTo(n); len(ids) > 0 {
					t.Errorf("the farm has received %q at level 1", ids)
				}
				f.level.Store(api.FloorLevel)
			})
			var calls []*api.Call
			for _, id := range strings.Split("abcdefgh", "") {
				calls = append(calls, submission(id, false))
			}
			err := c.DoAll(testContext(t), calls, func(int, *api.Reply) {})
			if got := strings.Join(submittedTo(n), ""); err != nil || got != "abcdefgh" {
				t.Errorf("the farm has received %q; the error is %v", got, err)
			}
		})
	}
}

func TestSilentMemberHoldsTheLevelDown(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := open(t, startAtLevel(t, &leveledFarm{}, 1))
		for _, err := range []error{submit(t, c), run(t, c)} {
			if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "start or upgrade all nodes") {
				t.Errorf("the error is %v", err)
			}
		}
	})
}

// The first node has restarted without its state, and finds no leader.
func TestHeldCallsLeaveANodeWithoutALeader(t *testing.T) {
	for _, statesLevel := range []bool{true, false} {
		faketime.Test(t, func(t *testing.T) {
			lonely := fake.Start(t, func(_ *fake.Node, _ *fake.Stream, c *api.Call) *api.Reply {
				if c.Stale && statesLevel {
					return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Level: 1}}}
				}
				return fake.Failure(api.Code_UNAVAILABLE, "there is no leader")
			})
			if err := submit(t, open(t, lonely, fake.Start(t, fake.Default))); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestLevelNeedsNoCallOfItsOwn(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		c := open(t, fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			calls.Add(1)
			return fake.Default(n, st, c)
		}))
		if err := errors.Join(submit(t, c), submit(t, c)); err != nil || calls.Load() != 3 {
			t.Errorf("%d calls, want two and the question for the members; the error is %v", calls.Load(), err)
		}
	})
}

func TestStreamsStateTheLevel(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var streamContext atomic.Pointer[context.Context]
		record := func(server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
			streamContext.Store(new(s.Context()))
			return serve(server, s)
		}
		if err := submit(t, open(t, fake.Start(t, fake.Default, grpc.StreamInterceptor(record)))); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(metadata.ValueFromIncomingContext(*streamContext.Load(), "user-agent"), ",")
		if want := fmt.Sprintf("farm-level/%d ", api.NewestLevel); !strings.HasPrefix(got, want) {
			t.Errorf("the user agent is %q, want the prefix %q", got, want)
		}
	})
}
