package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/internal/base/net/ports/portstest"
	"farm/internal/credential"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// user runs commands in a folder, with a configuration of its own.
type user struct {
	t   *testing.T
	dir string
	env []string
}

func newUser(t *testing.T, env ...string) user {
	return user{t, t.TempDir(), append(env, credential.ConfigVariable+"="+t.TempDir())}
}

// want runs a command, checks its exit code and a part of its text, and returns its standard
// output.
func (u user) want(code int, text string, args ...string) string {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.t.Context(), time.Minute)
	defer cancel()
	cmd := farmProcess(ctx, u.dir, args...)
	var errs strings.Builder
	cmd.Env, cmd.Stderr = append(cmd.Env, u.env...), &errs
	out, _ := cmd.Output()
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out)+errs.String(), text) {
		u.t.Fatalf("farm %q: exit code %d, want %d with %q:\n%s%s", args, got, code, text, out, &errs)
	}
	return strings.TrimSpace(string(out))
}

func awaitReady(t *testing.T, nodes ...*runningNode) {
	t.Helper()
	for _, n := range nodes {
		t.Cleanup(n.stop)
		if line := <-n.ready; !strings.HasPrefix(line, "ready ") {
			n.Wait()
			t.Fatalf("a node has ended: %s", &n.errs)
		}
	}
}

// The test follows the life of a secured farm of three nodes, as docs/nodes.md starts it.
func TestSecuredFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	admin, ports := newUser(t), portstest.Reserve(t, 10)
	secret, clockFile, addrs := filepath.Join(admin.dir, "secret"), filepath.Join(admin.dir, "clock"), strings.Join(ports[:3], ",")
	nodeArgs := func(i int, more ...string) []string {
		id := fmt.Sprint("n", i+1)
		return append([]string{"node", "--id", id, "--data", filepath.Join(admin.dir, id), "--listen", ports[i], "--raft", ports[5+i], "--slots", "1", "--join", addrs}, more...)
	}
	start := func(i int, more ...string) *runningNode { return startNode(ctx, t, "", nodeArgs(i, more...)[1:]...) }
	bearer := func(token string) user { return newUser(t, "FARM_TOKEN="+token, "FARM_ADDR="+addrs) }
	dial := func(token string) *tasks.Client {
		c, err := tasks.Options{Token: token}.Dial(ctx, ports[:3]...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}

	admin.want(0, "", "secret", "create", secret)
	admin.want(exitRefused, "exists", "secret", "create", secret)
	founder := []string{"--bootstrap-expect", "3", "--secret", secret}
	nodes := []*runningNode{start(0, founder...), start(1, founder...), start(2, founder...)}
	awaitReady(t, nodes...)
	admin.want(exitRefused, "farm login", "status", "--addr", addrs)
	admin.want(0, "logged in", "login", ports[0], "--token-file", secret)
	admin.want(0, "secured", "status")

	t.Log("wrong and expired tokens")
	foreign := admin.want(0, "", "secret", "create", "-")
	guessed, _ := credential.ReadFile(secret)
	guessed.Secret = credential.NewSecret()
	bearer(foreign).want(exitRefused, "certificate of another farm", "ns", "list")
	bearer(guessed.Text()).want(exitRefused, "does not know this token", "ns", "list")
	bearer(foreign[:90]).want(exitUsage, "typo", "ns", "list")
	bearer(admin.want(0, "", "token", "create")).want(exitRefused, "has the role read", "submit", "-c", "1")
	admin.want(0, "", "submit", "--detach", "--id", "late", "--delay", "1h", "-c", "1")
	bearer(admin.want(0, "", "token", "create", "--expires", "2s")).want(exitRefused, "has expired", "task", "wait", "late")

	t.Log("rotation under load, and a revocation while a stream is open")
	alice := dial(admin.want(0, "", "token", "create", "--role", "run", "alice"))
	admin.want(0, "", "set", "count", "n", "0")
	load, stopLoad := context.WithCancel(ctx)
	defer stopLoad()
	count, loadErr := 0, make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && (load.Err() == nil || count == 0); count++ {
			_, err = alice.Run(ctx, tasks.Task{Namespace: "count", Source: "n++"})
		}
		loadErr <- err
	}()
	admin.want(0, "generation 2", "rotate")
	admin.want(0, "generation 3", "rotate")
	stopLoad()
	if err, got := <-loadErr, admin.want(0, "", "get", "count", "n"); err != nil || got != fmt.Sprint(count) {
		t.Errorf("%d increments give %s: %v", count, got, err)
	}
	var watchErr error
	for _, watchErr = range alice.Watch(ctx, "late") {
		if watchErr == nil {
			admin.want(0, "is revoked", "token", "rm", "alice")
		}
	}
	if !errors.Is(watchErr, tasks.ErrDenied) {
		t.Errorf("the watch has ended with %v", watchErr)
	}

	t.Log("nodes join and leave")
	join := admin.want(0, "", "token", "create", "--node", "--once")
	fourth := start(3, "--token", join)
	awaitReady(t, fourth)
	admin.want(exitUnreachable, "another node has used it", nodeArgs(4, "--token", join)...)
	admin.want(exitUnreachable, "certificate of another farm", nodeArgs(4, "--token", foreign)...)
	admin.want(exitUnreachable, "is secured", nodeArgs(4)...)
	admin.want(exitUsage, "not a token", nodeArgs(4, "--token", "")...)
	fourth.stop()
	admin.want(0, "", "node", "remove", "n4")
	admin.want(exitRefused, "was removed", nodeArgs(3, "--secret", secret)...)

	t.Log("a node with an expired certificate takes part, and renews it")
	os.WriteFile(clockFile, []byte("-2400h"), 0o600)
	nodes[2].stop()
	awaitReady(t, startNodeWith(ctx, t, clock.Variable+"="+clockFile, nodeArgs(2)[1:]...))
	admin.want(exitRefused, "certificate has expired", "ns", "list", "--addr", ports[2])
	nodes[1].stop()
	admin.want(0, "", "set", "count", "n", "0")
	os.WriteFile(clockFile, []byte("5h"), 0o600)
	for ctx.Err() == nil {
		if c, err := (tasks.Options{TokenFile: secret}).Dial(ctx, ports[2]); err == nil {
			c.Close()
			break
		}
	}
	admin.want(0, "count", "ns", "list", "--addr", ports[2])

	t.Log("the key of a node replaces a lost token")
	admin.want(0, "", "logout")
	admin.want(exitRefused, "needs a token", "audit", "--addr", addrs)
	rescuer := bearer(admin.want(0, "", "secret", "recover", "--data", "n1", "-"))
	log := bearer(rescuer.want(0, "", "token", "create", "--role", "admin")).want(0, "", "audit", "-o", "{{.action}} by {{.by}}")
	for _, want := range []string{"authority.rotate by admin.", "token.remove by admin.", "node.enroll by node.", "node.remove by admin.", "token.create by node:n1"} {
		if !strings.Contains(log, want) {
			t.Errorf("the audit log lacks %q:\n%s", want, log)
		}
	}
}

func TestOpenFarmAdmitsThatItIsOpen(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ports := portstest.Reserve(t, 3)
	awaitReady(t, startNode(t.Context(), t, "", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1]))
	u := newUser(t, "FARM_ADDR="+ports[0])
	u.want(0, "open: everybody", "status")
	u.want(exitRefused, "farm secure", "token", "create")
	u.want(exitRefused, "open farm", "login", ports[0], "--token", credential.NewFounder().Text())

	// 0.0.0.0 reaches this machine, but gRPC would use the proxy for it. Nothing listens at the
	// proxy.
	_, port, _ := net.SplitHostPort(ports[0])
	newUser(t, "HTTPS_PROXY=http://"+ports[2], "NO_PROXY=", "no_proxy=").want(0, "", "ns", "list", "--addr", "0.0.0.0:"+port)
}

func TestLocalFarmIsOnlyForItsUser(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	owner := newUser(t)
	addr := startFarm(t, owner.dir).Addrs()[0]
	owner.want(0, "42", "submit", "-c", "6*7")                                        // finds the token in the folder
	user{t: t, dir: t.TempDir()}.want(0, "42", "submit", "--addr", addr, "-c", "6*7") // finds it in the configuration
	newUser(t).want(exitRefused, "needs a token", "submit", "--addr", addr, "-c", "6*7")
}
