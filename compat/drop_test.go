package compat

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"farm/api"
	"farm/internal/dev/released"
	"farm/tasks"
)

// Transactions can remove namespaces when all nodes know them. Until then, each leader refuses.
func TestDropWaitsForTheUpgrade(t *testing.T) {
	m := startMixed(t, released.Level6)
	names := []string{"by-client", "by-handler"}
	for _, name := range names {
		m.expect(name, "n := 1; n", "1")
	}
	stop := m.serveDrop(m.Client)
	for _, leader := range []int{oldNode, newNode} {
		m.lead(leader)
		for _, err := range []error{m.dropAsClient(names[0]), m.dropAsHandler(m.Client, names[1])} {
			if err == nil || !strings.Contains(err.Error(), "feature level 7") {
				t.Errorf("with leader %d, a removal ends with %v", leader, err)
			}
		}
		if e := m.dropUnchecked(names[0]); e.GetCode() != api.Code_INVALID {
			t.Errorf("leader %d answers a client that has not checked the level with %v", leader, e)
		}
	}
	for _, name := range names {
		m.expect(name, "n", "1")
	}

	m.upgradeAll()
	m.must(m.dropAsClient(names[0]))
	m.must(m.dropAsHandler(m.Client, names[1]))
	for _, name := range names {
		m.wantNamespace(name, false)
		m.expect(name, `n := "new"; n`, `"new"`)
	}
	stop()

	m.secure()
	m.checkDropTokens()
	m.compare()
	m.replay()
}

// Nodes of both versions agree on the namespaces of a lost worker, and no namespace shows such a worker as its holder.
func TestLostHoldersAcrossTheUpgrade(t *testing.T) {
	m := startMixed(t, released.Level6)
	loseHolder := func(name string) {
		m.on(newNode, func() { m.expect(name, "n := 1; n", "1") })
		holder := func() string {
			i, err := m.Namespace(name).Show(m.ctx)
			m.must(err)
			return i.Worker
		}
		if holder() == "" {
			t.Errorf("namespace %s has no holder after a cell", name)
		}
		m.upgrade(newNode) // restarts it
		m.until("the namespace shows a lost holder", func() bool { return holder() == "" })
		m.compare()
		m.expect(name, "n + 1", "2")
	}
	loseHolder("before")
	m.upgradeAll()
	loseHolder("after")
	m.replay()
}

// checkDropTokens checks that a handler removes only the namespaces of both its task's and its worker's token.
func (m *mixed) checkDropTokens() {
	dial := func(role tasks.Role, namespaces ...string) *tasks.Client {
		token, _, err := m.CreateToken(m.ctx, tasks.TokenOptions{Role: role, Handlers: []string{"drop"}, Namespaces: namespaces})
		m.must(err)
		c, err := tasks.Options{Token: token}.Dial(m.ctx, m.nodes.Addrs()...)
		m.must(err)
		m.t.Cleanup(func() { _ = c.Close() })
		return c
	}
	worker, user := dial(tasks.RoleWork, "both", "worker"), dial(tasks.RoleRun, "both", "user")
	defer m.serveDrop(worker)()
	for name, want := range map[string]error{"both": nil, "worker": tasks.ErrDenied, "user": tasks.ErrDenied} {
		m.must(m.Namespace(name).Set(m.ctx, "n", 1))
		if err := m.dropAsHandler(user, name); !errors.Is(err, want) {
			m.t.Errorf("the removal of namespace %s ends with %v, want %v", name, err, want)
		}
		m.wantNamespace(name, want != nil)
	}
	if err := worker.Update(m.ctx, func(tx *tasks.Tx) error { return tx.Namespace("worker").Drop() }); !errors.Is(err, tasks.ErrDenied) {
		m.t.Errorf("a worker's removal outside a handler ends with %v", err)
	}
}

func (m *mixed) wantNamespace(name string, exists bool) {
	m.t.Helper()
	if _, err := m.Namespace(name).Show(m.ctx); exists == errors.Is(err, tasks.ErrNotFound) {
		m.t.Errorf("namespace %s should exist: %t; Show returns %v", name, exists, err)
	}
}

// serveDrop serves a handler that removes the namespace in its input.
func (m *mixed) serveDrop(c *tasks.Client) (stop func()) {
	mux := tasks.NewMux()
	tasks.HandleFunc(mux, "drop", func(ctx context.Context, name string) error {
		return tasks.DoNotRetry(tasks.FromContext(ctx).Tx(ctx).Namespace(name).Drop())
	})
	ctx, cancel := context.WithCancel(m.ctx)
	ended := make(chan error, 1)
	go func() { ended <- c.Serve(ctx, mux, tasks.WorkerOptions{}) }()
	return func() {
		cancel()
		m.must(<-ended)
	}
}

func (m *mixed) dropAsClient(name string) error {
	return m.Update(m.ctx, func(tx *tasks.Tx) error { return tx.Namespace(name).Drop() })
}

func (m *mixed) dropAsHandler(c *tasks.Client, name string) error {
	_, err := c.Run(m.ctx, tasks.Task{Handler: "drop", Input: fmt.Appendf(nil, "%q", name)})
	return err
}

// dropUnchecked sends the request of a removal to an open farm, without asking for its level.
func (m *mixed) dropUnchecked(name string) *api.Error {
	conn, err := grpc.NewClient(m.nodes.Addrs()[oldNode], grpc.WithTransportCredentials(insecure.NewCredentials()))
	m.must(err)
	defer func() { _ = conn.Close() }()
	commit := &api.Commit{Id: tasks.NewID(), Access: &api.Access{Sets: []*api.SetKey{{Namespace: name, Drop: true}}}}
	var r *api.Reply
	m.until("the leader does not answer", func() bool {
		r, err = api.NewFarmClient(conn).One(m.ctx, &api.Call{Op: &api.Call_Commit{Commit: commit}})
		return err == nil && r.GetError().GetCode() != api.Code_UNAVAILABLE
	})
	return r.GetError()
}
