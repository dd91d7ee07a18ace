package conn

import (
	"context"
	"testing"
	"time"

	"go.uber.org/goleak"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// open returns a connection to the nodes that is closed with the test.
func open(t *testing.T, nodes ...*fake.Node) *Conn {
	t.Helper()
	return openWithTimeout(t, 30*time.Second, nodes...)
}

func openWithTimeout(t *testing.T, timeout time.Duration, nodes ...*fake.Node) *Conn {
	t.Helper()
	faketime.Require(t)
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr)
	}
	d, err := NewDialer(func() (*credential.Token, error) { return nil, nil })
	if err != nil {
		t.Fatal(err)
	}
	c, err := Open(testContext(t), addrs, timeout, d)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// testContext returns a context that ends after a minute of the fake clock.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func submission(id string, wait bool) *api.Call {
	return &api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: id, Wait: wait}}}
}

// submit makes a short call.
func submit(t *testing.T, c *Conn) error {
	_, err := c.Do(testContext(t), submission("t", false), false)
	return err
}

// run makes a long call.
func run(t *testing.T, c *Conn) error {
	_, err := c.Do(testContext(t), submission("t", true), true)
	return err
}
