package confine

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// The tests of package worker check the measures in real child processes.

func TestLibraryFoldersWithAnyCharacters(t *testing.T) {
	const mapped = `00400000-00c00000 r-xp 00000000 fe:00 11     /srv/a b\012c/farm
7f0000000000-7f0000001000 r-xp 00000000 fe:00 12     /opt/my  libs/ [1]\012/libc.so.6
7f0000001000-7f0000002000 r--p 00000000 fe:00 13     /srv/data/state.db
7f0000002000-7f0000003000 r-xp 00000000 00:01 14     /memfd:code (deleted)
7f0000003000-7f0000004000 r-xp 00000000 00:00 0      [anon:Go heap]
7f0000004000-7f0000005000 r-xp 00000000 00:00 0      [vdso]
`
	if got := libraryFolders(mapped, "/srv/a b\nc/farm"); !slices.Equal(got, []string{"/opt/my  libs/ [1]\n"}) {
		t.Errorf("%q", got)
	}
}

func TestMemoryKills(t *testing.T) {
	root := t.TempDir()
	counter := filepath.Join(root, "memory.events")
	count := func(n int) {
		if err := os.WriteFile(counter, fmt.Appendf(nil, "oom 7\noom_kill %d\noom_group_kill 0\n", n), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	count(3)
	if got := findKillCounter(root, "4:memory:/gone\n0::/\n"); got != counter {
		t.Fatalf("the counter is %s", got)
	}
	system := killCounter
	t.Cleanup(func() { killCounter = system })
	killCounter = func() string { return counter }
	for _, n := range []int{3, 4} {
		count(n)
		if MemoryKills() != uint64(n) {
			t.Errorf("%d kills, want %d", MemoryKills(), n)
		}
	}
	t.Cleanup(func() { lastKills.Store(nil) })
	synctest.Test(t, func(t *testing.T) {
		MemoryKills()
		count(5)
		shared := RecentMemoryKills()
		time.Sleep(recentKillsAge)
		if later := RecentMemoryKills(); shared != 4 || later != 5 {
			t.Errorf("%d and then %d recent kills, want 4 and 5", shared, later)
		}
	})
}

// TestIsolationLevel checks that the level names the missing measures.
func TestIsolationLevel(t *testing.T) {
	for want, denied := range map[string][]string{
		"full":                    nil,
		"no landlock, no seccomp": {"landlock: files can be opened", "seccomp: function not implemented"},
		"no rlimit data":          {"rlimit data: x: y"},
	} {
		if got := Level(denied); got != want {
			t.Errorf("%q: %q, not %q", denied, got, want)
		}
	}
}
