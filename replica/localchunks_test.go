package replica

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
	"farm/tasks"
)

// The tests of this file check the way of chunks through the folder of a local farm.

// startLocalCluster starts nodes that are siblings, and returns their common folder.
func startLocalCluster(t *testing.T) (c *testCluster, folder string) {
	c = newFakeCluster(t)
	folder = filepath.Dir(c.cfg[0].Data)
	noError(t, os.WriteFile(filepath.Join(folder, "nodes.json"), nil, 0o600))
	c.startAll()
	return c, folder
}

// watchedParts counts the bytes of chunks in its messages.
type watchedParts struct {
	api.PartsClient
	carried atomic.Int64
	staged  func(name string) // sees each staged file before the leader does; can be nil
}

func (w *watchedParts) Put(ctx context.Context, q *api.PutParts, o ...grpc.CallOption) (*api.PartsKept, error) {
	w.carried.Add(int64(len(slices.Concat(q.Parts...))))
	for _, name := range q.Staged {
		if w.staged != nil {
			w.staged(name)
		}
	}
	return w.PartsClient.Put(ctx, q, o...)
}

func (w *watchedParts) Get(ctx context.Context, q *api.GetParts, o ...grpc.CallOption) (*api.PartsFound, error) {
	found, err := w.PartsClient.Get(ctx, q, o...)
	w.carried.Add(int64(len(slices.Concat(found.GetParts()...))))
	return found, err
}

func (c *testCluster) stagedFiles() []string {
	paths, err := filepath.Glob(filepath.Join(c.cfg[0].Data, "..", "*", "chunks", "staged-*"))
	noError(c.t, err)
	return paths
}

// wantChunks downloads chunks as one value.
func wantChunks(t *testing.T, from api.PartsClient, chunks ...chunk.Chunk) {
	t.Helper()
	var m chunk.Manifest
	var want []byte
	for _, p := range chunks {
		m.Chunks = append(m.Chunks, p.Hash)
		want = append(want, p.Bytes...)
	}
	m.Size = uint64(len(want))
	if got, err := transfer.DownloadValue(testContext(t), from, m, m.Size); !bytes.Equal(got, want) {
		t.Fatalf("the download has other bytes: %v", err)
	}
}

// overwrite changes the bytes of a file, and keeps its size and seal.
func overwrite(path string) error { return os.WriteFile(path, make([]byte, chunk.MinBytes), 0o600) }

func sealedChunk(seed uint64) chunk.Chunk { return chunk.New(oneChunk(seed).Bytes) }

func TestLocalChunksStayOutOfMessages(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, folder := startLocalCluster(t)
		for i, n := range c.nodes {
			seed := uint64(10 * i)
			const smallBytes = 100
			chunks := []chunk.Chunk{sealedChunk(seed), chunk.New(randomBytes(seed+1, smallBytes)), oneChunk(seed + 2)}
			w := &watchedParts{PartsClient: partsClient(t, n.API())}
			local := transfer.ThroughFolder(w, folder)
			noError(t, transfer.Upload(testContext(t), local, "", chunks))
			ofWorker := sealedChunk(seed + 3)
			noError(t, n.router.OwnChunks().Put(testContext(t), n.ID(), []chunk.Chunk{ofWorker}))
			c.awaitFiles()
			time.Sleep(time.Second) // the followers apply the log
			wantChunks(t, local, append(chunks, ofWorker)...)
			if got := w.carried.Load(); got != 2*smallBytes || len(c.stagedFiles()) > 0 {
				t.Errorf("%s: the messages had %d bytes; staged files: %q", n.ID(), got, c.stagedFiles())
			}
			wantChunks(t, w, chunks...)
		}
	})
}

func TestLocalChunksSurviveBadFiles(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, folder := startLocalCluster(t)
		leader := c.leader()
		w := &watchedParts{PartsClient: partsClient(t, c.nodes[leader].API())}
		local := transfer.ThroughFolder(w, folder)
		for _, p := range []chunk.Chunk{sealedChunk(0), sealedChunk(1)} {
			w.staged = func(name string) {
				if err := os.Remove(filepath.Join(c.cfg[leader].Data, "chunks", name)); err != nil {
					t.Error(err)
				}
			}
			noError(t, transfer.Upload(testContext(t), local, "", []chunk.Chunk{p}))
			wantChunks(t, local, p)
		}
		w.staged = nil
		c.awaitFiles()

		elsewhere := transfer.ThroughFolder(w, t.TempDir())
		noError(t, transfer.Upload(testContext(t), elsewhere, "", []chunk.Chunk{sealedChunk(2)}))
		wantChunks(t, elsewhere, sealedChunk(2))

		missing, damaged := sealedChunk(0), sealedChunk(1)
		noError(t, c.chunkDir(leader).Remove(missing.Hash))
		wantChunks(t, local, damaged, missing)
		noError(t, overwrite(c.chunkDir(leader).Path(damaged.Hash))) // all nodes share this file
		err := transfer.Download(testContext(t), local, []chunk.Hash{damaged.Hash}, func(chunk.Hash, []byte) { t.Error("a damaged chunk has arrived") })
		if !transfer.IsLost(err) {
			t.Errorf("a damaged chunk: %v", err)
		}
		noError(t, transfer.Upload(testContext(t), local, "", []chunk.Chunk{damaged}))
		wantChunks(t, local, damaged)
	})
}

func TestLocalChunksNeedTheirHash(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, folder := startLocalCluster(t)
		wrong := sealedChunk(1)
		wrong.Hash = sealedChunk(2).Hash
		for _, n := range c.nodes {
			// The leader refuses the bytes, or stores them under their true hash.
			_ = transfer.Upload(testContext(t), transfer.ThroughFolder(partsClient(t, n.API()), folder), "", []chunk.Chunk{wrong})
			_ = n.router.OwnChunks().Put(testContext(t), n.ID(), []chunk.Chunk{wrong})
		}
		if got := c.committed(); !slices.Equal(got, []chunk.Hash{sealedChunk(1).Hash}) {
			t.Errorf("the farm has the chunks %x", got)
		}
	})
}

func TestLocalChunksOfKilledSendersAreRemoved(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, _ := startLocalCluster(t)
		noError(t, c.chunkDir(0).Create())
		for step, do := range []func(){func() { time.Sleep(2 * time.Minute) }, func() { c.stop(0) }, func() { c.start(0) }} {
			_, err := c.chunkDir(0).Stage(sealedChunk(1))
			noError(t, err)
			do()
			if left := c.stagedFiles(); len(left) > 0 {
				t.Fatalf("step %d has left %q", step, left)
			}
		}
	})
}

func TestLocalChunksKeepTheRightsOfTokens(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		nodes := newFakeCluster(t)
		folder := filepath.Dir(nodes.cfg[0].Data)
		noError(t, os.WriteFile(filepath.Join(folder, "nodes.json"), nil, 0o600))
		c := startWithoutWork(nodes)
		ctx := metadata.AppendToOutgoingContext(testContext(t), api.WorkerKey, "m")
		foreign := sealedChunk(1)
		c.must(c.nodes[0].router.OwnChunks().Put(ctx, "", []chunk.Chunk{foreign}))

		token := c.token(tasks.TokenOptions{Role: tasks.RoleWorker})
		c.must(c.attach("m", token, record.NewestLevel))
		worker := transfer.ThroughFolder(api.NewPartsClient(c.channel(0, token)), folder)
		if transfer.Upload(ctx, worker, "", []chunk.Chunk{sealedChunk(2)}) == nil {
			t.Error("a worker without a task has stored a chunk")
		}
		_, err := c.admin.Submit(ctx, tasks.Task{ID: "t", Source: "1"})
		c.must(err)
		c.must(transfer.Download(ctx, worker, []chunk.Hash{foreign.Hash}, func(chunk.Hash, []byte) {
			t.Error("a worker has read a chunk that its task does not need")
		}))
	})
}

// The first chunk of a variable must reach the log, also if it is staged. Long chunks are files,
// whatever they begin with.
func TestLocalChunksOfVariables(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, folder := startLocalCluster(t)
		leader := c.leader()
		client := partsClient(t, c.nodes[leader].API())
		head := namespace.UnitHeads([]string{"x"}, map[string]string{"x": "[]byte"})[0]
		first := chunk.New(slices.Concat(head, randomBytes(1, chunk.MinBytes)))
		var long []chunk.Chunk
		for seed := range uint64(5) {
			long = append(long, chunk.New(slices.Concat(head, randomBytes(seed+2, chunk.MaxLongBytes-len(head)))))
		}
		noError(t, transfer.Upload(testContext(t), transfer.ThroughFolder(client, folder), "", append(long, first)))
		c.awaitFiles()
		if got := c.committed(); len(got) != len(long) || slices.Contains(got, first.Hash) {
			t.Errorf("the farm has %d chunks in files", len(got))
		}
		wantChunks(t, client, append(long, first)...)
	})
}
