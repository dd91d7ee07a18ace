package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

var waitingMB = flag.Int("waiting-mb", 600, "megabytes of inputs that wait in TestNodesHoldWaitingInputs")

const (
	cappedNodeKiB = 1 << 20
	documentBytes = 100_000
)

// document returns a text of documentBytes that begins with its number.
func document(n int) string { return strings.Repeat(fmt.Sprintf("%09d ", n), documentBytes/10) }

func documents(first, count int) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for n := first; n < first+count; n++ {
			if !yield(json.RawMessage(`"`+document(n)+`"`), nil) {
				return
			}
		}
	}
}

// cappedFarm is a farm in which the kernel ends a node that needs more than cappedNodeKiB.
type cappedFarm struct {
	checkpointFarm
	nodes *localfarm.Cluster
}

func startCappedFarm(t *testing.T, nodes int, env ...string) (f cappedFarm) {
	f.T = t
	dir := t.TempDir()
	self, err := os.Executable()
	f.must(err)
	capped := filepath.Join(dir, "capped")
	f.must(os.WriteFile(capped, fmt.Appendf(nil, "#!/bin/sh\nulimit -d %d && exec %q \"$@\"\n", cappedNodeKiB, self), 0o700))
	f.nodes, err = localfarm.Start(t.Context(), localfarm.ClusterOptions{
		Dir: filepath.Join(dir, localDir), Nodes: nodes, Binary: capped, Env: append(env, farmEnv+"=1"),
		OnExit: func(i int, err error) { t.Errorf("node %d has ended: %v", i, err) },
	})
	f.must(err)
	t.Cleanup(func() { f.must(f.nodes.Stop()) })
	f.Client = f.dial()
	return f
}

func (f cappedFarm) dial() *tasks.Client {
	c, err := tasks.Dial(f.Context(), f.nodes.Addrs()...)
	f.must(err)
	f.Cleanup(func() { _ = c.Close() })
	return c
}

// addLargeWorker starts a worker without a limit, and waits until it has joined.
func (f cappedFarm) addLargeWorker() {
	self, err := os.Executable()
	f.must(err)
	cmd := exec.CommandContext(f.Context(), self, "worker", "--join", f.nodes.Addrs()[0], "--token", f.nodes.Token(), "--slots", "1")
	cmd.Env = append(os.Environ(), farmEnv+"=1")
	out, err := cmd.StdoutPipe()
	f.must(err)
	f.must(cmd.Start())
	f.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	_, err = bufio.NewReader(out).ReadString('\n')
	f.must(err)
}

// measure runs a step, and logs the most memory that each node has had besides the cache of its
// files.
func (f cappedFarm) measure(name string, step func()) {
	ctx, stop := context.WithCancel(f.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		peaks := make([]int, len(f.nodes.Addrs()))
		begun := time.Now()
		for poll := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-poll {
			for i := range peaks {
				status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", f.nodes.PID(i))) // a node can be restarting
				_, rest, _ := strings.Cut(string(status), "RssAnon:")
				var kib int
				_, _ = fmt.Sscan(rest, &kib)
				peaks[i] = max(peaks[i], kib>>10)
			}
		}
		f.Logf("%s: %v MiB, %v", name, peaks, time.Since(begun).Round(time.Second))
	})
	step()
}

// catchUpBySnapshot restarts a node, and waits until a snapshot has replaced its state file.
func (f cappedFarm) catchUpBySnapshot(node int) {
	path := filepath.Join(strings.TrimSuffix(f.nodes.LogPath(node), ".log"), "state.db")
	before, err := os.Stat(path)
	f.must(err)
	f.must(f.nodes.Restart(f.Context(), node))
	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end) && !f.Failed(); time.Sleep(100 * time.Millisecond) {
		now, err := os.Stat(path)
		f.must(err)
		if !os.SameFile(before, now) {
			return
		}
	}
	f.Fatal("the node has installed no snapshot")
}

// Thirty clients detach their maps at once before a worker exists. A node that was away catches up
// through a snapshot, another one restarts, one job is cancelled, and the others finish.
func TestNodesHoldWaitingInputs(t *testing.T) {
	tier.Nightly(t)
	const clients = 30
	each := *waitingMB * 1e6 / documentBytes / clients
	f, ctx := startCappedFarm(t, 3), t.Context()
	const absent = 2
	f.must(f.nodes.Kill(absent))
	f.measure("submitting", func() {
		g, ctx := errgroup.WithContext(ctx)
		for i := range clients {
			run := f.dial().Map(tasks.Map{ID: fmt.Sprint("job", i), Handler: "read"}, documents(i*each, each))
			g.Go(func() error {
				_, err := run.Submit(ctx)
				return err
			})
		}
		f.must(g.Wait())
	})
	f.measure("receiving a snapshot", func() { f.catchUpBySnapshot(absent) })
	f.measure("restarting and cancelling", func() {
		f.must(f.nodes.Kill(0))
		f.must(f.nodes.Restart(ctx, 0))
		_, err := f.JobHandle("job0").Cancel(ctx)
		f.must(err)
		f.must(f.RemoveJob(ctx, "job0"))
	})

	arrived := make([]atomic.Bool, clients*each)
	mux := tasks.NewMux()
	tasks.Declare[string, struct{}]("read", tasks.Task{}).Handle(mux, func(_ context.Context, text string) (struct{}, error) {
		n, err := strconv.Atoi(text[:9])
		if err == nil {
			arrived[n].Store(text == document(n))
		}
		return struct{}{}, err
	})
	f.measure("running", func() {
		serving, stop := context.WithCancel(ctx)
		defer stop()
		served := make(chan error, 1)
		go func() { served <- f.Serve(serving, mux, tasks.WorkerOptions{Slots: 16}) }()
		for i := 1; i < clients; i++ {
			_, err := f.JobHandle(fmt.Sprint("job", i)).Wait(ctx)
			f.must(err)
		}
		stop()
		f.must(<-served)
	})
	for n := range arrived {
		if cancelled := n < each; arrived[n].Load() == cancelled {
			t.Fatalf("document %d: cancelled %v, arrived intact %v", n, cancelled, arrived[n].Load())
		}
	}
}

// Thirty clients set large variables at once. Then they replace larger ones.
func TestNodeHoldsLargeVariables(t *testing.T) {
	tier.Nightly(t)
	const clients = 30
	f := startCappedFarm(t, 1, "GOMAXPROCS=16") // the requests must overlap on a small machine too
	together := func(name string, do func(context.Context, *tasks.Namespace) error) {
		f.measure(name, func() {
			g, ctx := errgroup.WithContext(t.Context())
			for i := range clients {
				ns := f.dial().Namespace(fmt.Sprint(name, i))
				g.Go(func() error { return do(ctx, ns) })
			}
			f.must(g.Wait())
		})
	}
	words := json.RawMessage("[" + strings.Repeat(`"thirteen-byte",`, 500_000) + `""]`) // 8 MB; a list needs more memory than one text
	together("setting", func(ctx context.Context, ns *tasks.Namespace) error {
		return ns.SetJSON(ctx, "words", words)
	})

	original := f.Namespace("original")
	f.must(original.Set(t.Context(), "text", randomText(20e6)))
	together("replacing", func(ctx context.Context, ns *tasks.Namespace) error {
		if err := original.Fork(ctx, ns.Name()); err != nil {
			return err
		}
		return ns.Set(ctx, "text", "short")
	})
}

// A small node refuses the values that it cannot hold or convert, and still replaces large
// variables.
func TestNodeRefusesWhatDoesNotFit(t *testing.T) {
	tier.Nightly(t)
	const refusal = "give the nodes more memory"
	f, ctx := startCappedFarm(t, 1, "GOMEMLIMIT=96MiB"), t.Context()
	ns := f.Namespace("values")
	type row struct{ A, B int }
	text := strings.Repeat("x", 60<<20)

	// The client converts these values, so they pass through the node in pieces.
	passed := f.Namespace("passed")
	f.must(passed.Set(ctx, "text", text))
	f.must(passed.Set(ctx, "rows", make([]row, 1e6)))

	// The leader converts a value that does not fit its variable.
	f.must(passed.Set(ctx, "number", 1))
	for name, err := range map[string]error{
		"long text":   passed.Set(ctx, "number", text),
		"JSON arrays": passed.SetJSON(ctx, "number", json.RawMessage("["+strings.Repeat("[1],", 4e6)+"[1]]")),
	} {
		if !errors.Is(err, tasks.ErrLimit) || !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: %v", name, err)
		}
	}

	f.must(ns.Set(ctx, "flags", make([]bool, 10<<20))) // its JSON is six times as large
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+f.nodes.HTTPAddrs()[0]+"/v1/namespaces/values/variables/flags", nil)
	f.must(err)
	r.Header.Set("Authorization", "Bearer "+f.nodes.Token())
	answer, err := http.DefaultClient.Do(r)
	f.must(err)
	body, err := io.ReadAll(answer.Body)
	f.must(errors.Join(err, answer.Body.Close()))
	if answer.StatusCode != http.StatusRequestEntityTooLarge || !strings.Contains(string(body), refusal) {
		t.Errorf("get over HTTP: %s %.200s", answer.Status, body)
	}

	flags := make([]bool, 10<<20)
	for _, want := range []uint64{1, 2} { // an equal value makes no version, but another last byte does
		f.must(ns.Set(ctx, "flags", flags))
		history, err := ns.History(ctx)
		f.must(err)
		if history[0].Number != want {
			t.Errorf("version %d, want %d", history[0].Number, want)
		}
		flags[len(flags)-1] = true
	}

	f.addLargeWorker()
	_, err = ns.Exec(ctx, "large := make([]byte, 60<<20)")
	f.must(err)
	f.must(ns.Fork(ctx, "copy"))
	f.must(ns.Set(ctx, "large", []byte{1}))
	f.must(f.Update(ctx, func(tx *tasks.Tx) error { return tx.Namespace("copy").Set("large", []byte{1}) }))
}

// The worker of a small node frees the variables of earlier cells, and leaves the tasks that do not
// fit to a larger worker.
func TestOwnWorkerRefusesWhatDoesNotFit(t *testing.T) {
	tier.Nightly(t)
	f, ctx := startCappedFarm(t, 1, "GOMEMLIMIT=64MiB"), t.Context()
	ns := f.Namespace("loading")
	for _, name := range []string{"a", "b", "c"} {
		const distinctChunks = "%s := make([]byte, 22<<20); for i := range 176 { %[1]s[i<<17] = byte(i) }"
		_, err := ns.Exec(ctx, fmt.Sprintf(distinctChunks, name))
		f.must(err)
	}
	const sum = "a[0] + b[0] + c[0]"
	var wg sync.WaitGroup
	for name, source := range map[string]string{
		"loading": sum,
		"change":  "x := make([]byte, 33<<20)",
		"result":  `import "strings"; strings.Repeat("x", 33<<20)`,
	} {
		wg.Go(func() {
			if _, err := f.Namespace(name).Exec(ctx, source); err == nil || !strings.Contains(err.Error(), "add a worker with more memory") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	wg.Wait()
	f.addLargeWorker()
	_, err := ns.Exec(ctx, sum)
	f.must(err)
}

// Cells whose variables do not fit into the worker together take turns, however long the others
// run.
func TestCellsWaitForMemory(t *testing.T) {
	tier.Nightly(t)
	const contexts = 4
	f := startCappedFarm(t, 1, "GOMEMLIMIT=112MiB", "FARM_NODE_SLOTS=4")
	g, ctx := errgroup.WithContext(t.Context())
	name := func(i int) string { return fmt.Sprint("c", i) }
	for i := range contexts {
		_, err := f.Namespace(name(i)).Exec(ctx, `import "time"; b := make([]byte, 30<<20); for i := range 240 { b[i<<17] = byte(i) }`)
		f.must(err)
	}
	for i := range contexts {
		g.Go(func() error {
			_, err := f.Namespace(name(i)).Exec(ctx, "time.Sleep(4 * time.Second); b[0]")
			return err
		})
	}
	f.must(g.Wait())
}

// fillShards creates namespaces with the variables A to L. Each has 10 MiB, and byte 1 is its
// position from 1 on.
func (f cappedFarm) fillShards(names []string) {
	first := f.Namespace(names[0])
	for i, name := range "ABCDEFGHIJKL" {
		const distinctChunks = "%c := make([]byte, 10<<20); for i := range 160 { %[1]c[i<<16], %[1]c[i<<16+1] = byte(i), %d }"
		_, err := first.Exec(f.Context(), fmt.Sprintf(distinctChunks, name, i+1))
		f.must(err)
	}
	for _, name := range names[1:] {
		f.must(first.Fork(f.Context(), name))
	}
}

// Tasks that need several large variables must not each load a part, and then wait for each other.
func TestPartlyLoadedTasksDoNotWaitForEachOther(t *testing.T) {
	tier.Nightly(t)
	f := startCappedFarm(t, 1, "GOMEMLIMIT=112MiB", "FARM_NODE_SLOTS=4")
	names := []string{"c0", "c1", "c2", "c3"}
	f.fillShards(names)
	program, err := f.Build(t.Context(), "./testdata/shard", tasks.BuildOptions{})
	f.must(err)
	const half = "A[1] + B[1] + C[1] + D[1] + E[1] + F[1]"
	for _, c := range []struct {
		name string
		task tasks.Task
		fits bool
	}{
		{name: "cells", task: tasks.Task{Source: half}, fits: true},
		{name: "methods", task: program.Method("Shard.Sum"), fits: true},
		{name: "too large", task: tasks.Task{Source: half + " + G[1] + H[1] + I[1] + J[1] + K[1] + L[1]"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			var ids []string
			for _, name := range names {
				c.task.Namespace = name
				submitted, err := f.Submit(ctx, c.task)
				if err != nil {
					t.Fatal(err)
				}
				ids = append(ids, submitted.ID)
			}
			for _, id := range ids {
				sum, err := tasks.Result[byte](ctx, f.Client, id)
				isRefused := err != nil && strings.Contains(err.Error(), "add a worker with more memory")
				if c.fits && sum != 21 {
					t.Errorf("the result is %d, %v; want 21", sum, err)
				}
				if !c.fits && !isRefused {
					t.Errorf("the result is %d, %v; want a refusal", sum, err)
				}
			}
		})
	}
}

// The sets behind a cell have limited memory, which they give back. They do not hold up other
// namespaces.
func TestWaitingSetsAreLimited(t *testing.T) {
	tier.Nightly(t)
	const fitting = 41 // documents in a sixteenth of the memory
	f, ctx := startCappedFarm(t, 1, "GOMEMLIMIT=64MiB"), t.Context()
	ns := f.Namespace("busy")
	f.must(ns.Set(ctx, "text", ""))
	for range 2 {
		cell, err := f.Submit(ctx, tasks.Task{Namespace: ns.Name(), Source: `import "time"; time.Sleep(time.Minute)`})
		f.must(err)
		ended := make(chan error, fitting+1)
		for text := range documents(0, fitting+1) {
			f.must(ns.SetJSONAsync(ctx, "text", text, func(err error) { ended <- err }))
		}
		if err := <-ended; !errors.Is(err, tasks.ErrNoRoom) {
			t.Fatalf("the set beyond the limit: %v", err)
		}
		f.must(f.Namespace("idle").Set(ctx, "text", document(0)))
		_, err = f.Cancel(ctx, cell.ID)
		f.must(err)
		for range fitting {
			f.must(<-ended)
		}
	}
}

// randomText returns a text that repeats no chunk.
func randomText(size int) string {
	b := make([]byte, size/2)
	_, _ = rand.Read(b) // it never fails
	return hex.EncodeToString(b)
}
