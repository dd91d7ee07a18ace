package moved

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// largeBytes is the size of a value that needs many log entries.
const largeBytes = 20_000_000

// makeLarge is a cell that sets x to random bytes.
var makeLarge = fmt.Sprintf(`import "math/rand"
x := make([]byte, %d)
rand.New(rand.NewSource(7)).Read(x)`, largeBytes)

// connections contains one connection to each node.
type connections struct {
	t    *testing.T
	list []*grpc.ClientConn
}

func connect(t *testing.T, c *localfarm.Cluster) *connections {
	w := &connections{t: t}
	for i := range c.Addrs() {
		conn, err := c.Connect(i)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		w.list = append(w.list, conn.ClientConn)
	}
	return w
}

// manifest returns the list of the chunks of variable x.
func (w *connections) manifest(ctx context.Context, ns string) *api.Manifest {
	w.t.Helper()
	for ctx.Err() == nil {
		for _, conn := range w.list {
			r, err := api.NewFarmClient(conn).One(ctx, &api.Call{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: ns, Items: true}}})
			if err != nil || r.Error != nil {
				continue
			}
			for _, it := range r.GetNamespace().GetStored() {
				if it.Key == "v/x" && it.Parts != nil {
					return it.Parts
				}
			}
			w.t.Fatalf("variable x of %s is not stored in chunks", ns)
		}
		time.Sleep(20 * time.Millisecond)
	}
	w.t.Fatal(ctx.Err())
	return nil
}

// leader returns the position of the leader among the nodes.
func leader(t *testing.T, c *localfarm.Cluster, cl *tasks.Client) int {
	t.Helper()
	s, err := cl.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range c.Nodes() {
		if n.ID == s.Leader {
			return i
		}
	}
	t.Fatalf("leader %q is not a node of this farm", s.Leader)
	return 0
}

// awaitChunk waits until the farm has received a chunk of a value.
func (w *connections) awaitChunk(ctx context.Context, hash []byte) {
	w.t.Helper()
	for ctx.Err() == nil {
		for _, conn := range w.list {
			r, err := api.NewPartsClient(conn).Offer(ctx, &api.OfferParts{Hashes: hash})
			if err == nil && r.Error == nil && len(r.Hashes) == 0 {
				return
			}
		}
		time.Sleep(time.Millisecond)
	}
	w.t.Fatalf("the farm did not receive the chunk: %v", ctx.Err())
}

// TestKillWithLargeValue kills the leader, or the node that runs the task, while a value of
// 20 MB is uploaded or after its last chunk has arrived. The task must take effect once, its
// value must be the same as without a kill, and the replicas must agree.
func TestKillWithLargeValue(t *testing.T) {
	tier.Nightly(t)
	c, cl := start(t)
	ctx := limited(t, 4*time.Minute)
	w := connect(t, c)
	// Compute the expected chunks without a kill. Then remove them, so that they must be
	// uploaded again.
	if _, err := cl.Namespace("still").Exec(ctx, makeLarge); err != nil {
		t.Fatal(err)
	}
	want := w.manifest(ctx, "still")
	if err := cl.Namespace("still").Drop(ctx); err != nil {
		t.Fatal(err)
	}
	rounds := []struct {
		victim string // leader or worker
		all    bool   // kill after the last chunk, not after the first
	}{{"leader", false}, {"leader", true}, {"worker", false}}
	for i, r := range rounds {
		ns := cl.Namespace(fmt.Sprint("n", i))
		if err := ns.Set(ctx, "runs", 0); err != nil {
			t.Fatal(err)
		}
		task, err := cl.Submit(ctx, tasks.Task{Namespace: ns.Name(), Source: makeLarge + "\nruns++"})
		if err != nil {
			t.Fatal(err)
		}
		hash := want.Hashes[:chunk.HashBytes]
		if r.all {
			hash = want.Hashes[len(want.Hashes)-chunk.HashBytes:]
		}
		w.awaitChunk(ctx, hash)
		at := leader(t, c, cl)
		info, err := task.Get(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if r.victim == "worker" {
			for j, n := range c.Nodes() {
				if n.ID == info.Worker {
					at = j
				}
			}
		}
		if err := c.Kill(at); err != nil {
			t.Fatal(err)
		}
		done, err := task.Wait(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("killed the %s, after the last chunk: %v; the task was %s, and attempt %d ended it", r.victim, r.all, info.State, done.Attempt)
		if err := c.Restart(ctx, at); err != nil {
			t.Fatal(err)
		}
		if got := w.manifest(ctx, ns.Name()); got.Size != want.Size || string(got.Hashes) != string(want.Hashes) {
			t.Errorf("after the kill of the %s: %d bytes in %d chunks, want %d in %d", r.victim, got.Size, len(got.Hashes)/chunk.HashBytes, want.Size, len(want.Hashes)/chunk.HashBytes)
		}
		// Any worker must be able to use the value.
		if x, err := ns.Exec(ctx, "len(x) * runs"); err != nil || string(x.Value) != fmt.Sprint(largeBytes) {
			t.Errorf("after the kill of the %s: %v, %v", r.victim, x, err)
		}
		if err := ns.Drop(ctx); err != nil {
			t.Fatal(err)
		}
		if err := awaitSameReplicas(ctx, cl, 3); err != nil {
			t.Fatal(err)
		}
	}
}

// TestKillWhileSending kills the leader while a client sends a value of 16 MB. The client
// must continue the upload, and the stored value must be the same.
func TestKillWhileSending(t *testing.T) {
	tier.Nightly(t)
	c, cl := start(t)
	ctx := limited(t, 3*time.Minute)
	ns := cl.Namespace("a")
	text := make([]byte, 16<<20)
	seed := uint64(1)
	for i := range text {
		seed = seed*6364136223846793005 + 1442695040888963407
		text[i] = 'a' + byte(seed>>60)
	}
	value := append(append([]byte{'"'}, text...), '"')
	if err := ns.SetJSON(ctx, "x", make([]byte, tasks.MaxSetBytes+1)); !errors.Is(err, tasks.ErrLimit) {
		t.Errorf("a set over the limit: %v", err)
	}
	// The client sends the chunks of the converted value. Learn them from a set without a kill.
	// Then remove them, so that they must be uploaded again.
	w, still := connect(t, c), cl.Namespace("still")
	if err := still.SetJSON(ctx, "x", value); err != nil {
		t.Fatal(err)
	}
	firstHash := w.manifest(ctx, still.Name()).Hashes[:chunk.HashBytes]
	if err := still.Drop(ctx); err != nil {
		t.Fatal(err)
	}
	at := leader(t, c, cl)
	set := make(chan error, 1)
	go func() { set <- ns.SetJSON(ctx, "x", value) }()
	w.awaitChunk(ctx, firstHash)
	if err := c.Kill(at); err != nil {
		t.Fatal(err)
	}
	if err := <-set; err != nil {
		t.Fatal(err)
	}
	if err := c.Restart(ctx, at); err != nil {
		t.Fatal(err)
	}
	held, err := ns.Export(ctx)
	if err != nil || !bytes.Contains(held.Items["v/x"], text) {
		t.Fatalf("the stored value differs from the sent one: %d bytes, %v", len(held.Items["v/x"]), err)
	}
	if err := cl.Namespace("b").Import(ctx, held.Items); err != nil {
		t.Fatal(err)
	}
	if x, err := cl.Namespace("b").Exec(ctx, "len(x)"); err != nil || string(x.Value) != fmt.Sprint(len(text)) {
		t.Errorf("after the import: %v, %v", x, err)
	}
	if items, err := ns.Items(ctx); err != nil || len(items["v/x"]) > 100 {
		t.Errorf("checking a cell reads %d bytes of the value, %v", len(items["v/x"]), err)
	}
	if err := awaitSameReplicas(ctx, cl, 3); err != nil {
		t.Fatal(err)
	}
}
