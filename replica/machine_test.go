package replica

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/agent/leaderstream/uplink"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/internal/worker"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// startWithoutWork starts the first node of a cluster as a secured farm of one node, which runs no
// tasks.
func startWithoutWork(plain *testCluster) *securedCluster {
	t := plain.t
	c := &securedCluster{testCluster: plain, secret: credential.NewFounder()}
	cfg := &c.cfg[0]
	cfg.Token, cfg.NoWork, cfg.Join, cfg.BootstrapExpect = &c.secret, true, cfg.Join[:1], 1
	c.start(0)
	if t.Failed() {
		t.FailNow()
	}
	t.Cleanup(func() { c.stop(0) })
	c.admin = c.login(&c.secret)
	eventually(t, "the newest level", func() bool { return c.nodes[0].store.Level() == record.NewestLevel })
	return c
}

func (c *securedCluster) link(name string, token *credential.Token, level uint64) *uplink.Link {
	return uplink.New(uplink.Config{Worker: name, Join: c.cfg[0].Join, Token: token, Level: level, Log: testLogger(c.t)})
}

// The tests of transactions and large values also pass if the only worker has a token with
// patterns.
func TestMachineRunsEveryCell(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
	t.Parallel()
	c := startWithoutWork(newTestCluster(t))
	link := c.link("m", c.token(tasks.TokenOptions{Role: tasks.RoleWorker, Queues: []string{"default"}}), record.NewestLevel)
	w, err := worker.New(worker.Setup{ID: "m", Slots: 2, Dial: link.Dial, Parts: link, Logger: testLogger(t),
		Fatal: func(err error) bool { return uplink.Refusal(err) != nil }})
	c.must(err)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()
	defer func() { stop(); c.must(<-ended) }()
	for name, test := range map[string]func(teller){"wait": testWaiting, "large": testLargeImports, "fold": testImportingFold, "results": testLargeInputs, "past": testLargePast} {
		t.Run(name, func(t *testing.T) { test(teller{c.admin, t, testContext(t), c}) })
	}
}

// testLargeInputs passes large results to a dependent task and to a fold.
func testLargeInputs(x teller) {
	_, err := x.Run(x.ctx, tasks.Task{ID: "long", Source: `import "strings"; strings.Repeat("x", 2e6)`})
	x.must(err)
	info, err := x.Run(x.ctx, tasks.Task{After: []string{"long"}, Source: `import "farm"; var s string; farm.Result("long", &s); len(s)`})
	x.must(err)
	if string(info.Value) != "2000000" {
		x.t.Errorf("the dependency has %s bytes", info.Value)
	}
	_, err = x.Map(tasks.Map{ID: "lengths", Call: "F", FoldNamespace: "lengths", FoldCall: "Add", Source: `import "strings"; var n int
		func F(n int) string { return strings.Repeat("y", n) }
		func Add(s string) { n += len(s) }`}, tasks.Values([]int{3e6})).Submit(x.ctx)
	x.must(err)
	_, err = x.JobHandle("lengths").Wait(x.ctx)
	x.must(err)
	x.exec("lengths", "n", "3000000")
}

// testLargePast runs a cell on a pinned version of a large value that has been replaced.
func testLargePast(x teller) {
	x.exec("past", makeBig("xs", 1e5), "100000")
	c := client{x.t, api.NewFarmClient(x.cluster.channel(0, &x.cluster.secret))}
	pin := c.call(&api.Call{Op: &api.Call_ReadVariables{ReadVariables: &api.ReadVariables{Pin: true, Keys: []*api.GetKey{{Namespace: "past", Key: "xs"}}}}})
	x.must(x.Namespace("past").Set(x.ctx, "xs", []float64{}))
	r := c.call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "past", Wait: true, Work: &api.Work{Source: `import "ns/past"; len(past.xs)`, ReadAt: pin.GetVariables().GetIndex()}}}})
	if string(r.GetTask().GetValue()) != "100000" {
		x.t.Errorf("the cell has read %v", r)
	}
}

// echoPause is the pause of a worker that answers each echo of the leader. Without one, the fake
// clock would stop.
const echoPause = 10 * time.Millisecond

// attach opens the stream of a worker that runs nothing, and sends heartbeats until the test ends.
func (c *securedCluster) attach(name string, token *credential.Token, level uint64) error {
	s, err := c.link(name, token, level).Dial(c.t.Context())
	c.must(err)
	c.must(s.Send(&api.FromWorker{Hello: &api.Hello{Worker: name, Incarnation: c.incarnations.Add(1), Slots: 1, Echo: true}}))
	_, err = s.Recv()
	go func(err error) {
		for err == nil && s.Send(&api.FromWorker{}) == nil {
			time.Sleep(echoPause)
			_, err = s.Recv()
		}
	}(err)
	return err
}

func TestMachineGetsOnlyWhatItsTasksNeed(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startWithoutWork(newFakeCluster(t)), testContext(t)
		leader, hashes := c.nodes[0], map[string][]byte{}
		for _, name := range []string{"own", "foreign"} {
			c.must(c.admin.Namespace(name).Set(ctx, "text", strings.Repeat(name, 1e6)))
			leader.store.FSM.View(func(s *scheduler.State) {
				s.StoredItems(name, 0, func(it record.Item, _ uint64) {
					if it.Manifest != nil {
						hashes[name] = chunk.Hashes(it.Manifest.Chunks[:1])
					}
				})
			})
		}
		token, other := c.token(tasks.TokenOptions{Name: "mine", Role: tasks.RoleWorker}), c.token(tasks.TokenOptions{Role: tasks.RoleWorker})
		c.must(c.attach("m", token, record.NewestLevel))
		// transfer reports whether a token gets the chunk of a namespace in the name of worker m.
		transfer := func(token *credential.Token, namespace string, want codes.Code) bool {
			t.Helper()
			parts, ctx := api.NewPartsClient(c.channel(0, token)), metadata.AppendToOutgoingContext(ctx, api.WorkerKey, "m")
			found, getErr := parts.Get(ctx, &api.GetParts{Hashes: hashes[namespace]})
			_, offerErr := parts.Offer(ctx, &api.OfferParts{Hashes: hashes[namespace]})
			_, putErr := parts.Put(ctx, &api.PutParts{Parts: [][]byte{{1}}})
			if status.Code(getErr) != want || status.Code(offerErr) != want || status.Code(putErr) != want {
				t.Errorf("want %v: %v", want, errors.Join(getErr, offerErr, putErr))
			}
			return len(found.GetParts()) == 1 && len(found.Parts[0]) > 0
		}
		transfer(token, "own", codes.PermissionDenied)
		_, err := c.admin.Submit(ctx, tasks.Task{ID: "t", Namespace: "own", Source: "len(text)"})
		c.must(err)
		if !transfer(token, "own", codes.OK) || transfer(token, "foreign", codes.OK) {
			t.Error("the worker does not get exactly the chunks of its task")
		}
		transfer(other, "own", codes.PermissionDenied)

		for name, level := range map[string]uint64{"m": record.NewestLevel, "n1": record.NewestLevel, "old": record.FloorLevel - 1, "absurd": 1 << 40} {
			if err := c.attach(name, other, level); status.Code(err) != codes.PermissionDenied {
				t.Errorf("worker %s of another token: %v", name, err)
			}
		}
		_, err = c.admin.RemoveToken(ctx, "mine")
		c.must(err)
		eventually(t, "the leader forgets the session", func() bool { return len(leader.dispatch.Attached()) == 0 })
	})
}

func TestOlderMachineGetsNoNewerWork(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startWithoutWork(newFakeCluster(t))
		token, admin := c.token(tasks.TokenOptions{Role: tasks.RoleWorker}), client{t, api.NewFarmClient(c.channel(0, &c.secret))}
		const next = record.NewestLevel + 1
		admin.call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "t", Needs: []string{kinds.LevelCapability(next)}, Work: &api.Work{Source: "1"}}}})
		c.must(c.attach("older", token, next-1))
		c.must(c.attach("newer", token, next+1))
		if info, err := c.admin.Get(testContext(t), "t"); err != nil || info.Worker != "newer" {
			t.Errorf("%+v, %v", info, err)
		}
	})
}
