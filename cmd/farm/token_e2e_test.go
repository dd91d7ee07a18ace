package main

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestRevokingNamesStoppedWork(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ctx, ports, secret := t.Context(), portstest.Reserve(t, 2), filepath.Join(t.TempDir(), "secret")
	newUser(t).want(0, "", "secret", "create", secret)
	awaitReady(t, startNode(ctx, t, "", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1], "--secret", secret))
	admin := newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN_FILE="+secret)
	login := func(name string) user {
		return newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN="+admin.want(0, "", "token", "create", "--role", "run", name))
	}

	login("first").want(0, "schedule nightly stops at 2", "cron", "add", "-c", "6*7", "nightly", "@yearly")
	admin.want(0, "farm cron hand-over --to TOKEN nightly", "token", "remove", "first")
	admin.want(4, "was revoked", "cron", "run-now", "nightly")
	second := login("second")
	admin.want(0, "has the rights of token second.", "cron", "hand-over", "--to", "second", "nightly")
	second.want(0, "42", "task", "wait", second.want(0, "", "cron", "run-now", "nightly"))
	second.want(0, "", "submit", "--detach", "--delay", "1h", "-c", "1")
	id := second.want(0, "", "cron", "show", "-o", "{{.by}}", "nightly")
	admin.want(0, "unfinished tasks (1)", "token", "remove", "second")
	third := login("third")
	admin.want(1, "give the ID", "token", "hand-over", "--to", "third", "second")
	admin.want(0, "its work belongs to token third.", "token", "hand-over", "--to", "third", id)
	third.want(0, "42", "task", "wait", third.want(0, "", "cron", "run-now", "nightly"))

	c, err := tasks.Options{Token: admin.want(0, "", "token", "create", "--role", "work")}.Dial(ctx, ports[0])
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	mux, served := tasks.NewMux(), make(chan error, 1)
	tasks.Declare[int, int]("double", tasks.Task{}).Handle(mux, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	go func() { served <- c.Serve(ctx, mux, tasks.WorkerOptions{Name: "w1"}) }()
	admin.want(0, "42", "submit", "--handler", "double", "--json-input", "21")
	admin.want(0, "worker w1 stops serving double", "token", "remove", "work")
	if err := <-served; !errors.Is(err, tasks.ErrDenied) {
		t.Error(err)
	}
}
