package tasks

import (
	"context"
	"testing"
	"time"

	"go.uber.org/goleak"

	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func dialFake(t *testing.T, o Options, nodes ...*fake.Node) *Client {
	t.Helper()
	faketime.Require(t)
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr)
	}
	c, err := o.Dial(testContext(t), addrs...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// testContext returns a context that ends after 20 seconds of the fake clock.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// expiringContext returns a context with a deadline after d. It ends only when the test calls
// expire, as if its timer were late.
func expiringContext(t *testing.T, d time.Duration) (_ context.Context, expire func()) {
	ctx, cancel := context.WithCancel(testContext(t))
	t.Cleanup(cancel)
	return lateContext{ctx, time.Now().Add(d)}, cancel
}

type lateContext struct {
	context.Context
	deadline time.Time
}

func (c lateContext) Deadline() (time.Time, bool) { return c.deadline, true }

func (c lateContext) Err() error {
	if c.Context.Err() != nil {
		return context.DeadlineExceeded
	}
	return nil
}
