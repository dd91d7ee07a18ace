package replica

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/base/net/slowlink/slowlinktest"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// dialSlowly starts a node and returns a client whose link carries rate bytes per second.
func dialSlowly(t *testing.T, rate int) *tasks.Client {
	t.Helper()
	address := freeAddr(t)
	n := startConfigured(t, Config{Data: t.TempDir(), Listen: address, Advertise: slowlinktest.Proxy(t, address, rate), NoWork: true, Logger: testLogger(t)})
	c, err := tasks.Options{Timeout: 10 * time.Second}.Dial(testContext(t), n.API())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// The value travels in chunks, and needs longer than a node may be silent.
func TestSlowLinkCarriesVariable(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		ns := dialSlowly(t, 400<<10).Namespace("slow")
		value, rnd := make([]byte, 1600<<10), rand.New(rand.NewPCG(1, 2))
		for i := range value {
			value[i] = 'a' + byte(rnd.IntN(26))
		}
		if err := ns.Set(testContext(t), "x", string(value)); err != nil {
			t.Fatal(err)
		}
		var got string
		if err := ns.Get(testContext(t), "x", &got); err != nil || !slices.Equal([]byte(got), value) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
	})
}

// Submission, assignment, report and answer each need longer than a lease.
func TestSlowLinkCarriesTask(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := dialSlowly(t, 128<<10)
		mux := tasks.NewMux()
		tasks.Declare[string, string]("echo", tasks.Task{}).Handle(mux, func(_ context.Context, s string) (string, error) { return s, nil })
		ctx, cancel := context.WithCancel(testContext(t))
		var serving sync.WaitGroup
		defer serving.Wait()
		defer cancel()
		serving.Go(func() { _ = c.Serve(ctx, mux, tasks.WorkerOptions{Logger: testLogger(t)}) })
		input := `"` + strings.Repeat("x", 430<<10) + `"`
		i, err := c.Run(ctx, tasks.Task{Handler: "echo", Input: []byte(input)})
		if err != nil {
			t.Fatal(err)
		}
		if i.Attempt != 1 || string(i.Value) != input {
			t.Errorf("attempt %d returned %d bytes", i.Attempt, len(i.Value))
		}
	})
}
