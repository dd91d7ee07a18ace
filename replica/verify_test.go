package replica

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/fsm"
	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/consensus"
	"farm/replica/internal/peers"
)

// usedFolder returns the data folder of a node that has run some cells and stopped.
func usedFolder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	n := startNode(t, dir)
	c := dial(t, n.API())
	for _, id := range []string{"a", "b", "c"} {
		succeeded(t, id, c.cell(id, "space", "n := 1\nn++\nn"))
	}
	stopNode(t, n)
	return dir
}

func TestVerify(t *testing.T) {
	tier.Nightly(t)
	dir := usedFolder(t)
	v, err := Verify(testContext(t), dir)
	if err != nil || !v.Replayed || v.First != 1 || v.Applied < 6 || v.Hash == "" {
		t.Fatalf("a sound folder: %+v, %v", v, err)
	}
}

func TestVerifyFindsAnotherState(t *testing.T) {
	tier.Nightly(t)
	dir, other := usedFolder(t), usedFolder(t)
	applied := func(dir string) uint64 {
		v, err := Verify(testContext(t), dir)
		noError(t, err)
		return v.Applied
	}
	if applied(other) > applied(dir) { // a state beyond the end of the log is another kind of damage
		dir, other = other, dir
	}
	if err := os.Rename(filepath.Join(other, "state.db"), filepath.Join(dir, "state.db")); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(testContext(t), dir); !errors.Is(err, ErrReplay) {
		t.Errorf("the state of another farm: %v", err)
	}
}

func TestVerifyFindsDamage(t *testing.T) {
	tier.Gate(t)
	for _, file := range []string{"state.db", "raft/wal/*.wal"} {
		dir := usedFolder(t)
		paths, err := filepath.Glob(filepath.Join(dir, file))
		if err != nil || len(paths) == 0 {
			t.Fatal(paths, err)
		}
		b, err := os.ReadFile(paths[0])
		if err != nil {
			t.Fatal(err)
		}
		for i := range b { // the namespace's name is in its records and in log entries
			if string(b[i:min(i+5, len(b))]) == "space" {
				b[i] ^= 1
			}
		}
		if err := os.WriteFile(paths[0], b, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Verify(testContext(t), dir); !errors.Is(err, fsm.ErrCorrupt) && !errors.Is(err, consensus.ErrCorrupt) && !errors.Is(err, ErrReplay) {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestVerifyLeavesARunningNodeAlone(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		startFakeNode(t, dir)
		if _, err := Verify(testContext(t), dir); !errors.Is(err, ErrDataInUse) {
			t.Errorf("a folder in use: %v", err)
		}
	})
}

func TestLateReportsAreCounted(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := startFakeNode(t, t.TempDir())
		info := func() uint64 { return n.members.Nodes(testContext(t), false, false)[0].Refused }
		if info() != 0 {
			t.Fatal("refused before anything ran")
		}
		conn, err := n.peers.Conn(peers.Leader(&n.store.Store))
		if err != nil {
			t.Fatal(err)
		}
		g, err := api.NewWorkersClient(conn).Attach(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range []*api.FromWorker{{Hello: &api.Hello{Worker: "late", Incarnation: 7, Slots: 1}}, {Completes: []*api.Complete{lateReport()}}} {
			if err := g.Send(m); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "the report is counted as refused", func() bool { return info() == 1 })
	})
}

func lateReport() *api.Complete {
	return &api.Complete{Task: "none", Attempt: 1, Ending: 1, Outcome: &api.Outcome{}}
}

// Verify finds all damage with which a node refuses to start.
func TestVerifyRefusesWhatStartRefuses(t *testing.T) {
	tier.Nightly(t)
	sound := usedFolder(t)
	write := func(name, content string) func(string) error {
		return func(dir string) error { return os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600) }
	}
	drop := func(name string) func(string) error {
		return func(dir string) error { return os.RemoveAll(filepath.Join(dir, name)) }
	}
	for name, c := range map[string]struct {
		damage  func(dir string) error
		refused bool
	}{
		"nothing":              {func(string) error { return nil }, false},
		"another format":       {write("node.json", `{"format":99,"id":"a"}`), true},
		"no id":                {write("node.json", "{}"), true},
		"no log":               {drop("raft"), true},
		"no entries":           {drop("raft/wal"), true},
		"an unknown log":       {write("raft/log-store", "paper"), true},
		"no state":             {drop("state.db"), false}, // the log contains the whole state
		"a state without end":  {func(dir string) error { return os.Truncate(filepath.Join(dir, "state.db"), 20_000) }, true},
		"another kind of file": {write("state.db", strings.Repeat("text ", 10_000)), true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := copyFolder(t, sound)
			if err := c.damage(dir); err != nil {
				t.Fatal(err)
			}
			_, verified := Verify(testContext(t), dir)
			cfg := shortConfig(dir, "")
			if err := cfg.Validate(); err != nil {
				t.Fatal(err)
			}
			n := newNode(cfg)
			started := n.becomeMember(testContext(t))
			_ = n.Stop(testContext(t))
			if (verified != nil) != c.refused || (started != nil) != c.refused {
				t.Errorf("verify: %v; start: %v", verified, started)
			}
		})
	}
}
