package copies

import (
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
)

// A node that cannot open any file must not say that it lacks a chunk, because tasks fail for good
// after a loss.
func TestShortageIsNoLoss(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	k := &Keeper{dir: chunkdir.In(t.TempDir()), inventory: inventory{hints: map[chunk.Hash]bool{}}}
	h := chunk.HashOf([]byte("intact"))
	must(k.dir.Write([]chunk.Chunk{{Hash: h, Bytes: []byte("intact")}}))
	var limit syscall.Rlimit
	must(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	must(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}))
	found, err := k.Server().Fetch(t.Context(), &api.GetParts{Hashes: h[:]})
	must(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
	if status.Code(err) != codes.Unavailable || k.inventory.inDoubt() {
		t.Errorf("the answer is %v, %v; the file is suspect: %v", found, err, k.inventory.inDoubt())
	}
}
