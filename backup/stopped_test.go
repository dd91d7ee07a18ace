package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/fsm"
	"farm/internal/base/net/ports/portstest"
	"farm/internal/chunk/chunkdir"
	"farm/internal/testutil/tier"
	"farm/internal/work/problem"
	"farm/replica"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// threeNodes is a farm that a test starts and stops.
type threeNodes []replica.Config

func newThreeNodes(t *testing.T, logStore string) (farm threeNodes) {
	addrs := portstest.Reserve(t, 6)
	for i := range 3 {
		farm = append(farm, replica.Config{ID: fmt.Sprint("n", i+1), Data: t.TempDir(), Listen: addrs[i], Raft: addrs[3+i], Join: addrs[:3],
			NoWork: true, LogStore: logStore})
	}
	return farm
}

// run starts the nodes, calls use when all of them vote and the state has their starts, and stops
// them.
func (farm threeNodes) run(t *testing.T, use func(*tasks.Client)) {
	t.Helper()
	nodes := make([]*replica.Node, len(farm))
	earlier := make([]uint64, len(farm))
	var starts errgroup.Group
	for i, c := range farm {
		earlier[i] = recordedStart(c.Data)
		starts.Go(func() (err error) {
			nodes[i], err = replica.Start(t.Context(), c)
			return err
		})
	}
	must(t, starts.Wait())
	client := connect(t, "", farm[0].Join...)
	isReady := func() bool {
		status, err := client.Status(t.Context())
		must(t, err)
		for i, n := range status.Nodes {
			if !n.Voter || recordedStart(farm[i].Data) == earlier[i] {
				return false
			}
		}
		return len(status.Nodes) == len(farm)
	}
	for tick := time.Tick(20 * time.Millisecond); !isReady(); {
		<-tick
	}
	use(client)
	must(t, client.Close())
	var stops errgroup.Group
	for _, n := range nodes {
		stops.Go(func() error { return n.Stop(context.Background()) })
	}
	must(t, stops.Wait())
}

// recordedStart returns the number of the last start that a data folder knows as recorded, or 0.
func recordedStart(dir string) uint64 {
	var node struct {
		Starts struct{ Recorded record.Start }
	}
	b, _ := os.ReadFile(filepath.Join(dir, "node.json"))
	json.Unmarshal(b, &node)
	return node.Starts.Recorded.Number
}

func (farm threeNodes) folders() (dirs []string) {
	for _, c := range farm {
		dirs = append(dirs, c.Data)
	}
	return dirs
}

func copyFolders(t *testing.T, dirs []string) (copies []string) {
	for _, dir := range dirs {
		to := t.TempDir()
		must(t, os.CopyFS(to, os.DirFS(dir)))
		copies = append(copies, to)
	}
	return copies
}

// saveStopped returns a backup of folders, and the closed farm with its findings.
func saveStopped(t *testing.T, dirs ...string) ([]byte, *Stopped) {
	t.Helper()
	s, err := OpenStopped(t.Context(), dirs...)
	must(t, err)
	var b bytes.Buffer
	_, err = s.Save(t.Context(), &b)
	must(t, errors.Join(err, s.Close()))
	return b.Bytes(), s
}

// wantNamespaces checks which of the test's namespaces a backup has.
func wantNamespaces(t *testing.T, file []byte, want string) {
	t.Helper()
	var found []string
	_, err := unpack(t.Context(), bytes.NewReader(file), nil, func(h *fsm.BackupHeader, snapshot io.Reader) error {
		m, err := fsm.LoadBackup(t.Context(), t.TempDir(), h, snapshot)
		must(t, err)
		m.View(func(s *scheduler.State) {
			for _, name := range []string{"old", "large", "before", "poison", "after"} {
				if s.Namespace(name) != nil {
					found = append(found, name)
				}
			}
		})
		return m.Close()
	})
	must(t, err)
	if got := strings.Join(found, " "); got != want {
		t.Errorf("the backup has the namespaces %q, want %q", got, want)
	}
}

func TestStoppedFarm(t *testing.T) {
	tier.Gate(t)
	origin := startNode(t, replica.Config{Data: t.TempDir()})
	client := connect(t, "", origin.API())
	must(t, client.Namespace("old").Set(t.Context(), "x", 1))
	first := save(t, client)
	must(t, origin.Stop(t.Context())) // a running node reads problem.ProvokeBug
	for _, logStore := range []string{"wal", "boltdb"} {
		t.Run(logStore, func(t *testing.T) { testStoppedFarm(t, first, logStore) })
	}
}

// The farm comes from a backup, so no log has its first entries, and two nodes have begun with a
// snapshot.
func testStoppedFarm(t *testing.T, first []byte, logStore string) {
	ctx, farm := t.Context(), newThreeNodes(t, logStore)
	dirs := farm.folders()
	_, err := Restore(ctx, bytes.NewReader(first), dirs[0], RestoreOptions{NodeID: "n1"})
	must(t, err)
	unstarted := copyFolders(t, dirs[:1])
	farm.run(t, func(*tasks.Client) {
		_, err := OpenStopped(ctx, dirs...)
		wantError(t, "running nodes", err, replica.ErrDataInUse)
	})
	earlier := copyFolders(t, dirs)
	large := make([]byte, 600<<10)
	rand.NewChaCha8([32]byte{}).Read(large)
	farm.run(t, func(c *tasks.Client) {
		must(t, c.Namespace("large").Set(ctx, "x", fmt.Sprintf("%x", large)))
		for _, name := range []string{"before", "poison", "after"} {
			must(t, c.Namespace(name).Set(ctx, "x", 1))
		}
	})
	// With their earlier states, the nodes look as if they had died before their next flush.
	unflushed := copyFolders(t, dirs)
	for i, dir := range unflushed {
		state, err := os.ReadFile(filepath.Join(earlier[i], "state.db"))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, "state.db"), state, 0o600))
	}

	t.Run("no panic", func(t *testing.T) {
		file, s := saveStopped(t, unflushed[1:]...)
		wantNamespaces(t, file, "old large before poison after")
		if s.Panic != nil || s.Doubt != "" {
			t.Errorf("%+v", s)
		}
	})
	t.Run("late panic", func(t *testing.T) { testPanicInAFlush(t, unflushed) })
	t.Run("panic", func(t *testing.T) { testPanicInTheReplay(t, unflushed, dirs) })
	t.Run("doubts", func(t *testing.T) {
		for want, folders := range map[string][]string{
			"only 1 of 3 voters":  {dirs[0]},
			"is an outdated copy": {earlier[0], earlier[1], dirs[2]},
			"":                    unstarted,
		} {
			if _, s := saveStopped(t, folders...); !strings.Contains(s.Doubt, want) || (s.Doubt == "") != (want == "") {
				t.Errorf("the doubt is %q, want %q", s.Doubt, want)
			}
		}
	})
	t.Run("damage", func(t *testing.T) {
		folders := copyFolders(t, dirs)
		must(t, os.WriteFile(filepath.Join(folders[1], "state.db"), bytes.Repeat([]byte("x"), 1<<16), 0o600))
		if _, err := OpenStopped(ctx, folders...); !strings.Contains(fmt.Sprint(err), folders[1]) || !strings.Contains(fmt.Sprint(err), "name only the others") {
			t.Errorf("the error is %v", err)
		}
		if _, s := saveStopped(t, folders[0], folders[2]); s.Doubt != "" {
			t.Errorf("the other folders leave the doubt %q", s.Doubt)
		}
	})
	t.Run("chunks", func(t *testing.T) { testChunksInAnyFolder(t, unflushed) })
}

// The nodes have answered the entry whose changes they cannot store, so the backup must not claim
// to be complete.
func testPanicInAFlush(t *testing.T, unflushed []string) {
	problem.ProvokeBug = func(state, _ any) {
		isStoring := bytes.Contains(debug.Stack(), []byte("(*Machine).settle("))
		if isStoring && state.(*scheduler.State).Namespace("poison") != nil {
			panic("poisoned")
		}
	}
	defer func() { problem.ProvokeBug = nil }()
	_, err := replica.Verify(t.Context(), copyFolders(t, unflushed[:1])[0])
	if b, isBug := errors.AsType[*problem.BugError](err); !isBug || strings.Contains(b.Remedy(), "no data is lost") {
		t.Errorf("Verify: %v", err)
	}
	file, s := saveStopped(t, unflushed...)
	wantNamespaces(t, file, "old large before")
	if s.Panic == nil || !strings.Contains(s.Doubt, fmt.Sprint("answered entry ", s.PanicEntry)) {
		t.Errorf("%+v", s)
	}
}

func testPanicInTheReplay(t *testing.T, unflushed, flushed []string) {
	problem.ProvokeBug = func(_, command any) {
		if c, ok := command.(*record.Submit); ok && c.Namespace == "poison" {
			panic("poisoned")
		}
	}
	defer func() { problem.ProvokeBug = nil }()
	file, s := saveStopped(t, unflushed...)
	wantNamespaces(t, file, "old large before")
	if s.Panic == nil || s.Doubt != "" {
		t.Fatalf("%+v", s)
	}

	// A node that has got further shows that only this build panics.
	_, err := (&problem.BugError{Entry: s.PanicEntry + 1}).Save(unflushed[2])
	must(t, err)
	if _, s := saveStopped(t, unflushed...); !strings.Contains(s.Doubt, "node n3 has applied") {
		t.Errorf("with the report of a later panic: %+v", s)
	}
	file, s = saveStopped(t, unflushed[0], flushed[1], flushed[2])
	wantNamespaces(t, file, "old large before poison after")
	if s.Panic != nil || s.Doubt != "" {
		t.Errorf("with a later state: %+v", s)
	}
}

func testChunksInAnyFolder(t *testing.T, dirs []string) {
	chunks := map[string][]byte{} // by their paths in a folder
	for _, dir := range dirs {
		must(t, filepath.Walk(filepath.Join(dir, chunkdir.Name), func(path string, info os.FileInfo, _ error) (err error) {
			if info != nil && info.Mode().IsRegular() {
				chunks[strings.TrimPrefix(path, dir)], err = os.ReadFile(path)
			}
			return err
		}))
		must(t, os.RemoveAll(filepath.Join(dir, chunkdir.Name)))
	}
	put := func(dir, path string, content []byte) {
		must(t, os.MkdirAll(filepath.Dir(dir+path), 0o700))
		must(t, os.WriteFile(dir+path, content, 0o600))
	}
	_, err := OpenStopped(t.Context(), dirs...)
	wantError(t, "missing chunks", err, replica.ErrSalvage)

	for path := range chunks {
		put(dirs[0], path, []byte("damaged"))
	}
	s, err := OpenStopped(t.Context(), dirs...)
	must(t, err)
	_, err = s.Save(t.Context(), io.Discard)
	wantError(t, "damaged chunks", err, replica.ErrSalvage)
	must(t, s.Close())

	holder := 0
	for path, content := range chunks {
		holder++
		put(dirs[1+holder%2], path, content)
	}
	file, _ := saveStopped(t, dirs...)
	wantNamespaces(t, file, "old large before poison after")
}
