package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
)

// family returns a process and its descendants, parents first.
func family(pid int) []int {
	all := []int{pid}
	lists, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/children")
	for _, list := range lists {
		children, _ := os.ReadFile(list) // the thread may have ended
		for word := range strings.FieldsSeq(string(children)) {
			child, _ := strconv.Atoi(word)
			all = append(all, family(child)...)
		}
	}
	return all
}

// solver stops early on the first two attempts, when it has been signalled and its named pipe has a
// line. It fails on the third attempt, and succeeds on the fourth.
const solver = `exec 3<>"$0/gate"; echo >>"$0/attempts"
case $(wc -l <"$0/attempts") in
1 | 2) trap 'read line <&3; echo partial; exit 0' TERM; : >"$0/$FARM_WORKER"; read line <&3 ;;
3) kill -KILL $$ ;;
*) echo whole ;;
esac`

// A task with one retry meets a node and a worker whose machines signal all processes, and then
// needs its retry.
func TestSignalledMachinesUseNoRetry(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	dir, secret := t.TempDir(), filepath.Join(t.TempDir(), "secret")
	newUser(t).want(0, "", "secret", "create", secret)
	ports, data, work := portstest.Reserve(t, 2), t.TempDir(), t.TempDir()
	startOne := func(args ...string) *runningNode {
		n := startNode(t.Context(), t, "", append(args, "--id", "n1", "--data", data, "--listen", ports[0], "--raft", ports[1], "--secret", secret)...)
		awaitReady(t, n)
		return n
	}
	node := startOne("--allow", "commands", "--work-dir", work)
	admin := newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN_FILE="+secret)
	token := admin.want(0, "", "token", "create", "--worker")
	if err := syscall.Mkfifo(dir+"/gate", 0o600); err != nil {
		t.Fatal(err)
	}
	admin.want(0, "", "run", "--detach", "--id", "job", "--retries", "1", "--", "sh", "-c", solver, dir)
	signalAll := func(name string, n *runningNode, childrenFirst bool) {
		await(t, "the command runs on "+name, func() bool { _, err := os.Stat(dir + "/" + name); return err == nil })
		pids := family(n.Process.Pid)
		if childrenFirst {
			slices.Reverse(pids)
		}
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGTERM) // it may have ended
		}
		gate, err := os.OpenFile(dir+"/gate", os.O_RDWR, 0)
		if err == nil {
			_, err = gate.WriteString("\n\n") // the interrupted read can take a line too
		}
		if err := errors.Join(err, n.Wait(), gate.Close()); err != nil {
			t.Fatalf("%v: %s", err, &n.errs)
		}
	}
	signalAll("n1", node, false)
	startOne("--no-work")
	join := []string{"--join", ports[0], "--allow", "commands", "--work-dir", work, "--name"}
	signalAll("w1", startWorker(t, "FARM_WORKER_TOKEN="+token, append(join, "w1")...).runningNode, true)
	startWorker(t, "FARM_WORKER_TOKEN="+token, append(join, "w2")...)
	admin.want(0, "whole", "job", "results", "job")
}
