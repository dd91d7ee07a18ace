package replica

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/service"
	"farm/scheduler"
	"farm/scheduler/record"
)

// makeBig returns a cell that creates a variable with n pseudo-random numbers.
func makeBig(name string, n int) string {
	return fmt.Sprintf(`%s := make([]float64, %d)
seed := uint64(7)
for i := range %[1]s {
	seed = seed*2862933555777941757 + 3037000493
	%[1]s[i] = float64(seed>>11) / (1 << 53)
}
len(%[1]s)`, name, n)
}

func partsClient(t testing.TB, addr string) api.PartsClient {
	t.Helper()
	conn := connectTo(t, addr, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxMessage), grpc.MaxCallSendMsgSize(api.MaxMessage)))
	return api.NewPartsClient(conn)
}

// A value that is much larger than a log entry is stored in chunks. A change of one number adds
// only one or two chunks. Forks, restores and restarts keep the value, and removing the
// namespaces removes all chunks.
func TestLargeValue(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
	dir := t.TempDir()
	n := startNode(t, dir)
	c := dial(t, n.API())
	const numbers = 1_000_000
	succeeded(t, "making it", c.cell("e1", "a", makeBig("x", numbers)))
	var size, parts int
	look := func(ns string) (at chunk.Manifest) {
		t.Helper()
		n.store.FSM.View(func(s *scheduler.State) {
			it, _, _ := s.Stored(ns, "v/x")
			if it.Manifest == nil {
				t.Fatalf("%s.x is not in parts", ns)
			}
			at = *it.Manifest
			size, parts = int(at.Size), len(at.Chunks)
		})
		return at
	}
	before := look("a")
	if size < 8*numbers || parts < size/chunk.MaxLongBytes {
		t.Errorf("%d bytes in %d parts", size, parts)
	}
	if task := c.cell("e2", "a", "x[numbers/2] = 1.5\nx[numbers/2]"); task.GetError().GetKind() != "compile" {
		t.Errorf("not what was meant: %v", task)
	}
	succeeded(t, "the first touch", c.cell("touch", "a", fmt.Sprintf("x[%d] = 2.5", numbers/2)))
	before = look("a")
	succeeded(t, "one number", c.cell("e3", "a", fmt.Sprintf("x[%d] = 1.5", numbers/2)))
	after := look("a")
	same := map[chunk.Hash]bool{}
	for _, h := range before.Chunks {
		same[h] = true
	}
	fresh := 0
	for _, h := range after.Chunks {
		if !same[h] {
			fresh++
		}
	}
	if fresh == 0 || fresh > 2 {
		t.Errorf("%d of %d parts are new after a change of one number", fresh, len(after.Chunks))
	}
	succeeded(t, "fork", c.fork("f1", "a", "b"))
	succeeded(t, "restore", c.restore("r1", "a", oldestVersion(c, "a")))
	if v := c.call(&api.Call{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: "a"}}}).GetNamespace(); len(v.GetVariables()) == 0 || int(v.Variables[len(v.Variables)-1].Bytes) < 8*numbers {
		t.Errorf("described as %v", v.GetVariables())
	}
	// An answer with JSON can have 8 MiB.
	if got := c.get("a", "x"); got != api.Code_LIMIT.String() {
		t.Errorf("read as %.40s", got)
	}
	stopNode(t, n)
	n = startNode(t, dir)
	c = dial(t, n.API())
	for ns, want := range map[string]string{"a": "false", "b": "true"} {
		if task := c.cell("g"+ns, ns, fmt.Sprintf("x[%d] == 1.5 && len(x) == %d", numbers/2, numbers)); string(task.Value) != want {
			t.Errorf("%s after a restart: %v", ns, task)
		}
	}
	for _, ns := range []string{"a", "b"} {
		if r := c.call(&api.Call{Op: &api.Call_Drop{Drop: &api.DropNamespace{Id: "d" + ns, Namespace: ns}}}); r.Error != nil {
			t.Fatal(r.Error)
		}
	}
	n.store.FSM.View(func(s *scheduler.State) {
		for _, h := range append(after.Chunks, before.Chunks...) {
			if s.Part(h) != nil {
				t.Fatalf("part %x is left of what was removed", h[:4])
			}
		}
	})
}

// oldestVersion returns the oldest version in the history of a namespace.
func oldestVersion(c client, ns string) uint64 {
	h := c.history(ns)
	return h[len(h)-1].Number
}

// Clients send large values as chunks before they set or import them. The node refuses values
// with missing chunks.
func TestSetAndImportLarge(t *testing.T) {
	tier.Nightly(t)
	n := startNode(t, t.TempDir())
	c := dial(t, n.API())
	pc := partsClient(t, n.API())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	text := []byte(`"` + strings.Repeat("0123456789", 500_000) + `"`)
	m, parts := chunk.Split(text)
	set := func(id string) *api.Reply {
		return c.call(&api.Call{Op: &api.Call_Set{Set: &api.SetKey{Id: id, Namespace: "a", Key: "s", Parts: transfer.EncodeManifest(&m)}}})
	}
	if r := set("s0"); r.Error.GetCode() != api.Code_INVALID || !strings.Contains(r.Error.Message, "was not sent") {
		t.Errorf("a set of what was not sent: %v", r)
	}
	if err := transfer.Upload(ctx, pc, "", parts); err != nil {
		t.Fatal(err)
	}
	r := set("s1")
	if r.Error != nil {
		t.Fatal(r.Error)
	}
	succeeded(t, "set", r.GetTask())
	if task := c.cell("e1", "a", "len(s)"); string(task.Value) != "5000000" {
		t.Errorf("%v", task)
	}
	huge := m
	huge.Size = service.MaxSetBytes + 1
	if r := c.call(&api.Call{Op: &api.Call_Set{Set: &api.SetKey{Id: "s2", Namespace: "a", Key: "s", Parts: transfer.EncodeManifest(&huge)}}}); r.Error.GetCode() != api.Code_LIMIT {
		t.Errorf("a set over the limit: %v", r)
	}
	// An import can use the same chunks as the export.
	r = c.call(&api.Call{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: "a", Items: true}}})
	stored := r.GetNamespace().GetStored()
	i := 0
	for stored[i].Key != "v/s" {
		i++
	}
	if stored[i].Parts == nil || len(stored[i].Value) > 100 {
		t.Fatalf("exported as %d bytes, parts %v", len(stored[i].Value), stored[i].Parts != nil)
	}
	im := c.call(&api.Call{Op: &api.Call_Import{Import: &api.ImportNamespace{Id: "i1", Namespace: "b", Items: stored}}})
	if im.Error != nil {
		t.Fatal(im.Error)
	}
	succeeded(t, "import", im.GetTask())
	if task := c.cell("e2", "b", "s[:12]"); string(task.Value) != `"012345678901"` {
		t.Errorf("%v", task)
	}
	got, err := readManifest(ctx, pc, stored[i].Parts)
	if err != nil || !bytes.Contains(got, text[1:100]) {
		t.Errorf("fetched %d bytes, %v", len(got), err)
	}
	gone := transfer.EncodeManifest(&chunk.Manifest{Size: 3, Chunks: []chunk.Hash{chunk.HashOf([]byte("no!"))}})
	bad := c.call(&api.Call{Op: &api.Call_Import{Import: &api.ImportNamespace{Id: "i2", Namespace: "c", Items: []*api.Item{{Key: "v/x", Parts: gone}}}}})
	if bad.Error.GetCode() != api.Code_INVALID {
		t.Errorf("an import of what was not sent: %v", bad)
	}
}

func readManifest(ctx context.Context, pc api.PartsClient, m *api.Manifest) ([]byte, error) {
	x, err := transfer.DecodeManifest(m)
	if err != nil {
		return nil, err
	}
	return transfer.DownloadValue(ctx, pc, *x, record.MaxValueBytes)
}

// The node refuses invalid requests for chunks, and accepts repeated ones.
func TestInvalidChunkRequests(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := startFakeNode(t, t.TempDir())
		pc := partsClient(t, n.API())
		ctx := testContext(t)
		if r, err := pc.Offer(ctx, &api.OfferParts{Hashes: []byte("short")}); err != nil || r.Error.GetCode() != api.Code_INVALID {
			t.Errorf("%v %v", r, err)
		}
		if r, err := pc.Offer(ctx, &api.OfferParts{Hashes: make([]byte, (transfer.MaxHashes+1)*chunk.HashBytes)}); err != nil || r.Error.GetCode() != api.Code_LIMIT {
			t.Errorf("%v %v", r, err)
		}
		if r, err := pc.Put(ctx, &api.PutParts{Parts: [][]byte{make([]byte, chunk.MaxLongBytes+1)}}); err != nil || r.Error.GetCode() != api.Code_LIMIT {
			t.Errorf("%v %v", r, err)
		}
		if r, err := pc.Put(ctx, &api.PutParts{Parts: [][]byte{{}}}); err != nil || r.Error.GetCode() != api.Code_INVALID {
			t.Errorf("%v %v", r, err)
		}
		if r, err := pc.Put(ctx, &api.PutParts{Parts: make([][]byte, transfer.MaxChunks+1)}); err != nil || r.Error.GetCode() != api.Code_LIMIT {
			t.Errorf("%v %v", r, err)
		}
		b := []byte("a part")
		for range 2 { // the second request changes nothing
			if r, err := pc.Put(ctx, &api.PutParts{Parts: [][]byte{b}}); err != nil || r.Error != nil {
				t.Errorf("%v %v", r, err)
			}
		}
		h := chunk.HashOf(b)
		if r, err := pc.Get(ctx, &api.GetParts{Hashes: chunk.Hashes([]chunk.Hash{h, {}})}); err != nil || len(r.Parts) != 2 || string(r.Parts[0]) != "a part" || len(r.Parts[1]) != 0 {
			t.Errorf("%v %v", r, err)
		}
	})
}

// A type is in use if a large variable holds its values in interfaces.
func TestDeleteTypeInLargeVariable(t *testing.T) {
	tier.Nightly(t)
	c := dial(t, startNode(t, t.TempDir()).API())
	succeeded(t, "cell", c.cell("a", "c0", "type T struct{ N int }\ntype Unused int\nbig := make([]any, 100000)\nfor i := range big { big[i] = T{i} }\nlen(big)"))
	remove := func(id, name string) *api.Reply {
		return c.call(&api.Call{Op: &api.Call_Delete{Delete: &api.DeleteKey{Id: id, Namespace: "c0", Key: name}}})
	}
	if r := remove("d1", "T"); r.Error.GetCode() != api.Code_CONFLICT || !strings.Contains(r.Error.GetMessage(), "big") {
		t.Errorf("removing a type that is in use: %v", r)
	}
	if r := remove("d2", "Unused"); r.Error != nil {
		t.Errorf("removing a type that is not in use: %v", r)
	}
	succeeded(t, "remove the variable", remove("d3", "big").GetTask())
	if r := remove("d4", "T"); r.Error != nil {
		t.Errorf("removing a type after its variable: %v", r)
	}
}
