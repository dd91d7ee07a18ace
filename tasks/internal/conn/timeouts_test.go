package conn

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

func TestRetriesWithoutLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var tries atomic.Int32
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetSubmit() != nil && tries.Add(1) < 4 {
				return fake.Failure(api.Code_UNAVAILABLE, "there is no leader")
			}
			return fake.Default(n, st, c)
		})
		c := open(t, n)
		if err := run(t, c); err != nil {
			t.Fatal(err)
		}
		if got := tries.Load(); got != 4 {
			t.Errorf("%d tries", got)
		}
	})
}

func TestNoLeaderForTooLong(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() == nil {
				return fake.Failure(api.Code_UNAVAILABLE, "there is no leader")
			}
			return fake.Default(n, st, c)
		})
		for name, call := range map[string]func(*testing.T, *Conn) error{"short": submit, "long": run} {
			err := call(t, openWithTimeout(t, 400*time.Millisecond, n)) // one client for both would reach refusedTimeout
			if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "there is no leader") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestTriesAnotherNodeWithoutLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		cut := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() == nil {
				return fake.Failure(api.Code_UNAVAILABLE, "there is no leader")
			}
			return fake.Default(n, st, c)
		})
		well := fake.Start(t, fake.Default)
		c := open(t, cut, well)
		if err := run(t, c); err != nil {
			t.Fatal(err)
		}
	})
}

func TestLongTaskExceedsTimeout(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if s := c.GetSubmit(); s != nil {
				time.AfterFunc(time.Second, func() {
					r := fake.Done(s.Id)
					r.Seq = c.Seq
					st.Send(r)
				})
				return nil
			}
			return fake.Default(n, st, c)
		})
		c := openWithTimeout(t, 200*time.Millisecond, n)
		if err := run(t, c); err != nil {
			t.Fatal(err)
		}
	})
}

// TestClientLeavesSilentNode checks that the client leaves a node that answers no calls, although
// it still answers questions for the members.
func TestClientLeavesSilentNode(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		other := fake.Start(t, fake.Default)
		silent := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() != nil {
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Leader: "x", Nodes: []*api.NodeInfo{{Id: "b", Api: other.Addr}}}}}
			}
			return nil
		})
		c := open(t, silent, other)
		begun := time.Now()
		if err := submit(t, c); err != nil {
			t.Fatal(err)
		}
		if len(silent.Calls()) != 1 || time.Since(begun) < stallTimeout {
			t.Errorf("the silent node had %d calls, after %v", len(silent.Calls()), time.Since(begun))
		}
	})
}

// TestClientLeavesDeadNode checks that the client leaves a node that answers nothing, although only
// long calls wait for it.
func TestClientLeavesDeadNode(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		other := fake.Start(t, fake.Default)
		mute := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if len(n.Calls()) == 0 { // it dies with the first call of the user
				return fake.Default(n, st, c)
			}
			return nil
		})
		c := open(t, mute, other)
		if err := run(t, c); err != nil {
			t.Fatal(err)
		}
		if len(mute.Calls()) != 1 {
			t.Errorf("the mute node had %d calls", len(mute.Calls()))
		}
	})
}

// A call that was refused during an election waits behind the other inputs of its client, for
// longer than the timeout.
func TestRefusalExpiresWhenInputsAreAccepted(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var refused atomic.Bool
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetSubmit() != nil && !refused.Swap(true) {
				return fake.Failure(api.Code_UNAVAILABLE, "there is no leader")
			}
			time.Sleep(50 * time.Millisecond)
			return fake.Default(n, st, c)
		})
		c := openWithTimeout(t, 300*time.Millisecond, n)
		ended := make(chan error, 20)
		for range cap(ended) {
			msg := submission("t", false)
			msg.GetSubmit().Work = &api.Work{Source: strings.Repeat("x", maxBatchBytes)}
			if _, err := c.Start(t.Context(), msg, true, func(_ *api.Reply, err error) { ended <- err }); err != nil {
				t.Fatal(err)
			}
		}
		for range cap(ended) {
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}
	})
}
