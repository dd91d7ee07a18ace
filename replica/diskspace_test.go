package replica

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/consensus"
)

// largeDisk is the size of a file system with enough space for a node.
const largeDisk = 2 << 30

// Two of three disks become full and later have space again. Meanwhile the farm refuses new
// work, but accepts requests that free space.
func TestFullDisks(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		var free [3]atomic.Uint64
		for i := range c.cfg {
			free[i].Store(largeDisk)
			c.cfg[i].fileSystem = func(string) (uint64, uint64, error) { return free[i].Load(), largeDisk, nil }
		}
		c.startAll()
		cl := dial(t, c.nodes[0].API())
		n := 0
		set := func(value string) *api.Error {
			n++
			return cl.set(fmt.Sprint("s", n), "c0", "x", value).Error
		}
		if err := set(`"first"`); err != nil {
			t.Fatal(err)
		}
		free[0].Store(3 << 20)
		if err := set(`"one full disk is no reason"`); err != nil {
			t.Fatal(err)
		}
		free[1].Store(3 << 20)
		var err *api.Error
		eventually(t, "a refusal", func() bool {
			err = set(fmt.Sprintf("%q", strings.Repeat("larger", 10*n)))
			return err != nil
		})
		for _, part := range []string{"node n1", "node n2", c.cfg[0].Data, "3 MiB left"} {
			if err.Code != api.Code_LIMIT || !strings.Contains(err.Message, part) {
				t.Errorf("%v: %s does not name %q", err.Code, err.Message, part)
			}
		}
		if err := set(`"1"`); err != nil {
			t.Errorf("a smaller value: %v", err)
		}
		if r := cl.call(&api.Call{Op: &api.Call_Drop{Drop: &api.DropNamespace{Id: "drop", Namespace: "c0"}}}); r.Error != nil || r.GetTask().GetState() != "succeeded" {
			t.Errorf("removing a namespace: %v", r)
		}
		free[1].Store(largeDisk)
		eventually(t, "room", func() bool { return set(`"larger than nothing"`) == nil })
	})
}

// folderSize returns the size of all files in a folder.
func folderSize(dir string) (bytes uint64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil {
			if info, err := e.Info(); err == nil && !e.IsDir() {
				bytes += uint64(info.Size())
			}
		}
		return nil // files come and go
	})
	return bytes
}

// A farm fills its disk with data, which is then removed. Each time the farm takes work again, and
// the state file shrinks.
func TestFullFarmRecoversAfterARemoval(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
	for _, kind := range []string{consensus.LogStoreWAL, consensus.LogStoreBoltDB} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			const size = 250 << 20 // 90 MiB more than a node needs
			// A larger value would be partly in a chunk file, and the state might stay too small to
			// shrink.
			const valueBytes = 500_000
			dir := t.TempDir()
			n, err := Start(testContext(t), Config{Data: dir, LogStore: kind, Slots: 1, Logger: testLogger(t),
				fileSystem: func(string) (uint64, uint64, error) { return size - min(size, folderSize(dir)), size, nil }})
			if err != nil {
				t.Fatal(err)
			}
			defer stopNode(t, n)
			cl, id := dial(t, n.API()), 0
			var peak uint64
			shrunk := false
			hasShrunk := func() bool {
				now := folderSize(filepath.Join(dir, "state.db"))
				peak, shrunk = max(peak, now), shrunk || now > 0 && now+16<<20 < peak
				return shrunk
			}
			set := func(ns string, bytes int) *api.Error {
				id++
				hasShrunk()
				n.members.CheckDisks(t.Context()) // more often than the node does
				return cl.set(fmt.Sprint("s", id), ns, fmt.Sprint("x", id), `"`+strings.Repeat(fmt.Sprintf("%08d", id), bytes/8)+`"`).Error
			}
			for round := range 2 {
				var namespaces []string
				for err := (*api.Error)(nil); err == nil; {
					namespaces = append(namespaces, fmt.Sprint("c", id))
					if err = set(namespaces[len(namespaces)-1], valueBytes); err != nil && !strings.Contains(err.Message, "no new work") {
						t.Fatal(err)
					}
				}
				for _, ns := range namespaces[:len(namespaces)-1] {
					if r := cl.call(&api.Call{Op: &api.Call_Drop{Drop: &api.DropNamespace{Id: "drop-" + ns, Namespace: ns}}}); r.Error != nil {
						t.Fatal(r.Error)
					}
				}
				eventually(t, fmt.Sprint("new work in round ", round), func() bool { return set("small", 8) == nil })
			}
			// The last round can leave fewer free pages than a copy is worth.
			eventually(t, "a smaller state file", hasShrunk)
		})
	}
}
