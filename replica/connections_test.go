package replica

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/agent/leaderstream"
	"farm/internal/agent/leaderstream/uplink"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/replica/internal/dispatch"
	"farm/replica/internal/peers"
	"farm/scheduler/record"
	"farm/tasks"
)

// A restore creates a farm with a new ID at the old address, with the same secret or another one.
func TestWorkersEndWhenAnotherFarmReplacesTheirs(t *testing.T) {
	for _, secret := range []string{"same", "new"} {
		t.Run(secret, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				c := startWithoutWork(newFakeCluster(t))
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				link := c.link("m", c.token(tasks.TokenOptions{Role: tasks.RoleWorker}), record.NewestLevel)
				first, hangUp := context.WithCancel(ctx)
				_, err := link.Dial(first)
				hangUp()
				c.must(err)
				mux, served := tasks.NewMux(), make(chan error, 1)
				tasks.Declare[int, int]("echo", tasks.Task{}).Handle(mux, func(_ context.Context, n int) (int, error) { return n, nil })
				go func() { served <- c.admin.Serve(ctx, mux, tasks.WorkerOptions{}) }()
				_, err = tasks.Declare[int, int]("echo", tasks.Task{}).Call(ctx, c.admin, 1)
				c.must(err)

				c.stop(0)
				c.cfg[0].Data = t.TempDir()
				if secret == "new" {
					c.cfg[0].Token = new(credential.NewFounder())
				}
				c.start(0)
				const want = "as after a restore from a backup: start the worker again"
				began := time.Now()
				if _, err := link.Dial(ctx); uplink.Refusal(err) == nil || !strings.Contains(err.Error(), want) || time.Since(began) < 30*time.Second {
					t.Errorf("the worker machine after %v: %v", time.Since(began), err)
				}
				if err := <-served; !errors.Is(err, tasks.ErrDenied) || !strings.Contains(err.Error(), want) {
					t.Errorf("the worker for handlers: %v", err)
				}
			})
		})
	}
}

func TestSlowAndSilentConnectionOutlastsTheLongestLease(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startWithoutWork(newFakeCluster(t))
		raw, err := hosts.Dial(t.Context(), c.cfg[0].Listen)
		c.must(err)
		defer raw.Close()
		conn, err := c.secret.Handshake(t.Context(), raw)
		c.must(err)
		time.Sleep(10 * time.Second) // the machine is overloaded
		const prefaceAndSettings = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
		_, err = io.WriteString(conn, prefaceAndSettings)
		c.must(err)
		began := time.Now()
		c.must(conn.SetReadDeadline(began.Add(2 * time.Minute)))
		_, err = io.Copy(io.Discard, conn)
		if stayed := time.Since(began); stayed <= leaderstream.MaxPace*dispatch.LeaseTime || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection has stayed for %v: %v", stayed, err)
		}
	})
}

// The goroutines of a node can still ask other nodes while it stops. faketime.Test fails if a
// connection remains.
func TestStoppedNodeOpensNoConnection(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		stopped := c.nodes[0]
		c.stop(0)
		if _, err := stopped.peers.Info(t.Context(), peers.Peer{ID: c.cfg[1].ID, Address: c.cfg[1].Listen}); status.Code(err) != codes.Unavailable {
			t.Errorf("the question of a stopped node: %v, want the code Unavailable", err)
		}
	})
}
