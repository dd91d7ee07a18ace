package replica

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/logtypes"
)

// messages collects log messages for a test.
type messages struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (m *messages) Write(b []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.text.Write(b)
}

// has reports whether one message contains all the parts.
func (m *messages) has(parts ...string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for line := range strings.Lines(m.text.String()) {
		missing := false
		for _, p := range parts {
			missing = missing || !strings.Contains(line, p)
		}
		if !missing {
			return true
		}
	}
	return false
}

func (m *messages) logger() *slog.Logger { return slog.New(slog.NewTextHandler(m, nil)) }

// wantRefused checks that a node does not start, and that the error contains all the parts.
func wantRefused(t *testing.T, cfg Config, want error, parts ...string) {
	t.Helper()
	n, err := Start(testContext(t), cfg)
	if err == nil {
		stopNode(t, n)
	}
	if !errors.Is(err, want) {
		t.Fatalf("error %v, want %v", err, want)
	}
	for _, p := range parts {
		if !strings.Contains(err.Error(), p) {
			t.Errorf("error %q does not name %q", err, p)
		}
	}
}

// All nodes move to other machines. They keep their data folders and get new addresses.
func TestAllNodesMove(t *testing.T) {
	tier.NoRace(t, "hashicorp/raft reads the record of a moved member without its lock")
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		if r := dial(t, c.nodes[0].API()).set("s", "c0", "x", "42"); r.Error != nil {
			t.Fatal(r.Error)
		}
		var join []string
		for i := range c.nodes {
			c.stop(i)
			join = append(join, freeAddr(t))
		}
		var wg sync.WaitGroup
		for i := range c.nodes {
			c.cfg[i].Listen, c.cfg[i].Raft, c.cfg[i].Join = join[i], freeAddr(t), join
			wg.Go(func() { c.start(i) })
		}
		wg.Wait()
		if t.Failed() {
			t.FailNow()
		}
		if got := dial(t, join[0]).get("c0", "x"); got != "42" {
			t.Errorf("x is %s", got)
		}
		eventually(t, "the new addresses in the configuration", func() bool {
			for _, n := range c.nodes {
				if !c.nodes[c.leader()].members.IsConfigured(logtypes.Server{ID: n.store.ID, Address: n.store.Raft.Address()}) {
					return false
				}
			}
			return true
		})
	})
}

func TestRemovedNodesStop(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		at := c.leader()
		down, up := (at+1)%3, (at+2)%3
		c.stop(down)
		leader := c.nodes[at]
		remove := func(id string) {
			t.Helper()
			if r, err := leader.members.Remove(testContext(t), &api.RemoveRequest{Id: id}); err != nil || r.Error != nil {
				t.Fatal(r, err)
			}
		}
		remove(c.cfg[down].ID)
		wantRefused(t, c.cfg[down], ErrRemoved, c.cfg[down].ID, leader.ID(), leader.API())
		remove(c.cfg[up].ID)
		select {
		case <-c.nodes[up].Done():
			if err := c.nodes[up].Err(); !errors.Is(err, ErrRemoved) {
				t.Errorf("a node that is removed while it runs ends with %v", err)
			}
			c.nodes[up] = nil
		case <-time.After(30 * time.Second):
			t.Error("a node that was removed goes on")
		}
	})
}

// A node has the data folder of one farm, but --join leads to another.
func TestJoinLeadsToAnotherFarm(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := startFakeNode(t, t.TempDir())
		dir := t.TempDir()
		lone := startFakeNode(t, dir)
		id, cluster := lone.ID(), lone.store.Cluster()
		stopNode(t, lone)
		wantRefused(t, Config{Data: dir, Join: []string{n.API()}, NoWork: true}, ErrJoin, dir, id, cluster, n.API(), n.store.Cluster())
	})
}

func copyFolder(t *testing.T, from string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return to
}

func TestCopiedFolder(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		at := (c.leader() + 1) % 3
		c.awaitRecordedStart(at)
		c.stop(at)
		cfg := c.cfg[at]
		cfg.Data, cfg.Listen, cfg.Raft = copyFolder(t, cfg.Data), freeAddr(t), freeAddr(t)
		c.start(at)
		eventually(t, "the node takes part again", func() bool { done, _ := c.nodes[at].members.CheckContact(testContext(t)); return done })
		c.awaitRecordedStart(at)
		wantRefused(t, cfg, ErrOutdated, cfg.ID, cfg.Data, c.cfg[at].Listen)
		if r := dial(t, c.nodes[at].API()).set("s", "c0", "x", "1"); r.Error != nil {
			t.Errorf("a set through the original: %v", r.Error)
		}
	})
}

// A node that waits logs the reason.
func TestWaitingNodesSayWhy(t *testing.T) {
	const member, memberRaft, nobody = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3" // on the network in memory
	for name, c := range map[string]struct {
		change func(*Config)
		want   []string
	}{
		"nobody to join": {func(c *Config) { c.Join = []string{nobody} }, []string{"not a member of a farm", nobody, "refused"}},
		"nobody to found a farm with": {
			func(c *Config) { c.Join, c.BootstrapExpect = []string{nobody}, 3 },
			[]string{"not a member of a farm", "1 of the 3 nodes", nobody, "refused"},
		},
		"raft is not reached": {
			func(c *Config) { c.Join, c.AdvertiseRaft = []string{member}, nobody },
			[]string{"does not reach this node", nobody, memberRaft, "--advertise-raft"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				startConfigured(t, Config{Data: t.TempDir(), Listen: member, Raft: memberRaft, NoWork: true, Logger: testLogger(t)})
				var log messages
				cfg := Config{Data: t.TempDir(), NoWork: true, Logger: log.logger()}
				c.change(&cfg)
				ctx, cancel := context.WithCancel(testContext(t))
				ended := make(chan error, 1)
				go func() {
					_, err := Start(ctx, cfg)
					ended <- err
				}()
				eventually(t, strings.Join(c.want, ", "), func() bool { return log.has(c.want...) })
				cancel()
				if err := <-ended; !errors.Is(err, ErrJoin) {
					t.Errorf("it ended with %v", err)
				}
			})
		})
	}
}

// The advertised API address does not lead to the node.
func TestWrongAdvertisedAddress(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var log messages
		nobody := freeAddr(t)
		n, err := Start(testContext(t), Config{Data: t.TempDir(), NoWork: true, Advertise: nobody, Logger: log.logger()})
		if err != nil {
			t.Fatal(err)
		}
		defer stopNode(t, n)
		eventually(t, "a warning", func() bool { return log.has("--advertise", nobody, "refused") })
	})
}
