package replica

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/fsm"
	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/chunk"
	"farm/internal/chunk/chunkdir"
	"farm/internal/chunk/transfer"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
	"farm/tasks"
)

// The tests of this file check that chunks in files survive the loss of any minority of disks.

// longEnough is a time in which the nodes fetch and remove all files that they can.
const longEnough = 12 * time.Second

func randomBytes(seed uint64, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(b)
	return b
}

// largeJSON returns a text of at least three chunks, of which the first stays in the log.
func largeJSON(seed uint64) string { return `"` + hex.EncodeToString(randomBytes(seed, 600<<10)) + `"` }

// oneChunk returns a chunk that the nodes store as a file.
func oneChunk(seed uint64) chunk.Chunk {
	b := randomBytes(seed, chunk.MinBytes)
	return chunk.Chunk{Hash: chunk.HashOf(b), Bytes: b}
}

// callLeader repeats a call until a leader answers it without an error.
func (c *testCluster) callLeader(x *api.Call) (r *api.Reply) {
	c.t.Helper()
	eventually(c.t, "an answer", func() bool {
		r = dial(c.t, c.nodes[c.leader()].API()).call(x)
		return r.Error.GetCode() != api.Code_UNAVAILABLE
	})
	if r.Error != nil {
		c.t.Fatal(r.Error)
	}
	return r
}

// setLarge gives a new namespace the value largeJSON(seed).
func (c *testCluster) setLarge(seed uint64) {
	c.t.Helper()
	name := fmt.Sprint("large", seed)
	c.callLeader(&api.Call{Op: &api.Call_Set{Set: &api.SetKey{Id: name, Namespace: name, Key: "x", Json: []byte(largeJSON(seed))}}})
}

func (c *testCluster) dropLarge(seed uint64) {
	c.t.Helper()
	name := fmt.Sprint("large", seed)
	c.callLeader(&api.Call{Op: &api.Call_Drop{Drop: &api.DropNamespace{Id: "drop-" + name, Namespace: name}}})
}

func (c *testCluster) wantLarge(seed uint64) {
	c.t.Helper()
	r := c.callLeader(&api.Call{Op: &api.Call_Get{Get: &api.GetKey{Namespace: fmt.Sprint("large", seed), Key: "x"}}})
	if string(r.GetVariable().GetJson()) != largeJSON(seed) {
		c.t.Fatalf("value %d has changed", seed)
	}
}

// upload sends a chunk to node i in the background.
func (c *testCluster) upload(i int, p chunk.Chunk) <-chan error {
	done, parts, ctx := make(chan error, 1), partsClient(c.t, c.nodes[i].API()), testContext(c.t)
	go func() { done <- transfer.Upload(ctx, parts, "", []chunk.Chunk{p}) }()
	return done
}

func (c *testCluster) hold(name string, i int) (release func()) {
	release = failpoint.Hold(name, c.cfg[i].ID)
	c.t.Cleanup(release)
	return release
}

func (c *testCluster) chunkDir(i int) *chunkdir.Dir { return chunkdir.In(c.cfg[i].Data) }

func collectHashes(t testing.TB, each func(func([]chunk.Hash) error) error) (all []chunk.Hash) {
	t.Helper()
	noError(t, each(func(some []chunk.Hash) error {
		all = append(all, some...)
		return nil
	}))
	slices.SortFunc(all, func(a, b chunk.Hash) int { return bytes.Compare(a[:], b[:]) })
	return all
}

// committed returns the chunks that the leader's state has in files.
func (c *testCluster) committed() []chunk.Hash {
	return collectHashes(c.t, c.nodes[c.leader()].store.FSM.EachChunkFile)
}

// copiesOf returns the number of intact files of a chunk.
func (c *testCluster) copiesOf(h chunk.Hash) (n int) {
	for i := range c.cfg {
		if _, err := c.chunkDir(i).Read(h); err == nil {
			n++
		}
	}
	return n
}

// hasExactly reports whether node i has intact files of the chunks, and no others.
func (c *testCluster) hasExactly(i int, hashes []chunk.Hash) bool {
	damaged := func(h chunk.Hash) bool {
		_, err := c.chunkDir(i).Read(h)
		return err != nil
	}
	return slices.Equal(collectHashes(c.t, c.chunkDir(i).List), hashes) && !slices.ContainsFunc(hashes, damaged)
}

// awaitFiles waits until each running node has exactly the files that the state needs.
func (c *testCluster) awaitFiles() {
	c.t.Helper()
	for i, n := range c.nodes {
		if n == nil {
			continue
		}
		eventually(c.t, "the files of "+n.ID(), func() bool {
			time.Sleep(moment)
			return c.hasExactly(i, c.committed())
		})
	}
}

// damage changes one bit in the file of a chunk.
func (c *testCluster) damage(i int, h chunk.Hash) {
	c.t.Helper()
	b, err := os.ReadFile(c.chunkDir(i).Path(h))
	noError(c.t, err)
	b[len(b)/2] ^= 1
	noError(c.t, os.WriteFile(c.chunkDir(i).Path(h), b, 0o600))
}

func (c *testCluster) votes(i int) bool {
	s := c.member(c.cfg[i].ID)
	return s != nil && s.Voter && s.Address == c.nodes[i].store.Raft.Address()
}

// wipe starts node i with an empty folder, and waits until it votes.
func (c *testCluster) wipe(i int, id string) {
	c.t.Helper()
	c.reinstall(i, id)
	c.start(i)
	if c.t.Failed() {
		c.t.FailNow()
	}
	eventually(c.t, id+" votes", func() bool { return c.votes(i) })
}

// problemAbout returns the message of a problem in the status, or "".
func (c *testCluster) problemAbout(subject string) string {
	for _, p := range c.callLeader(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus().GetProblems() {
		if p.Subject == subject {
			return p.Message
		}
	}
	return ""
}

// fakeDisks lets a test set the free space of each node.
func (c *testCluster) fakeDisks() *[3]atomic.Uint64 {
	var free [3]atomic.Uint64
	for i := range c.cfg {
		free[i].Store(largeDisk)
		c.cfg[i].fileSystem = func(string) (uint64, uint64, error) { return free[i].Load(), largeDisk, nil }
	}
	return &free
}

const fullDisk = 3 << 20

func TestChunkCommitsOnlyOnAMajority(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		leader, followers, p := c.leader(), c.followers(), oneChunk(1)
		first := c.hold("chunk.before-store", followers[0])
		c.hold("chunk.before-store", followers[1])
		done := c.upload(leader, p)
		time.Sleep(2 * time.Second)
		if len(done) > 0 || len(c.committed()) > 0 {
			t.Fatal("a chunk on one disk was committed")
		}
		first()
		noError(t, <-done)
		c.wipe(leader, "new")
		if _, err := c.chunkDir(leader).Read(p.Hash); err != nil {
			t.Errorf("the new node votes without the chunk: %v", err)
		}
	})
}

// The files of an upload look unused until it commits. That can take any time, in which their nodes
// can restart.
func TestFilesWaitForTheirCommit(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.setLarge(1)
		time.Sleep(2 * time.Second) // the nodes have asked for a fence, so only a promise keeps the next file
		leader, restarted, p := c.leader(), c.followers()[0], oneChunk(2)
		c.dropLarge(1)
		c.awaitFiles()
		commit := c.hold("upload.stored", leader)
		done := c.upload(leader, p)
		eventually(t, "three copies", func() bool { return c.copiesOf(p.Hash) == 3 })
		c.stop(restarted)
		c.start(restarted)
		time.Sleep(longEnough)
		if n := c.copiesOf(p.Hash); n != 3 {
			t.Fatalf("%d copies are left", n)
		}
		commit()
		noError(t, <-done)
	})
}

// The leader stops between storing and committing. Its files go away, and the next upload stores
// them again.
func TestLeaderEndsBeforeTheCommit(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		leader, p := c.leader(), oneChunk(1)
		commit := c.hold("upload.stored", leader)
		done := c.upload(leader, p)
		eventually(t, "three copies", func() bool { return c.copiesOf(p.Hash) == 3 })
		c.stop(leader)
		if <-done == nil {
			t.Fatal("the upload was acknowledged")
		}
		commit()
		c.start(leader)
		eventually(t, "no copy", func() bool { return c.copiesOf(p.Hash) == 0 })
		noError(t, <-c.upload(c.leader(), p))
		c.awaitFiles()
	})
}

// A leader stores a chunk, and leads again only after the nodes have removed it.
func TestLateCommitIsRefused(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		leader, followers, p := c.leader(), c.followers(), oneChunk(1)
		c.stop(followers[1])
		lead := func(i int) {
			eventually(t, "a change of the leader", func() bool {
				if now := c.leader(); now != i {
					_ = c.nodes[now].store.Raft.Transfer(testContext(t)) // the next round tries again
					time.Sleep(moment)
				}
				return c.leader() == i
			})
		}
		commit := c.hold("upload.stored", leader)
		done := c.upload(leader, p)
		eventually(t, "two copies", func() bool { return c.copiesOf(p.Hash) == 2 })
		time.Sleep(moment)
		lead(followers[0])
		eventually(t, "no copy", func() bool { return c.copiesOf(p.Hash) == 0 })
		lead(leader)
		commit()
		var refused *transfer.RefusedError
		if err := <-done; !errors.As(err, &refused) || refused.Err.Code != api.Code_UNAVAILABLE || len(c.committed()) > 0 {
			t.Fatalf("a chunk without files was committed, or cannot be sent again: %v", err)
		}
	})
}

func TestChunksSurviveTheReplacementOfAllNodes(t *testing.T) {
	tier.Nightly(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeSecured(t)
		values := map[string]string{}
		for i, id := range []string{"n1", "other", "n3"} {
			values[id] = largeJSON(uint64(i))
			c.must(c.admin.Namespace(id).Set(testContext(t), "x", values[id]))
			before := c.committed()
			c.wipe(i, id)
			if len(before) == 0 || !c.hasExactly(i, before) {
				t.Fatalf("%s votes without all %d chunks", id, len(before))
			}
		}
		for name, want := range values {
			var got string
			c.must(c.admin.Namespace(name).Get(testContext(t), "x", &got))
			if got != want {
				t.Errorf("the value of %s has changed", name)
			}
		}
	})
}

func TestDamagedChunksAreFetched(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.setLarge(1)
		c.awaitFiles()
		leader, follower, hashes := c.leader(), c.followers()[0], c.committed()
		c.damage(leader, hashes[0])
		noError(t, os.Remove(c.chunkDir(leader).Path(hashes[1])))
		c.wantLarge(1)
		c.awaitFiles()

		c.stop(follower)
		c.damage(follower, hashes[0])
		if _, err := Verify(t.Context(), c.cfg[follower].Data); !errors.Is(err, fsm.ErrCorrupt) || !errors.Is(err, chunkdir.ErrDamaged) {
			t.Errorf("verify of a damaged file: %v", err)
		}
		noError(t, os.RemoveAll(filepath.Join(c.cfg[follower].Data, chunkdir.Name)))
		if v, err := Verify(t.Context(), c.cfg[follower].Data); err != nil || v.LackingChunks != uint64(len(hashes)) {
			t.Errorf("verify without files: %+v, %v", v, err)
		}
		c.start(follower)
		c.awaitFiles()
	})
}

// A node that has found a damaged file also repairs those that nobody reads.
func TestDamageStartsAScrub(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.setLarge(1)
		c.awaitFiles()
		node, hashes := c.followers()[0], c.committed()
		for _, h := range hashes {
			c.damage(node, h)
		}
		_, err := c.nodes[node].copies.Read(t.Context(), hashes[0])
		noError(t, err)
		c.awaitFiles()
	})
}

// The status names what has a lost chunk. After its removal, backups succeed again.
func TestLostChunkIsNamed(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.setLarge(1)
		c.awaitFiles()
		lost := c.committed()[0]
		c.setLarge(2)
		for i := range c.nodes {
			c.damage(i, lost)
		}
		if _, _, err := fetchBackup(t, c.nodes[0]); err == nil || !strings.Contains(err.Error(), "farm status") {
			t.Fatalf("a backup without the chunk: %v", err)
		}
		time.Sleep(longEnough)
		if got := c.problemAbout("chunks"); !strings.HasSuffix(got, "they belong to namespace large1") {
			t.Errorf("the problem is %q", got)
		}
		c.dropLarge(1)
		_, _, err := fetchBackup(t, c.nodes[0])
		noError(t, err)
	})
}

func TestWorkerLearnsOfALostChunk(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startWithoutWork(newFakeCluster(t))
		c.must(c.admin.Namespace("n").Set(t.Context(), "x", largeJSON(1)))
		lost := c.committed()[0]
		c.damage(0, lost)
		machine, parts := c.token(tasks.TokenOptions{Role: tasks.RoleWorker}), api.NewPartsClient(c.channel(0, &c.secret))
		c.must(c.attach("m", machine, record.NewestLevel))
		ctx := metadata.AppendToOutgoingContext(t.Context(), api.WorkerKey, "m")
		err := transfer.Download(ctx, parts, []chunk.Hash{lost}, func(chunk.Hash, []byte) { t.Error("the chunk has arrived") })
		if !transfer.IsLost(err) {
			t.Errorf("the worker gets %v", err)
		}
	})
}

// The other nodes would not keep the chunks that the sender of a backup lacks.
func TestBackupComesFromANodeWithAllChunks(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		free := c.fakeDisks()
		c.startAll()
		other, full := c.followers()[0], c.followers()[1]
		free[full].Store(fullDisk)
		c.setLarge(1)
		time.Sleep(longEnough)
		if _, _, err := fetchBackup(t, c.nodes[full]); status.Code(err) != codes.Unavailable {
			t.Errorf("a backup of the node without chunks: %v", err)
		}
		_, _, err := fetchBackup(t, c.nodes[other])
		noError(t, err)
	})
}

// A node with a full disk keeps running, but does not count as a copy.
func TestFullDiskHoldsNoChunks(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		free := c.fakeDisks()
		c.startAll()
		leader, other, full := c.leader(), c.followers()[0], c.followers()[1]
		free[full].Store(fullDisk)
		c.setLarge(1)
		time.Sleep(longEnough)
		if got, want := c.problemAbout("chunks of "+c.cfg[full].ID), fmt.Sprintf("lacks %d of them", len(c.committed())); !strings.Contains(got, want) {
			t.Errorf("the problem is %q, want %q", got, want)
		}
		r, err := api.NewPeersClient(connectTo(t, c.nodes[leader].API())).Remove(testContext(t), &api.RemoveRequest{Id: c.cfg[other].ID})
		if err != nil || r.Error.GetCode() != api.Code_CONFLICT || !strings.Contains(r.Error.Message, "too few copies") {
			t.Errorf("the removal of a node with one of two copies: %v, %v", r, err)
		}

		free[other].Store(fullDisk)
		p := oneChunk(2)
		if <-c.upload(leader, p) == nil {
			t.Error("a chunk was acknowledged with two full disks")
		}
		free[other].Store(largeDisk)

		c.reinstall(full, "new")
		c.start(full)
		time.Sleep(longEnough)
		if c.votes(full) {
			t.Fatal("a node without chunks votes")
		}
		free[full].Store(largeDisk)
		eventually(t, "the new node votes", func() bool { return c.votes(full) })
		c.awaitFiles()
		if got := c.problemAbout("chunks of new"); got != "" {
			t.Errorf("the problem remains: %s", got)
		}
	})
}

// The only node that is left lacks a chunk. The farm says so, takes new nodes, and accepts the
// chunk again.
func TestRecoveryWithALostChunk(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		p := oneChunk(2)
		c.setLarge(1)
		noError(t, <-c.upload(c.leader(), p))
		c.awaitFiles()
		for i := range c.nodes {
			c.stop(i)
		}
		noError(t, os.Remove(c.chunkDir(0).Path(p.Hash)))
		noError(t, Recover(testContext(t), c.cfg[0].Data, []string{"n2", "n3"}))
		if _, err := Verify(t.Context(), c.cfg[0].Data); !errors.Is(err, fsm.ErrCorrupt) {
			t.Errorf("verify of the only node: %v", err)
		}
		c.start(0)
		c.wipe(1, "n2")
		c.wipe(2, "n3")
		c.wantLarge(1)
		time.Sleep(longEnough)
		if got := c.problemAbout("chunks"); !strings.Contains(got, "intact copy of 1 of them") {
			t.Errorf("the problem is %q", got)
		}
		if _, _, err := fetchBackup(t, c.nodes[0]); err == nil || !strings.Contains(err.Error(), "no node has an intact copy") {
			t.Errorf("a backup without the chunk: %v", err)
		}
		noError(t, <-c.upload(c.leader(), p))
		c.awaitFiles()
	})
}

// A backup keeps the files that the farm removes meanwhile. The nodes that join its restore get
// them with a snapshot.
func TestBackupDuringARemoval(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.setLarge(1)
		c.setLarge(2)
		c.awaitFiles()
		sender, before := c.followers()[0], c.committed()
		h, stream, err := c.nodes[sender].store.FSM.OpenBackup(t.Context())
		noError(t, err)
		c.dropLarge(1)
		time.Sleep(longEnough)
		if len(c.committed()) == len(before) || !c.hasExactly(c.leader(), c.committed()) {
			t.Fatal("the leader has removed no files")
		}
		c.damage(sender, c.committed()[0])
		var backup bytes.Buffer
		noError(t, h.CopySnapshot(&backup, stream))
		noError(t, stream.Close())
		c.awaitFiles()

		for i := range c.cfg {
			c.reinstall(i, c.cfg[i].ID)
		}
		restore := func(r io.Reader) error {
			return Restore(t.Context(), h, r, RestoreConfig{Data: c.cfg[0].Data, ID: "n1"})
		}
		whole := backup.Bytes()
		for name, broken := range map[string][]byte{
			"without its end":      whole[:len(whole)-1],
			"with a further byte":  append(slices.Clone(whole), 0),
			"with a changed chunk": slices.Concat(whole[:len(whole)-100], []byte{0}, whole[len(whole)-99:]),
		} {
			if err := restore(bytes.NewReader(broken)); !errors.Is(err, fsm.ErrCorrupt) || !c.chunkDir(0).Empty() {
				t.Errorf("a backup %s: %v", name, err)
			}
		}
		noError(t, restore(&backup))
		c.startAll()
		c.awaitFiles()
		c.wantLarge(1)
		c.wantLarge(2)
	})
}

func TestLargeValueInFilesCanBeReplaced(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.setLarge(1)
		if len(c.committed()) == 0 {
			t.Fatal("the value has no chunks in files")
		}
		c.wipe(0, "n1")
		c.wantLarge(1)
		set := &api.SetKey{Id: "again", Namespace: "large1", Key: "x", Json: []byte(`""`)} // the scheduler compares the type in the first chunk
		if r := c.callLeader(&api.Call{Op: &api.Call_Set{Set: set}}); r.GetTask().GetState() != "succeeded" {
			t.Errorf("a new value: %v", r)
		}
	})
}

func TestLocalFarmSharesItsFiles(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, _ := startLocalCluster(t)
		away := c.followers()[0]
		c.setLarge(1)
		c.stop(away)
		c.setLarge(2)
		c.start(away)
		c.awaitFiles()
		for _, h := range c.committed() {
			first, _ := os.Stat(c.chunkDir(0).Path(h))
			for i := range c.cfg {
				if other, _ := os.Stat(c.chunkDir(i).Path(h)); !os.SameFile(first, other) {
					t.Fatalf("%s has its own file for chunk %x", c.cfg[i].ID, h[:6])
				}
			}
		}
		c.dropLarge(1)
		c.dropLarge(2)
		for _, n := range c.nodes {
			noError(t, n.copies.Tidy(testContext(t)))
		}
		for i := range c.nodes {
			c.stop(i)
			if !c.chunkDir(i).Empty() {
				t.Errorf("%s has stopped with unused files", c.cfg[i].ID)
			}
		}
	})
}

// Values come and go while single nodes restart, are away or lose their disks.
func TestChunksSurviveRandomFaults(t *testing.T) {
	tier.Gate(t)
	for seed := range uint64(seeds.Count(1, 4)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) { testRandomFaults(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func testRandomFaults(t *testing.T, r *rand.Rand) {
	c := startFakeCluster(t)
	var live []uint64
	for value := range uint64(seeds.Count(4, 10)) {
		victim := r.IntN(len(c.nodes))
		away := r.IntN(2) == 0
		if away {
			c.stop(victim)
		}
		c.setLarge(value)
		live = append(live, value)
		for _, h := range c.committed() {
			if n := c.copiesOf(h); n < 2 {
				t.Fatalf("chunk %x has %d copies", h[:6], n)
			}
		}
		if i := r.IntN(2 * len(live)); i < len(live) {
			c.dropLarge(live[i])
			live = slices.Delete(live, i, i+1)
		}
		if away {
			c.start(victim)
			time.Sleep(time.Duration(r.IntN(1000)) * time.Millisecond)
		}
		if r.IntN(2) == 0 {
			victim = r.IntN(len(c.nodes))
			c.wipe(victim, c.cfg[victim].ID)
		}
	}
	for _, value := range live {
		c.wantLarge(value)
	}
	c.awaitFiles()
}

// BenchmarkUpload stores 16 MiB on three nodes that share nothing.
func BenchmarkUpload(b *testing.B) {
	c := startCluster(b)
	parts := partsClient(b, c.nodes[c.leader()].API())
	const size = 16 << 20
	b.SetBytes(size)
	b.ReportAllocs()
	for seed := uint64(0); b.Loop(); seed++ {
		b.StopTimer()
		_, chunks := chunk.Split(randomBytes(seed, size))
		b.StartTimer()
		noError(b, transfer.Upload(b.Context(), parts, "", chunks))
	}
}
