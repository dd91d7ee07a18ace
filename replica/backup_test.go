package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/fsm"
	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/backups"
	"farm/replica/internal/errs"
	"farm/replica/internal/security"
	"farm/scheduler/record"
	"farm/tasks"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fetchBackup returns the backup that one node sends to a caller without a token.
func fetchBackup(t *testing.T, n *Node) (*fsm.BackupHeader, []byte, error) {
	var b bytes.Buffer
	s, err := dial(t, n.API()).Backup(testContext(t), &api.BackupRequest{})
	for err == nil {
		var m *api.BackupData
		m, err = s.Recv()
		b.Write(m.GetData())
	}
	if !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	h, err := fsm.ReadBackupHeader(&b)
	return h, b.Bytes(), err
}

// An open farm at the level of the last release is restored with the same IDs and addresses.
func TestRestoreInPlace(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := newFakeCluster(t), t.Context()
		c.cfg[2].HoldLevel(record.FloorLevel)
		c.startAll()
		old, err := tasks.Options{NoToken: true}.Dial(ctx, c.cfg[0].Listen)
		noError(t, err)
		defer old.Close()
		var h *fsm.BackupHeader
		var snapshot []byte
		for i, n := range c.nodes {
			noError(t, old.Namespace("a").Set(ctx, "x", i))
			acknowledged := c.nodes[c.leader()].store.FSM.Applied()
			eventually(t, "a backup", func() bool { h, snapshot, err = fetchBackup(t, n); return err == nil })
			if h.Index < acknowledged || h.Level != record.FloorLevel {
				t.Errorf("%s sent %+v after entry %d", n.store.ID, h, acknowledged)
			}
		}
		noError(t, old.Namespace("a").Set(ctx, "x", 99))
		c.stop(0)
		c.stop(1)
		if _, _, err := fetchBackup(t, c.nodes[2]); err == nil {
			t.Error("a node without a majority sent a backup")
		}
		c.stop(2)
		survivor := c.cfg[2]
		for i := range c.cfg {
			c.cfg[i].Data = t.TempDir()
		}
		noError(t, Restore(ctx, h, bytes.NewReader(snapshot), RestoreConfig{Data: c.cfg[0].Data, ID: "n1"}))
		_, err = Verify(ctx, c.cfg[0].Data)
		noError(t, err)
		c.startAll() // n3 still holds that level, which must not keep it out
		fresh := dial(t, c.cfg[1].Listen)
		eventually(t, "three voters with one state", func() bool {
			v := fresh.call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus()
			for _, n := range v.GetNodes() {
				if !n.Voter || n.Hash == "" || n.Hash != v.Nodes[0].Hash {
					return false
				}
			}
			return len(v.GetNodes()) == 3 && v.RestoredFrom == h.Taken && v.Cluster != h.Cluster
		})

		eventually(t, "the refusal of a client of the original", func() bool {
			try, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			err := old.Namespace("a").Set(try, "x", 100)
			if err == nil {
				t.Fatal("a client of the original has changed the new farm")
			}
			return strings.Contains(err.Error(), "belongs to cluster")
		})
		noError(t, old.Close())
		c.stop(2)
		c.cfg[2] = survivor
		c.start(2)
		if _, err := c.nodes[2].members.CheckContact(ctx); err == nil || c.nodes[2].store.Cluster() != h.Cluster {
			t.Error("a node of the original has contact with the new farm")
		}
		eventually(t, "the value of the backup", func() bool { return fresh.get("a", "x") == "2" })
	})
}

func TestBackupsOfOneNode(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	n := startNode(t, t.TempDir())
	h, snapshot, err := fetchBackup(t, n)
	noError(t, err)
	restore := func(dir string, b []byte) error {
		return Restore(t.Context(), h, bytes.NewReader(b), RestoreConfig{Data: dir})
	}
	t.Run("stalled readers", func(t *testing.T) { testStalledReaders(t, n) })
	t.Run("folder of a node", func(t *testing.T) {
		if err := restore(n.cfg.Data, snapshot); !errors.Is(err, ErrNotEmpty) {
			t.Error(err)
		}
	})
	t.Run("unfinished restore", func(t *testing.T) {
		dir := t.TempDir()
		if err := restore(dir, snapshot[:len(snapshot)-1]); !errors.Is(err, fsm.ErrCorrupt) {
			t.Error(err)
		}
		noError(t, restore(dir, snapshot))
		noError(t, os.WriteFile(filepath.Join(dir, "RESTORING"), nil, 0o600)) // as after a crash
		if _, err := Start(t.Context(), Config{Data: dir}); err == nil || !strings.Contains(err.Error(), "has not finished") {
			t.Fatal(err)
		}
		noError(t, restore(dir, snapshot))
		_, err := Verify(t.Context(), dir)
		noError(t, err)
	})
	t.Run("owner", func(t *testing.T) {
		const user = 12345
		dir := t.TempDir()
		if os.Chown(dir, user, user) != nil {
			t.Skip("needs root")
		}
		noError(t, restore(dir, snapshot))
		for _, name := range []string{"state.db", "node.json", security.KeyFile, "LOCK"} {
			var st syscall.Stat_t
			if err := syscall.Stat(filepath.Join(dir, name), &st); err != nil || st.Uid != user || st.Mode&0o777 != 0o600 {
				t.Errorf("%s: user %d, mode %o, %v", name, st.Uid, st.Mode, err)
			}
		}
	})
	t.Run("authority needs a token", func(t *testing.T) {
		c, err := tasks.Options{NoToken: true}.Dial(t.Context(), n.API())
		noError(t, err)
		defer c.Close()
		_, err = c.Secure(t.Context()) // other calls need no token yet
		noError(t, err)
		if _, _, err := fetchBackup(t, n); !errors.Is(err, security.ErrNoToken) {
			t.Error(err)
		}
	})
}

// Readers that take no data block no write, and the node gives them up.
func testStalledReaders(t *testing.T, n *Node) {
	ctx, c := testContext(t), dial(t, n.API())
	stalled := func(*api.BackupData) error { <-ctx.Done(); return ctx.Err() }
	var open []io.ReadCloser
	for range backups.MaxBackups {
		_, r, err := n.store.FSM.OpenBackup(ctx)
		noError(t, err)
		open = append(open, r)
	}
	if _, _, err := fetchBackup(t, n); !strings.Contains(errs.Reason(err), "which is the limit") {
		t.Errorf("one backup too many: %v", err)
	}
	if err := n.backups.SendBackup(ctx, open[0], stalled, 100*time.Millisecond, backups.BackupGrowth); !strings.Contains(errs.Reason(err), "took no data") {
		t.Errorf("an idle farm: %v", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- n.backups.SendBackup(ctx, open[1], stalled, time.Hour, 64<<10) }()
	for i := 0; len(ended) == 0; i++ {
		if r := c.set(fmt.Sprint("s", i), "a", "x", fmt.Sprint(i)); r.Error != nil {
			t.Fatal(r.Error)
		}
		_, _, err := n.store.FSM.Hash(ctx) // flushes
		noError(t, err)
	}
	if err := <-ended; !strings.Contains(errs.Reason(err), "of its disk") {
		t.Errorf("a busy farm: %v", err)
	}
	for _, r := range open {
		noError(t, r.Close())
	}
	_, _, err := fetchBackup(t, n)
	noError(t, err)
}
