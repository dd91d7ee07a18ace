package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// The tests of this file ask nodes whose state lacks acknowledged changes.

// moment is a time in which the nodes do all that they can do, and in which no timeout ends.
const moment = 200 * time.Millisecond

// holdBack lets nodes store log entries, but apply none until release is called or the test ends.
func (c *testCluster) holdBack(nodes ...int) (release func()) {
	time.Sleep(moment) // they apply the earlier entries
	var releases []func()
	for _, i := range nodes {
		releases = append(releases, failpoint.Hold("log.before-apply", c.cfg[i].ID))
	}
	release = func() {
		for _, release := range releases {
			release()
		}
	}
	c.t.Cleanup(release)
	return release
}

func (c *testCluster) followers() []int {
	at := c.leader()
	return []int{(at + 1) % 3, (at + 2) % 3}
}

// replaceLeader stops the leader, and returns the node that wins the election. That node need not
// be ready.
func (c *testCluster) replaceLeader() (next int) {
	followers := c.followers()
	c.stop(c.leader())
	eventually(c.t, "an election", func() bool {
		for _, next = range followers {
			if c.nodes[next].store.Raft.Role() == "leader" {
				return true
			}
		}
		return false
	})
	time.Sleep(moment) // the other node hears of it
	return next
}

// pretendToLead makes a follower a deposed leader that has not noticed the change, until end is
// called.
func (c *testCluster) pretendToLead(i int) (end func()) {
	store := c.nodes[i].store
	store.SetLeading(true)
	end = sync.OnceFunc(func() { store.SetLeading(false) })
	c.t.Cleanup(end)
	return end
}

// putChunk uploads a value of one chunk.
func (c *securedCluster) putChunk(value string) *api.Manifest {
	r, err := api.NewPartsClient(c.channel(c.leader(), &c.secret)).Put(testContext(c.t), &api.PutParts{Parts: [][]byte{[]byte(value)}})
	if err != nil || r.Error != nil {
		c.t.Fatal(r, err)
	}
	return manifestOfText(value)
}

// download reads a value as clients do.
func download(ctx context.Context, from *credential.Channel, m *api.Manifest) error {
	r := transfer.NewReader(ctx, func(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return transfer.Download(ctx, api.NewPartsClient(from), hashes, have)
	}, m)
	defer r.Close()
	_, err := io.Copy(io.Discard, r)
	return err
}

// wantRetry fails unless err makes clients and workers try again.
func wantRetry(t *testing.T, what string, err error) {
	t.Helper()
	refused, _ := errors.AsType[*transfer.RefusedError](err)
	if status.Code(err) != codes.Unavailable && (refused == nil || refused.Err.Code != api.Code_UNAVAILABLE) {
		t.Errorf("%s: got %v, want an error after which the caller tries again", what, err)
	}
}

// The leader stops after a client has got a result, and before it has got the files. The client's
// node asks the next leader, which has not applied the upload.
func TestFilesOutliveTheLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeSecured(t), testContext(t)
		user := c.stayAtLastNode()
		cl := client{t, api.NewFarmClient(c.channel(c.leader(), &c.secret))}
		cl.call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "j", Spec: &api.JobSpec{Kind: "program", Call: "F", KeepFiles: true,
			Attached: &api.Attachments{Program: []*api.Executable{{Arch: "arm64", Content: c.putChunk("exe")}}}}}}})
		for i := range uint64(2) {
			cl.call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: fmt.Sprint("j.", i), Job: "j", Kind: "program",
				Work: &api.Work{Call: "F", First: i, Inputs: [][]byte{[]byte("1")}, KeepFiles: true}}}})
		}
		cl.call(&api.Call{Op: &api.Call_SealJob{SealJob: &api.SealJob{Id: "j", Total: 2, Inputs: 2}}})
		assigned, reports := c.manualWorker("m", c.token(tasks.TokenOptions{Role: tasks.RoleWorker}), "arch:arm64", "kind:program")
		finish := func(file string) {
			files, err := bundle.Scan(bundle.Source{Name: file, Content: []byte("output")})
			c.must(err)
			var packed strings.Builder
			_, err = files.WriteTo(&packed)
			c.must(err)
			a := <-assigned
			reports <- &api.Complete{Task: a.Task, Attempt: a.Attempt, Ending: api.Ending_SUCCESS, Done: 1, Files: c.putChunk(packed.String()),
				Outcome: &api.Outcome{Results: [][]byte{[]byte("2")}}}
			cl.call(&api.Call{Op: &api.Call_Wait{Wait: &api.Wait{Id: a.Task}}})
		}
		finish("first")
		dir := t.TempDir()
		for x, err := range user.JobResultsWith(ctx, "j", tasks.ResultOptions{OutDir: dir}) {
			c.must(err)
			if x.Position == 0 {
				release := c.holdBack(c.followers()...)
				finish("second")
				time.Sleep(moment) // the client gets the result
				c.replaceLeader()
				time.AfterFunc(moment, release)
			}
		}
		_, err := os.Stat(filepath.Join(dir, "second"))
		c.must(err)
	})
}

// stayAtLastNode returns a client that is connected to the last node, which does not lead. A client
// chooses the leader only when it connects, and a leader hands over to the first node that is up to
// date.
func (c *securedCluster) stayAtLastNode() *tasks.Client {
	const last = 2
	handOver := func() {
		from := c.nodes[c.leader()]
		c.must(from.store.Raft.Transfer(testContext(c.t)))
		eventually(c.t, "another leader", func() bool { return c.nodes[c.leader()] != from })
		time.Sleep(moment)
	}
	if at := c.leader(); at != last {
		c.stop(1 - at)
		c.must(c.admin.Namespace("a").Set(testContext(c.t), "x", 1)) // the stopped node is no longer up to date
		handOver()
		c.start(1 - at)
	}
	user := c.login(&c.secret)
	time.Sleep(moment)
	handOver()
	return user
}

func TestChunksAtANewLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeSecured(t), testContext(t)
		followers, old := c.followers(), c.putChunk("old")
		channels := []*credential.Channel{c.channel(followers[0], &c.secret), c.channel(followers[1], &c.secret)}
		release := c.holdBack(followers...)
		value := c.putChunk("new")
		c.must(download(ctx, channels[0], value)) // from the leader
		c.replaceLeader()
		for _, from := range channels {
			c.must(download(ctx, from, old))
			wantRetry(t, "a chunk that no node has applied", download(ctx, from, value))
		}
		for _, i := range followers {
			hashes := []chunk.Hash{chunk.HashOf([]byte("new"))}
			wantRetry(t, "the node's own worker", c.nodes[i].router.OwnChunks().Get(ctx, hashes, func(chunk.Hash, []byte) {}))
		}
		release()
		c.leader()
		for _, from := range channels {
			c.must(download(ctx, from, value))
			if err := download(ctx, from, manifestOfText("never sent")); !errors.Is(err, chunk.ErrMismatch) {
				t.Errorf("a chunk that the farm lacks: %v", err)
			}
		}
	})
}

// A leader that has lost its majority cannot know whether another one has accepted a change.
func TestLeaderWithoutMajorityRefusesNothing(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeSecured(t), testContext(t)
		leader, channel := c.nodes[c.leader()], c.channel(c.leader(), &c.secret)
		for _, i := range c.followers() {
			c.stop(i)
		}
		if _, leads := leader.store.Raft.IsLeader(); !leads {
			t.Fatal("the leader has noticed that it is alone")
		}
		var asked sync.WaitGroup
		asked.Go(func() { wantRetry(t, "a missing chunk", download(ctx, channel, manifestOfText("never sent"))) })
		r := client{t, api.NewFarmClient(channel)}.call(&api.Call{Op: &api.Call_Delete{Delete: &api.DeleteKey{Id: "d", Namespace: "a", Key: "x"}}})
		wantRetry(t, "a missing variable", &transfer.RefusedError{Err: r.Error})
		asked.Wait()
	})
}

// A deposed leader would refuse each of these calls, or take it for a repeated one.
func TestCallsAtADeposedLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeSecured(t), testContext(t)
		behind := c.followers()[0]
		leader, deposed := client{t, api.NewFarmClient(c.channel(c.leader(), &c.secret))}, api.NewFarmClient(c.channel(behind, &c.secret))
		leader.set("s1", "a", "retyped", "1")
		c.holdBack(behind)
		leader.call(&api.Call{Op: &api.Call_Delete{Delete: &api.DeleteKey{Id: "d1", Namespace: "a", Key: "retyped"}}})
		leader.set("s2", "b", "x", `"text"`)
		item := leader.call(&api.Call{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: "b", Items: true}}}).GetNamespace().GetStored()[0]
		leader.call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "j", Spec: &api.JobSpec{Handler: "h"}}}})
		security, err := c.admin.RotateAuthority(ctx)
		c.must(err)
		calls := map[string]*api.Call{
			"a new variable": {Op: &api.Call_Delete{Delete: &api.DeleteKey{Id: "d2", Namespace: "b", Key: "x"}}},
			"a new type":     {Op: &api.Call_Set{Set: &api.SetKey{Id: "s3", Namespace: "a", Key: "retyped", Json: []byte(`"text"`)}}},
			"a new text":     {Op: &api.Call_Set{Set: &api.SetKey{Id: "s4", Namespace: "c", Key: "x", Parts: c.putChunk("1")}}},
			"a new item":     {Op: &api.Call_Import{Import: &api.ImportNamespace{Id: "i", Namespace: "d", Items: []*api.Item{{Key: item.Key, Parts: c.putChunk(string(item.Value))}}}}},
			"a new job":      {Op: &api.Call_RetryJob{RetryJob: &api.RetryJob{Id: "j"}}},
			"new keys":       {Op: &api.Call_RotateAuthority{RotateAuthority: &api.RotateAuthority{Generation: uint64(security.Generation)}}},
		}
		c.token(tasks.TokenOptions{Name: "late", Role: tasks.RoleRead})
		end := c.pretendToLead(behind)
		var asked sync.WaitGroup
		for name, call := range calls {
			asked.Go(func() {
				if r, err := deposed.One(ctx, call); err != nil || r.Error != nil {
					t.Errorf("%s: %v, %v", name, r, err)
				}
			})
		}
		answer := make(chan *api.Reply, 1) // for a call that another node has forwarded
		c.nodes[behind].router.Handle([]*route.Call{{Reply: func(r *api.Reply) { answer <- r },
			Call: &api.Call{Forwarded: true, By: c.tokenID("late"), Op: &api.Call_ListJobs{ListJobs: &api.ListJobs{}}}}})
		if r := <-answer; r.Error.GetCode() != api.Code_NOT_LEADER {
			t.Errorf("a new token: %v", r)
		}
		time.Sleep(moment)
		end()
		asked.Wait()
		if got := c.nodes[c.leader()].store.Trust().Generation; got != uint64(security.Generation)+1 {
			t.Errorf("the authority has generation %d after the rotation of %d", got, security.Generation)
		}
	})
}

func (c *securedCluster) tokenID(name string) (id string) {
	c.nodes[c.leader()].store.FSM.View(func(s *scheduler.State) {
		for _, token := range s.Tokens() {
			if token.Name == name {
				id = token.ID
			}
		}
	})
	return id
}

// hello returns the answer of a node to a worker machine.
func hello(ctx context.Context, to grpc.ClientConnInterface, worker string) error {
	s, err := api.NewWorkersClient(to).Attach(ctx)
	if err != nil {
		return err
	}
	_ = s.Send(&api.FromWorker{Hello: &api.Hello{Worker: worker, Incarnation: 1, Slots: 1, Level: record.NewestLevel}}) // Recv returns the error
	_, err = s.Recv()
	return err
}

func TestStreamsAndChunksAtADeposedLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeSecured(t), testContext(t)
		behind := c.followers()[0]
		owner, idle := c.token(tasks.TokenOptions{Name: "owner", Role: tasks.RoleWorker}), c.token(tasks.TokenOptions{Role: tasks.RoleWorker})
		admin, machine := c.channel(behind, &c.secret), c.channel(behind, idle)
		reader := c.channel(behind, c.token(tasks.TokenOptions{Role: tasks.RoleRead, Namespaces: []string{"a"}}))
		c.must(c.attach("taken", owner, record.NewestLevel))
		c.holdBack(behind)
		_, err := c.admin.RemoveToken(ctx, "owner") // its name is free now
		c.must(err)
		value := c.putChunk("new")
		c.must(c.attach("m", idle, record.NewestLevel))
		eventually(t, "one worker", func() bool { return len(c.nodes[c.leader()].dispatch.Attached()) == 1 })
		_, err = c.admin.Submit(ctx, tasks.Task{ID: "t", Namespace: "a", Source: "1"})
		c.must(err)

		c.pretendToLead(behind)
		wantRetry(t, "a new chunk", download(ctx, admin, value))
		wantRetry(t, "a worker with a new task", download(metadata.AppendToOutgoingContext(ctx, api.WorkerKey, "m"), machine, value))
		wantRetry(t, "a name that has become free", hello(ctx, machine, "taken"))
		events, err := api.NewFarmClient(reader).Watch(ctx, &api.WatchRequest{Id: "t"})
		c.must(err)
		_, err = events.Recv()
		wantRetry(t, "the watch of a new task", err)
	})
}

// The level rises when the last node is upgraded, and that node has not applied the change.
func TestLevelAtANodeThatIsBehind(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const behind = 2
		c := newFakeCluster(t)
		c.cfg[behind].level = record.FloorLevel
		c.startAll()
		c.stop(behind)
		c.holdBack(behind)
		c.cfg[behind].level = 0
		c.start(behind)
		eventually(t, "the newest level", func() bool { return c.nodes[c.leader()].store.Level() == record.NewestLevel })
		cl := client{t, api.NewFarmClient(connectTo(t, c.cfg[behind].Listen))}

		for stale, want := range map[bool]uint64{true: record.FloorLevel, false: record.NewestLevel} {
			v := cl.call(&api.Call{Stale: stale, Op: &api.Call_Status{Status: &api.GetStatus{Members: true, Own: !stale}}}).GetStatus()
			if v.GetLevel() != want || len(v.GetQueues()) > 0 || v.GetSecurity() != nil {
				t.Errorf("the question for the members, stale %v: %v", stale, v)
			}
		}
	})
}

// A leader that has lost its majority cannot know whether another one has added a node.
func TestLeaderWithoutMajorityRemovesNobody(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeCluster(t), testContext(t)
		leader, followers := c.nodes[c.leader()], c.followers()
		absent := c.cfg[followers[0]]
		c.stop(followers[0])
		if r, err := leader.members.Remove(ctx, &api.RemoveRequest{Id: absent.ID}); err != nil || r.Error != nil {
			t.Fatal(r, err)
		}
		c.stop(followers[1])
		startConfigured(t, absent)
	})
}

// A refusal that waits for a barrier does not hold up the other changes of its namespace.
func TestRefusedSetKeepsItsQueueMoving(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		cl := dial(t, startFakeNode(t, t.TempDir()).API())
		timeout := time.AfterFunc(route.HoldTime/2, func() { t.Error("the requests wait for the timeout of the queue") })
		defer timeout.Stop()
		if r := cl.set("s1", "a", "x", "no JSON"); r.Error.GetCode() != api.Code_INVALID {
			t.Errorf("an invalid value: %v", r)
		}
		succeeded(t, "a valid request", cl.set("s2", "a", "x", "1").GetTask())
	})
}

// A single missing entry can stand for minutes of work, so a rolling update must wait for it.
func TestNodeIsReadyWhenItHasCaughtUp(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeSecured(t)
		late := c.followers()[0]
		release := c.holdBack(late)
		c.putChunk("a change")
		for i, n := range c.nodes {
			if got, want := n.ready(), i != late; got != want {
				t.Errorf("while node %d is behind, node %d is ready: %v, want %v", late, i, got, want)
			}
		}
		release()
		if !c.nodes[late].ready() {
			t.Error("the node is not ready after it has caught up")
		}
	})
}
