package replica

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// voters returns the sorted IDs of the members if all of them vote, and otherwise nil.
func (c *testCluster) voters() (ids []string) {
	for _, s := range c.nodes[c.leader()].store.Raft.Servers() {
		if !s.Voter {
			return nil
		}
		ids = append(ids, s.ID)
	}
	slices.Sort(ids)
	return ids
}

// reinstall stops node i, and gives it an empty folder and an ID.
func (c *testCluster) reinstall(i int, id string) {
	c.stop(i)
	c.cfg[i].ID, c.cfg[i].Data = id, c.t.TempDir()
}

func TestReinstalledMachineTakesThePlaceOfItsPredecessor(t *testing.T) {
	tier.Gate(t)
	for name, test := range map[string]struct {
		move func(t *testing.T, cfg *Config)
		want []string
	}{
		"same addresses":    {func(*testing.T, *Config) {}, []string{"n1", "n2", "new"}},
		"same API address":  {func(t *testing.T, cfg *Config) { cfg.Raft = freeAddr(t) }, []string{"n1", "n2", "new"}},
		"same raft address": {func(t *testing.T, cfg *Config) { cfg.Listen = freeAddr(t) }, []string{"n1", "n2", "new"}},
		"another machine":   {func(t *testing.T, cfg *Config) { cfg.Listen, cfg.Raft = freeAddr(t), freeAddr(t) }, []string{"n1", "n2", "n3", "new"}},
	} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				c := startFakeSecured(t)
				c.reinstall(2, "new")
				test.move(t, &c.cfg[2])
				c.start(2)
				eventually(t, "the new node votes", func() bool { return slices.Contains(c.voters(), "new") })
				if got := c.voters(); !slices.Equal(got, test.want) {
					t.Fatalf("the voters are %q, want %q", got, test.want)
				}
				eventually(t, "only members have keys", func() bool { return len(c.nodes[0].store.Trust().Members) == len(test.want) })
				if len(test.want) == 3 {
					c.stop(0)
					c.must(c.admin.Namespace("a").Set(testContext(t), "x", 1))
				}
			})
		})
	}
}

// A member that moves to the address of a stopped member does not replace it.
func TestMovedNodeRemovesNoMember(t *testing.T) {
	tier.Gate(t)
	tier.NoRace(t, "hashicorp/raft reads the record of a moved member without its lock")
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.stop(1)
		c.stop(2)
		c.cfg[1].Listen, c.cfg[2].Listen = c.cfg[2].Listen, c.cfg[1].Listen
		c.cfg[1].Raft, c.cfg[2].Raft = c.cfg[2].Raft, c.cfg[1].Raft
		c.start(1)
		eventually(t, "the new address", func() bool { return strings.Contains(c.member("n2").Address, c.cfg[1].Listen) })
		c.start(2)
		eventually(t, "both addresses", func() bool { s := c.member("n3"); return s != nil && strings.Contains(s.Address, c.cfg[2].Listen) })
	})
}

// The replacements of two lost nodes have started before the recovery, and join after it.
func TestRecoverWhileReplacementsWait(t *testing.T) {
	tier.Gate(t)
	for _, settings := range []string{"open", "secret", "token"} {
		t.Run(settings, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				c := newFakeCluster(t)
				if settings == "open" {
					c.startAll()
				} else if secured := startWithSecret(c); settings == "token" {
					c.cfg[1].Token = secured.token(tasks.TokenOptions{Role: tasks.RoleNode})
					c.cfg[2].Token = c.cfg[1].Token
				}
				applied := c.nodes[c.leader()].store.FSM.Applied()
				eventually(t, "the survivor has the state", func() bool { return c.nodes[0].store.FSM.Applied() >= applied })
				c.stop(0)
				c.reinstall(1, "n2")
				c.reinstall(2, "new")
				var joining sync.WaitGroup
				defer joining.Wait()
				joining.Go(func() { c.start(1) })
				joining.Go(func() { c.start(2) })
				synctest.Wait()
				ctx, lost := testContext(t), []string{c.cfg[1].Listen, "n3"}
				if err := Recover(ctx, c.cfg[0].Data, append(lost, "n4")); err == nil || !strings.Contains(err.Error(), "--lost n2,n3") {
					t.Fatalf("with an unknown name: %v", err)
				}
				noError(t, Recover(ctx, c.cfg[0].Data, lost))
				c.start(0)
				joining.Wait()
				eventually(t, "three voters", func() bool { return slices.Equal(c.voters(), []string{"n1", "n2", "new"}) })
			})
		})
	}
}

// The farm has replaced a node while the recovered one was away, which therefore does not know the
// new key.
func TestRecoverRefusesAMemberWithAnUnknownKey(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeSecured(t)
		c.cfg = append(c.cfg, c.cfg[2])
		c.nodes = append(c.nodes, nil)
		c.cfg[3].ID, c.cfg[3].Data, c.cfg[3].Listen, c.cfg[3].Raft = "n4", t.TempDir(), freeAddr(t), freeAddr(t)
		c.stop(0)
		c.start(3)
		eventually(t, "four voters", func() bool { return len(c.voters()) == 4 })
		c.stop(1)
		c.stop(2)
		c.stop(3)
		c.cfg[3].Listen, c.cfg[3].Raft = c.cfg[2].Listen, c.cfg[2].Raft
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() {
			if n, err := Start(ctx, c.cfg[3]); err == nil {
				<-ctx.Done()
				stopNode(t, n)
			}
		})
		synctest.Wait()
		if err := Recover(testContext(t), c.cfg[0].Data, []string{"n2", "n3"}); !errors.Is(err, ErrRecover) {
			t.Errorf("while a member listens: %v", err)
		}
	})
}

func TestNodesNameARevokedSecret(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeSecured(t)
		var log messages
		c.cfg[2].Logger = log.logger()
		restart := func() bool {
			applied := c.nodes[c.leader()].store.FSM.Applied()
			eventually(t, "the node has the state", func() bool { return c.nodes[2].store.FSM.Applied() >= applied })
			c.stop(2)
			c.start(2)
			return log.has("WARN", "secret of this node was revoked")
		}
		if restart() {
			t.Error("a node warns of a valid secret")
		}
		_, _, err := c.login(c.token(tasks.TokenOptions{Name: "next", Role: tasks.RoleAdmin})).HandOverToken(testContext(t), "admin", "next")
		c.must(err)
		if !restart() {
			t.Error("a node does not warn of a revoked secret")
		}
		c.reinstall(2, "new")
		wantRefused(t, c.cfg[2], ErrJoin, "revoked", "farm token create --node")
	})
}

// Another farm takes the addresses of a worker's farm, as after a restore. The pauses before it
// shift the waits of the worker.
func TestServeEndsSoonAfterAnotherFarmAnswers(t *testing.T) {
	tier.Gate(t)
	const promised, reconnect = 30 * time.Second, 5 * time.Second
	for _, outage := range []time.Duration{3 * time.Second, 17 * time.Second} {
		faketime.Test(t, func(t *testing.T) {
			c := startFakeSecured(t)
			mux, served := tasks.NewMux(), make(chan error, 1)
			tasks.Declare[int, struct{}]("nothing", tasks.Task{}).Handle(mux, func(context.Context, int) (struct{}, error) { return struct{}{}, nil })
			go func() { served <- c.admin.Serve(t.Context(), mux, tasks.WorkerOptions{}) }()
			_, err := c.admin.Run(testContext(t), tasks.Task{Handler: "nothing", Input: []byte("1")})
			c.must(err)
			secret := credential.NewFounder()
			for i := range c.cfg {
				c.reinstall(i, c.cfg[i].ID)
				c.cfg[i].Token = &secret
			}
			time.Sleep(outage) // of the fake clock
			began := time.Now()
			c.startAll()
			if err := <-served; !errors.Is(err, tasks.ErrDenied) {
				t.Errorf("Serve returned %v", err)
			}
			if took := time.Since(began); took < promised || took > promised+reconnect {
				t.Errorf("after an outage of %v, Serve ended %v after the start of another farm", outage, took)
			}
		})
	}
}
