package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// singleNode starts an open farm with one node, and returns a user of it.
func singleNode(t *testing.T, args ...string) (u user, addr string, node *runningNode) {
	ports := portstest.Reserve(t, 2)
	u = newUser(t, "FARM_ADDR="+ports[0])
	node = startNode(t.Context(), t, "", append([]string{"--data", filepath.Join(u.dir, "data"), "--listen", ports[0], "--raft", ports[1], "--slots", "1"}, args...)...)
	awaitReady(t, node)
	return u, ports[0], node
}

func TestCommandsReplaceOnlyTheirOwnKindOfFile(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	u, _, _ := singleNode(t)
	u.want(0, "", "exec", "a", "n := 1")
	u.want(0, "", "secret", "create", "secret")
	u.want(0, "", "backup", "key", "identity")
	writers := map[string]func(file string) []string{
		"backup":  func(file string) []string { return []string{"backup", "./" + file} },
		"export":  func(file string) []string { return []string{"ns", "export", "a", file} },
		"results": func(file string) []string { return []string{"job", "results", "--out", file, "j"} },
	}
	if err := errors.Join(os.WriteFile(filepath.Join(u.dir, "f.go"), []byte("func F(n int) int { return n }"), 0o600),
		os.WriteFile(filepath.Join(u.dir, "in.jsonl"), []byte("1\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	u.want(0, "", "map", "--id", "j", "--call", "F", "--in", "in.jsonl", "f.go")
	for file, command := range writers {
		u.want(0, "", command(file)...)
		u.want(0, "", command(file)...)
	}
	for _, file := range []string{"secret", "identity", "f.go", "data/node.key", "data/node.json", "backup", "export", "results"} {
		before, _ := os.ReadFile(filepath.Join(u.dir, file))
		for own, command := range writers {
			if code := map[bool]int{true: exitUsage, false: exitRefused}[own == "results"]; own != file {
				u.want(code, "farm does not replace that", command(file)...)
			}
		}
		if !fileHas(filepath.Join(u.dir, file), before) {
			t.Errorf("%s has changed", file)
		}
	}
}

func TestRootKeepsTheOwnerOfAFolder(t *testing.T) {
	tier.Nightly(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	t.Parallel()
	const service = 65534
	u, addr, first := singleNode(t)
	ports, data, local := portstest.Reserve(t, 2), filepath.Join(u.dir, "data"), filepath.Join(u.dir, localDir)
	second := filepath.Join(u.dir, "second")
	for _, dir := range []string{second, local} {
		if err := errors.Join(os.Mkdir(dir, 0o700), os.Chown(dir, service, service)); err != nil {
			t.Fatal(err)
		}
	}
	owned := func(command, dir string) {
		t.Helper()
		err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil && info.Sys().(*syscall.Stat_t).Uid != service {
				t.Errorf("after %s, %s belongs to root", command, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	joined := startNode(t.Context(), t, "", "--id", "n2", "--data", second, "--listen", ports[0], "--raft", ports[1], "--join", addr)
	awaitReady(t, joined)
	u.want(0, "", "backup", "file")
	joined.stop()
	first.stop()
	owned("node", second)

	if err := os.Chown(data, service, service); err != nil {
		t.Fatal(err)
	}
	u.want(0, "sound", "verify", data)
	owned("verify", data)
	u.want(0, "only member", "node", "recover", "--data", data, "--lost", "n2")
	owned("node recover", data)

	u.env = append(u.env, "FARM_ADDR=")
	u.want(0, "", "restore", "file")
	owned("restore", local)
	u.want(0, "42", "exec", "a", "6 * 7")
	owned("exec", local)
}

func TestLocalFarmKeepsForeignFiles(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	u := newUser(t)
	for _, name := range []string{".gitignore", "cluster.json"} {
		if err := os.WriteFile(filepath.Join(u.dir, name), []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	u.want(exitFailed, "cluster.json that belongs to no farm", "dev", "--dir", ".")
	if err := os.Rename(filepath.Join(u.dir, "cluster.json"), filepath.Join(u.dir, "nodes.json")); err != nil {
		t.Fatal(err)
	}
	u.want(exitFailed, "nodes.json", "dev", "--dir", ".")
	if !fileHas(filepath.Join(u.dir, ".gitignore"), []byte("mine")) || !fileHas(filepath.Join(u.dir, "nodes.json"), []byte("mine")) {
		t.Error("a file has changed")
	}
}

func TestTypedCells(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	u, addr, _ := singleNode(t)
	u.want(0, "", "exec", "a", `import "gonum.org/v1/gonum/mat"; type point struct{ x, y int }; p := point{1, 2}; m := mat.NewDense(1, 2, []float64{3, 4})`)

	t.Run("terminals and pipes get unexported fields and matrices", func(t *testing.T) {
		for line, want := range map[string]string{"get a p": `{"x":1,"y":2}`, "get a m": "[[3,4]]", "exec a m.T()": "[[3],[4]]", "task list": "[[3],[4]]"} {
			u.want(0, "", "exec", "a", "m.T()")
			x := startTerminal(t, u.dir, u.env, strings.Fields(line)...)
			x.expect(want)
			x.exit(0)
		}
		x := startTerminal(t, u.dir, u.env, "repl", "a")
		x.expect("a")
		x.keys("p\r")
		x.expect(`{"x":1,"y":2}`)
		for line, want := range map[string]string{"get a p": `{"x":1,"y":2}`, "exec a m": "[[3,4]]"} {
			if got := u.want(0, "", strings.Fields(line)...); got != want {
				t.Errorf("%s writes %s into a pipe, want %s", line, got, want)
			}
		}
	})

	t.Run("typos leave nothing to retry", func(t *testing.T) {
		c, err := tasks.Options{NoToken: true}.Dial(t.Context(), addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		// With an unfinished task in the namespace, only the farm can check a cell.
		if _, err := c.Submit(t.Context(), tasks.Task{Namespace: "a", Source: `import "farm"; farm.Wait(false)`}); err != nil {
			t.Fatal(err)
		}
		u.want(exitFailed, "undefined: fee", "exec", "a", "p.x -= fee")
		u.want(exitFailed, "undefined: fee", "exec", "a*", "p.x -= fee")
		if r := runProcess(t, u.dir, "p.x -= fee\n", "repl", "--addr", addr, "a"); !strings.Contains(r.err, "undefined: fee") {
			t.Errorf("repl: %+v", r)
		}
		if failed := u.want(0, "", "task", "list", "--state", "failed", "--json"); failed != "" {
			t.Errorf("failed tasks: %s", failed)
		}
	})
}
