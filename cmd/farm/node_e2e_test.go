package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/base/failpoint"
	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
)

// runningNode is a "farm node" process.
type runningNode struct {
	*exec.Cmd
	ready chan string // receives the first line of its output, or "" if it ends without one
	errs  bytes.Buffer
}

func startNode(ctx context.Context, t *testing.T, crashPoint string, args ...string) *runningNode {
	t.Helper()
	return startNodeWith(ctx, t, failpoint.Variable+"="+crashPoint, args...)
}

// startNodeWith starts a node with one more environment variable. Without --secret, its farm is
// open.
func startNodeWith(ctx context.Context, t *testing.T, variable string, args ...string) *runningNode {
	t.Helper()
	n := &runningNode{Cmd: farmProcess(ctx, t.TempDir(), append([]string{"node"}, args...)...), ready: make(chan string, 1)}
	n.Env = append(n.Env, "FARM_NODE_OPEN=true", variable)
	n.Stderr = &n.errs
	out, err := n.StdoutPipe()
	if err == nil {
		err = n.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		line, _ := bufio.NewReader(out).ReadString('\n')
		n.ready <- line
	}()
	return n
}

// stop ends a node and waits for its end.
func (n *runningNode) stop() {
	_ = n.Process.Signal(syscall.SIGTERM)
	_ = n.Wait()
}

// The node that founds a farm of three is killed at several points. After its restart the
// farm must become ready.
func TestFounderRestart(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	for _, point := range []string{"log.before-write:1", "log.after-write:1", "vote.before-write:3", "state.before-commit:1"} {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
			defer cancel()
			ports, dir := portstest.Reserve(t, 6), t.TempDir()
			start := func(i int, crashPoint string) *runningNode {
				id := "n" + string(rune('1'+i))
				return startNode(ctx, t, crashPoint, "--id", id, "--data", filepath.Join(dir, id), "--listen", ports[i], "--raft", ports[3+i],
					"--join", strings.Join(ports[:3], ","), "--bootstrap-expect", "3", "--slots", "1")
			}
			founder := start(0, point)
			others := []*runningNode{start(1, ""), start(2, "")}
			defer others[0].stop()
			defer others[1].stop()
			<-founder.ready
			if err := founder.Wait(); !founder.ProcessState.Sys().(syscall.WaitStatus).Signaled() {
				t.Fatalf("the founder was not killed: %v\n%s", err, &founder.errs)
			}
			again := start(0, "")
			defer again.stop()
			for _, n := range append(others, again) {
				select {
				case line := <-n.ready:
					if !strings.HasPrefix(line, "ready ") {
						t.Errorf("a node ended: %s", &n.errs)
					}
				case <-ctx.Done():
					t.Fatal("a node is not ready after a minute")
				}
			}
		})
	}
}

// "farm node remove" removes a node that does not answer, and refuses one that answers.
func TestNodesOnARealFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	farm := startFarm(t, dir)
	run := func(args ...string) commandResult { t.Helper(); return runProcess(t, dir, "", args...) }
	n := farm.Nodes()
	ids := strings.Fields(run("node", "list", "-o", "{{.id}}").out)
	slices.Sort(ids)
	if !slices.Equal(ids, []string{n[0].ID, n[1].ID, n[2].ID}) {
		t.Errorf("node list: %q", ids)
	}
	if r := run("node", "remove", n[2].ID); r.code != exitRefused || !strings.Contains(r.err, "the node still answers") {
		t.Errorf("one that answers: %+v", r)
	}
	if r := run("node", "remove", "n9"); r.code != exitFailed || !strings.Contains(r.err, "there is no node n9") {
		t.Errorf("none: %+v", r)
	}
	if err := farm.Kill(2); err != nil {
		t.Fatal(err)
	}
	await(t, "it is missed", func() bool {
		return strings.Contains(run("node", "list", "-o", "{{.id}} {{.reachable}}").out, n[2].ID+" false")
	})
	run("node", "remove", n[2].ID).check(t, 0, "", fmt.Sprintf("farm: node %s is no longer a member\n", n[2].ID))
	if got := run("node", "list", "-o", "{{.id}}").out; strings.Contains(got, n[2].ID) || strings.Count(got, "\n") != 2 {
		t.Errorf("node list: %q", got)
	}
	run("exec", "a", "6*7").check(t, 0, "42\n", "")
}

// nodeWithLimit returns a "farm node" command with a limit that the shell sets.
func nodeWithLimit(ctx context.Context, dir, limit string) *exec.Cmd {
	cmd := farmProcess(ctx, dir)
	cmd.Path, cmd.Args = "/bin/sh", []string{"sh", "-c", limit + ` && exec "$0" node --open --data data --listen 127.0.0.1:0 --raft 127.0.0.1:0`, os.Args[0]}
	return cmd
}

func TestNodeNamesLimits(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	for limit, want := range map[string]string{
		"ulimit -n 200":     "open files (ulimit -n) is 200",
		"ulimit -f 100000":  "files in bytes (ulimit -f)",
		"ulimit -v 1700000": "address space in bytes (ulimit -v)",
		"ulimit -d 150000":  "data in bytes (ulimit -d)",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		// glibc reserves an arena of 64 MiB and a stack of 8 MiB for each thread, and Go starts more
		// threads on a busy machine. That can use up a limit before farm checks it.
		cmd := nodeWithLimit(ctx, t.TempDir(), "export MALLOC_ARENA_MAX=1; ulimit -s 1024; "+limit)
		var errs bytes.Buffer
		cmd.Stderr = &errs
		_ = cmd.Run()
		if code := cmd.ProcessState.ExitCode(); code != exitRefused || !strings.Contains(errs.String(), want) || strings.Count(errs.String(), "\n") != 1 {
			t.Errorf("%s: exit code %d, %s", limit, code, errs.String())
		}
	}
}

// A node must run with much less address space than it usually reserves.
func TestNodeWithLittleAddressSpace(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	cmd := nodeWithLimit(ctx, t.TempDir(), "ulimit -v 4000000")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var errs bytes.Buffer
	cmd.Stderr = &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line, _ := bufio.NewReader(out).ReadString('\n')
	if !strings.HasPrefix(line, "ready ") {
		t.Errorf("it says %q, %s", line, &errs)
	}
	_ = cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != exitInterrupted && err != nil {
		t.Error(err)
	}
}
