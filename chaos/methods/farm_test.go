package methods

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/localfarm"
	"farm/tasks"
)

// shared is the farm of all tests, with both versions of package model.
var shared struct {
	dir, binary   string
	nodes         *localfarm.Cluster
	client        *tasks.Client
	first, second *tasks.Program
}

func TestMain(m *testing.M) {
	code := m.Run()
	if shared.nodes != nil {
		_ = shared.nodes.Stop()
	}
	_ = os.RemoveAll(shared.dir)
	os.Exit(code)
}

var start = sync.OnceValue(func() (err error) {
	ctx, s := context.Background(), &shared
	if s.dir, err = os.MkdirTemp("", "farm-methods-"); err != nil {
		return err
	}
	if s.binary, err = localfarm.Build(s.dir); err != nil {
		return err
	}
	granted, err := filepath.Abs("model")
	if err != nil {
		return err
	}
	options := localfarm.ClusterOptions{Dir: filepath.Join(s.dir, "nodes"), Binary: s.binary, Grants: []string{"read:source=" + granted}}
	options.NodeArgs = func(i int) []string { return []string{"--label", "node=" + string(rune('a'+i))} }
	if s.nodes, err = localfarm.Start(ctx, options); err != nil {
		return err
	}
	if s.client, err = (tasks.Options{Token: s.nodes.Token(), Timeout: 2 * time.Minute}).Dial(ctx, s.nodes.Addrs()...); err != nil {
		return err
	}
	if s.first, err = s.client.Build(ctx, "model", tasks.BuildOptions{Tags: []string{"first"}}); err != nil {
		return err
	}
	s.second, err = s.client.Build(ctx, "model", tasks.BuildOptions{})
	return err
})

// user works in one namespace.
type user struct {
	*testing.T
	ns      *tasks.Namespace
	program *tasks.Program
}

// newUser returns the user of a new namespace, with the first version of the program.
func newUser(t *testing.T) *user {
	t.Helper()
	u := &user{T: t}
	u.must(start())
	u.ns, u.program = shared.client.Namespace("n"+tasks.NewID()), shared.first
	return u
}

func (u *user) must(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u *user) task(method string, args ...any) tasks.Task {
	t := u.program.Method(method, args...)
	t.Namespace = u.ns.Name()
	return t
}

func (u *user) run(t tasks.Task) *tasks.Info {
	u.Helper()
	info, err := shared.client.Run(u.Context(), t)
	u.must(err)
	return info
}

// call calls a method, and compares the JSON of its result.
func (u *user) call(want, method string, args ...any) *tasks.Info {
	u.Helper()
	info := u.run(u.task(method, args...))
	if string(info.Value) != want {
		u.Fatalf("%s returns %s, want %s", method, info.Value, want)
	}
	return info
}

// cell is like call for a cell.
func (u *user) cell(want, source string) {
	u.Helper()
	if info := u.run(tasks.Task{Namespace: u.ns.Name(), Source: source}); string(info.Value) != want {
		u.Fatalf("%s gives %s, want %s", source, info.Value, want)
	}
}

// version returns 0 if the namespace does not exist.
func (u *user) version() uint64 {
	info, err := u.ns.Show(u.Context())
	if err != nil {
		return 0
	}
	return info.Version
}

// fails checks that a task fails with a text in its error, and changes nothing.
func (u *user) fails(want string, t tasks.Task) {
	u.Helper()
	before := u.version()
	if _, err := shared.client.Run(u.Context(), t); err == nil || !strings.Contains(err.Error(), want) {
		u.Fatalf("%s has the error %v, want %q", t.Call, err, want)
	}
	if after := u.version(); after != before {
		u.Fatalf("the failure of %s has changed the version from %d to %d", t.Call, before, after)
	}
}
