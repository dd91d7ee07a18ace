package remote

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/work/names"
	"farm/tasks"
	"farm/tasks/taskstest"
)

func TestHosts(t *testing.T) {
	valid := []string{"lab1", "me@gpu7", "me@corp.example@login", "10.0.0.7", "fd00::7", "ssh://me@lab1:2222"}
	if got, err := ParseHosts(slices.Concat(valid, valid)); err != nil || !slices.Equal(got, valid) {
		t.Errorf("%q, %v", got, err)
	}
	for _, name := range []string{"", "-v", "me@-v", "-l@lab", "ssh://-v", "a b", "a;b", "$(a)", "`a`", "a\n", "4/lab", ":", "me@", "a%h", strings.Repeat("a", maxHostBytes+1)} {
		if _, err := ParseHosts([]string{name}); err == nil {
			t.Errorf("%q is accepted", name)
		}
	}
	var many []string
	for i := range maxHosts + 1 {
		many = append(many, fmt.Sprint("lab", i))
	}
	if _, err := ParseHosts(many); err == nil {
		t.Error("there is no limit")
	}
}

func TestAcceptedHostsArePlainWords(t *testing.T) {
	pieces := strings.Split("a|a|a|b7|b7|_|-|.|@|@|:|+|ssh://|/| |'|$|;|%|*|\n|é", "|")
	for seed := range seeds.Range(2000, 20000) {
		random, name := rand.New(rand.NewPCG(seed, 0)), ""
		for range 1 + random.IntN(5) {
			name += pieces[random.IntN(len(pieces))]
		}
		if _, err := ParseHosts([]string{name}); err != nil {
			continue
		}
		if name[0] == '-' || strings.Contains(name, "@-") || strings.Contains(name, "/-") || strings.ContainsAny(name, " '$;%*\n") || !names.Name.Valid(workerName(name)) {
			t.Errorf("%q is accepted, as worker %s", name, workerName(name))
		}
	}
}

func TestInstallation(t *testing.T) {
	b, cache := &binary{name: "farm-1", size: 5}, t.TempDir()
	// login returns the greeting, and the files that the host has afterwards.
	login := func(input string) (g greeting, files []string, err error) {
		cmd := exec.Command("sh", "-c", b.command())
		cmd.Env, cmd.Stdin = append(os.Environ(), "XDG_CACHE_HOME="+cache+"/a b"), strings.NewReader(input)
		out, err := cmd.Output()
		g, _ = parseGreeting(string(out))
		files, _ = filepath.Glob(cache + "/a b/farm/bin/*")
		return g, files, errors.Join(err, b.check(g))
	}
	if g, files, err := login("install\n123"); g.hasBinary || len(files) > 0 || err == nil {
		t.Errorf("after a broken copy: %v, %q, %v", g, files, err)
	}
	g, files, err := login("install\n12345")
	if g.hasBinary || len(files) != 1 || err != nil {
		t.Fatalf("after a whole copy: %v, %q, %v", g, files, err)
	}
	g, _, err = login("install\nother")
	if text, _ := os.ReadFile(files[0]); !g.hasBinary || string(text) != "12345" || err != nil {
		t.Errorf("a second host has replaced the file: %v, %q, %v", g, text, err)
	}
	if err := os.Truncate(files[0], 2); err != nil {
		t.Fatal(err)
	}
	g, _, err = login("install\nagain")
	if text, _ := os.ReadFile(files[0]); g.hasBinary || string(text) != "again" || err != nil {
		t.Errorf("after damage: %v, %q, %v", g, text, err)
	}
	if inner := strings.TrimSuffix(strings.TrimPrefix(b.command(), "exec sh -c '"), "'"); strings.ContainsAny(inner, "'\\!\n") {
		t.Errorf("some shells would change %s", inner)
	}
}

func TestWorkerKeepsTheVariablesOfTheUser(t *testing.T) {
	const program = "#!/bin/sh\nenv\n"
	b := &binary{name: "farm-1", size: int64(len(program))}
	var exported []string
	for _, name := range regexp.MustCompile(`\b[a-z]+\b`).FindAllString(script, -1) {
		exported = append(exported, name+"=mine")
	}
	env := slices.Concat(os.Environ(), exported, []string{"XDG_CACHE_HOME=" + t.TempDir()})
	login := func(input string) []string {
		cmd := exec.Command("sh", "-c", b.command())
		cmd.Env, cmd.Stdin = env, strings.NewReader(input)
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Split(string(out), "\n")
	}
	login(stepInstall + "\n" + program)
	got := login(stepAttach + "\n")
	for _, v := range exported {
		if !slices.Contains(got, v) {
			t.Errorf("the worker lacks %s", v)
		}
	}
}

func TestNotices(t *testing.T) {
	for line, want := range map[string]Notice{
		`time=t level=ERROR msg="no room" worker=w disk="/a b" wait=1s`: {"lab", slog.LevelError, `no room: disk="/a b" wait=1s`},
		`time=t level=INFO msg="all is well"`:                           {"lab", slog.LevelInfo, "all is well"},
		"farm: no sandbox":                                              {"lab", slog.LevelWarn, "no sandbox"},
	} {
		if got := noticeOf("lab", line); got != want {
			t.Errorf("%s: %#v", line, got)
		}
	}
}

func TestOnlyNodesAreReached(t *testing.T) {
	var addrs []string
	for range 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		addrs = append(addrs, l.Addr().String())
	}
	n := &nodes{client: taskstest.New(t).Client(), members: []tasks.NodeStatus{{API: addrs[0]}}}
	conn, err := n.dial(t.Context(), addrs[0])
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	if _, err := n.dial(t.Context(), addrs[1]); err == nil || !strings.Contains(err.Error(), "is not the address of a node") {
		t.Errorf("another address: %v", err)
	}
}
