package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/internal/work/problem"
	"farm/localfarm"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// These tests follow "After a panic of the scheduler" in docs/backup.md.

// bugEnv names one of schedulerBugs, which the test binary then has as a node and as a tool.
const bugEnv = "FARM_TEST_BUG"

var schedulerBugs = map[string]func(state, command any){
	"command": func(_, command any) {
		if c, ok := command.(record.Command); ok && bytes.Contains(c.AppendTo(nil), []byte("poison")) {
			panic("injected")
		}
	},
	"expiry": func(state, _ any) {
		if task := state.(*scheduler.State).Task("doomed"); task != nil && task.State == record.Failed {
			panic("injected")
		}
	},
}

// wayBack is a secured farm of three nodes whose scheduler has a bug.
type wayBack struct {
	*testing.T
	dir      string
	logStore string
	farm     *localfarm.Cluster
	client   *tasks.Client
	exits    chan error

	large        string
	acknowledged [4]atomic.Int64 // the number of changes of each writer
	panicked     string          // the folder of a node that has panicked
	entry        string          // the index in its last line
}

func newWayBack(t *testing.T, kind, logStore string) *wayBack {
	t.Setenv(bugEnv, kind)
	w := &wayBack{T: t, dir: t.TempDir(), logStore: logStore, exits: make(chan error, 6)}
	w.start()
	large := make([]byte, 600<<10) // its chunks are in files
	rand.NewChaCha8([32]byte{}).Read(large)
	w.large = fmt.Sprintf("%x", large)
	w.must(w.client.Namespace("large").Set(t.Context(), "x", w.large))
	return w
}

func (w *wayBack) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *wayBack) run(args ...string) commandResult {
	w.Helper()
	return runProcess(w.T, w.dir, "", args...)
}

func (w *wayBack) start() {
	farm, err := localfarm.Start(w.Context(), localfarm.ClusterOptions{Dir: filepath.Join(w.dir, localDir), Env: []string{farmEnv + "=1"},
		Args: []string{"--log-store", w.logStore, "--slots", "1"}, OnExit: func(_ int, err error) { w.exits <- err }})
	w.must(err)
	w.Cleanup(func() { farm.Stop() })
	client, err := farm.Dial(w.Context())
	w.must(err)
	w.Cleanup(func() { client.Close() })
	w.farm, w.client = farm, client
}

// crashUnderLoad calls trigger while several clients write, and waits until the farm has lost its
// majority.
func (w *wayBack) crashUnderLoad(position string, trigger func(context.Context)) {
	ctx, stop := context.WithCancel(w.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	for i := range w.acknowledged {
		load.Go(func() {
			for n := 0; w.client.Namespace(fmt.Sprint("writer", i)).Set(ctx, fmt.Sprint("v", n), n) == nil; n++ {
				w.acknowledged[i].Add(1)
			}
		})
	}
	await(w.T, "each writer has made some changes", func() bool {
		for i := range w.acknowledged {
			if w.acknowledged[i].Load() < 20 {
				return false
			}
		}
		return true
	})
	load.Go(func() { trigger(ctx) })
	await(w.T, "two nodes have ended", func() bool { return len(w.exits) >= 2 })

	// The third node may never learn that the entry is committed.
	lastLine := regexp.MustCompile(`level=ERROR msg="this node stops, because the scheduler panicked in log entry (\d+), ` + position +
		`: injected\. .*farm backup --data.*farm restore --paused.* report=(\S+)\n`)
	for range 2 {
		err := <-w.exits
		found := lastLine.FindStringSubmatch(err.Error())
		if !errors.Is(err, problem.ErrBugExit) || found == nil {
			w.Fatalf("a node has ended with: %v", err)
		}
		if report := readFile(w.T, found[2]); !strings.Contains(report, "wayback_e2e_test.go") {
			w.Errorf("the report lacks the stack: %s", report)
		}
		w.entry, w.panicked = found[1], filepath.Dir(found[2])
	}
	w.must(w.farm.Stop())
	for len(w.exits) > 0 {
		<-w.exits
	}
}

// checksums returns the hash, mode and time of everything in the farm's folder.
func (w *wayBack) checksums() map[string]string {
	sums := map[string]string{}
	w.must(filepath.Walk(filepath.Join(w.dir, localDir), func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		content, _ := os.ReadFile(path) // a folder has none
		sums[path] = fmt.Sprint(sha256.Sum256(content), info.Mode(), info.ModTime())
		return nil
	}))
	return sums
}

// save writes farm.backup from the folders, and moves them away.
func (w *wayBack) save(flags ...string) {
	before := w.checksums()
	args := append(append([]string{"backup"}, flags...), "farm.backup")
	w.run(args...).has(w.T, exitDone, "ends before log entry "+w.entry+",", "cancel or remove the work", "every acknowledged change")
	w.run("backup", "--data", w.panicked, "-o", "{{.stopped_at}}", "one.backup").has(w.T, exitDone, "warning: acknowledged changes may be missing")
	if !maps.Equal(before, w.checksums()) {
		w.Error("the backup has changed the folders")
	}
	w.must(os.Rename(filepath.Join(w.dir, localDir), filepath.Join(w.dir, "old")))
}

// checkAndContinue ends the pause of the restored farm, which must have every acknowledged change.
func (w *wayBack) checkAndContinue() {
	w.run("restore", "--unpause").has(w.T, exitDone)
	var large string
	if err := w.client.Namespace("large").Get(w.Context(), "x", &large); err != nil || large != w.large {
		w.Errorf("the large value has %d bytes: %v", len(large), err)
	}
	for i := range w.acknowledged {
		for n := range int(w.acknowledged[i].Load()) {
			var got int
			if err := w.client.Namespace(fmt.Sprint("writer", i)).Get(w.Context(), fmt.Sprint("v", n), &got); err != nil || got != n {
				w.Fatalf("change %d of writer %d is %d: %v", n, i, got, err)
			}
		}
	}
	w.run("exec", "writer0", "v7 * 6").check(w.T, exitDone, "42\n", "")
	if len(w.exits) > 0 {
		w.Errorf("the restored farm has lost a node: %v", <-w.exits)
	}
}

func TestWayBackAfterACommand(t *testing.T) {
	tier.Gate(t)
	w := newWayBack(t, "command", "wal")
	w.run("backup", "--data", localDir, "farm.backup").has(t, exitRefused, "stop its node first")
	w.crashUnderLoad(`at command \d+ of \d+ \(Submit\) for task \S+, namespace poison, token \S+`, func(ctx context.Context) {
		if w.client.Namespace("poison").Set(ctx, "x", 1) == nil {
			t.Error("the half-applied command has got an answer")
		}
	})

	// Each tool meets the same panic, and none takes it for damage.
	identity := readFile(t, filepath.Join(w.panicked, "node.json"))
	lost := strings.ReplaceAll("n1,n2,n3", filepath.Base(w.panicked), "")
	for _, args := range [][]string{{"verify", w.panicked}, {"node", "recover", "--data", w.panicked, "--lost", lost}} {
		r := w.run(args...)
		r.has(t, problem.BugExitCode, "panicked in log entry "+w.entry+",", "wayback_e2e_test.go", "farm backup --data")
		if regexp.MustCompile(`(?i)damage|corrupt|sound`).MatchString(r.out + r.err) {
			t.Errorf("farm %q: %+v", args, r)
		}
	}
	if readFile(t, filepath.Join(w.panicked, "node.json")) != identity {
		t.Error("the failed recovery has changed the identity of the node")
	}
	w.run("dev").has(t, exitFailed, "exit status 73", "panicked in log entry "+w.entry+",", "a restart would fail again")

	public := strings.TrimSpace(w.run("backup", "key", "backup.key").out)
	w.save("--data", ".farm/n1,.farm/n2", "--data", ".farm/n3", "--key", public)
	w.run("restore", "--paused", "--key", "backup.key", "farm.backup").has(t, exitDone)
	w.start()
	w.run("ns", "show", "poison").has(t, exitFailed)
	w.checkAndContinue()
}

func TestWayBackAfterAnExpiry(t *testing.T) {
	tier.Nightly(t)
	w := newWayBack(t, "expiry", "boltdb")
	w.crashUnderLoad("while it advanced the clock", func(ctx context.Context) {
		// No worker has this handler, so the task waits until its deadline.
		if _, err := tasks.Declare[int, any]("absent", tasks.Task{}).With(tasks.Task{ID: "doomed", Deadline: time.Now().Add(3 * time.Second)}).Submit(ctx, w.client, 0); err != nil {
			t.Error(err)
		}
	})
	w.save("--data", localDir)
	w.run("restore", "farm.backup").has(t, exitDone, "farm restore --unpause")
	w.start()
	w.run("task", "cancel", "doomed").has(t, exitDone)
	w.checkAndContinue()
}

// "farm dev" restarts other nodes, but this one would fail at each start.
func TestDevEndsAfterAPanic(t *testing.T) {
	tier.Nightly(t)
	t.Setenv(bugEnv, "command")
	dir := t.TempDir()
	dev := farmProcess(t.Context(), dir, "dev", "-n", "1")
	var errs bytes.Buffer
	dev.Stderr = &errs
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, "the farm is ready", func() bool { return fileExists(filepath.Join(dir, localDir, "cluster.json")) })
	set := farmProcess(t.Context(), dir, "set", "poison", "x", "1")
	if err := set.Start(); err != nil {
		t.Fatal(err)
	}
	dev.Wait()
	set.Process.Kill()
	set.Wait()
	commandResult{code: dev.ProcessState.ExitCode(), err: errs.String()}.has(t, exitFailed, "exit status 73", "farm backup --data "+dir)
	if strings.Contains(errs.String(), "restarting") {
		t.Errorf("the node was started again: %s", &errs)
	}
}
