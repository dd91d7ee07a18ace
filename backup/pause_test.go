package backup

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/credential"
	"farm/internal/testutil/tier"
	"farm/internal/work/warning"
	"farm/replica"
	"farm/tasks"
)

func TestPausedRestore(t *testing.T) {
	tier.Gate(t)
	ctx := t.Context()
	old := connect(t, "", startNode(t, replica.Config{Data: t.TempDir()}).API())
	must(t, old.Namespace("kept").Set(ctx, "x", 42))
	must(t, old.Namespace("bad").Set(ctx, "x", 1))
	wanted, err := answerHandler.Submit(ctx, old, 0)
	must(t, err)
	unwanted, err := answerHandler.Submit(ctx, old, 0)
	must(t, err)
	_, err = old.Schedule(ctx, tasks.Schedule{Name: "often", Spec: "@every 1s", Task: tasks.Task{Handler: "answer"}})
	must(t, err)

	dir, secret := t.TempDir(), credential.NewFounder()
	_, err = Restore(ctx, bytes.NewReader(save(t, old)), dir, RestoreOptions{Secret: secret.Text()})
	must(t, err)
	config := replica.Config{Data: dir, Listen: portstest.Reserve(t, 1)[0], Heartbeat: 20 * time.Millisecond}
	first, err := replica.Start(ctx, config)
	must(t, err)
	must(t, first.Stop(ctx)) // the pause must survive a restart
	addr := startNode(t, config).API()
	admin := connect(t, secret.Text(), addr)
	serve(t, admin, func() string { return "new" })

	wantPause(ctx, t, admin, wanted.ID)
	var x int
	if err := admin.Namespace("kept").Get(ctx, "x", &x); err != nil || x != 42 {
		t.Errorf("the variable is %d: %v", x, err)
	}
	wantError(t, "a change of a variable", admin.Namespace("kept").Set(ctx, "x", 0), tasks.ErrNoRoom)
	_, err = answerHandler.Submit(ctx, admin, 0)
	wantError(t, "a submission", err, tasks.ErrNoRoom)
	must(t, admin.Namespace("bad").Drop(ctx))
	_, err = admin.Cancel(ctx, unwanted.ID)
	must(t, err)
	if v, err := Verify(ctx, bytes.NewReader(save(t, admin))); err != nil || !v.Paused || v.Namespaces != 1 {
		t.Errorf("the backup of the paused farm has %+v: %v", v, err)
	}

	token, _, err := admin.CreateToken(ctx, tasks.TokenOptions{Name: "alice", Role: tasks.RoleRun})
	must(t, err)
	wantError(t, "a user ends the pause", connect(t, token, addr).Unpause(ctx), tasks.ErrDenied)
	must(t, admin.Unpause(ctx))
	must(t, admin.Unpause(ctx))
	if i, err := admin.Wait(ctx, wanted.ID); err != nil || string(i.Value) != `"new"` {
		t.Errorf("the task after the pause: %+v, %v", i, err)
	}
	if n := countEvents(ctx, t, admin, "farm.unpause"); n != 1 {
		t.Errorf("the audit log has the end of the pause %d times", n)
	}
}

// wantPause checks that the pause is the only problem of work, and the reason why a task waits.
func wantPause(ctx context.Context, t *testing.T, c *tasks.Client, task string) {
	t.Helper()
	const command = "farm restore --unpause"
	status, err := c.Status(ctx)
	must(t, err)
	var stuck []tasks.Problem
	for _, p := range status.Problems {
		if p.Kind != "disk" && p.Kind != "node" { // these depend on the machine and its load
			stuck = append(stuck, p)
		}
	}
	if len(stuck) != 1 || stuck[0].Kind != "stuck" || !strings.Contains(stuck[0].Remedy, command) {
		t.Errorf("the problems are %+v", stuck)
	}
	if i, err := c.Get(ctx, task); err != nil || !strings.Contains(i.Waiting, command) {
		t.Errorf("the task is %+v: %v", i, err)
	}
}

func countEvents(ctx context.Context, t *testing.T, c *tasks.Client, action string) (n int) {
	t.Helper()
	for e, err := range c.Audit(ctx, 0) {
		must(t, err)
		if e.Action == action {
			n++
		}
	}
	return n
}

func TestRestoreNamesSkippedRuns(t *testing.T) {
	tier.Gate(t)
	old := connect(t, "", startNode(t, replica.Config{Data: t.TempDir()}).API())
	for name, spec := range map[string]string{"often": "@every 1s", "never": "@every 8760h"} {
		_, err := old.Schedule(t.Context(), tasks.Schedule{Name: name, Spec: spec, Task: tasks.Task{Handler: "answer"}})
		must(t, err)
	}
	file := save(t, old)
	var said []string
	ctx := warning.To(t.Context(), func(text string) {
		if !strings.Contains(text, "farm restore --unpause") {
			said = append(said, text)
		}
	})
	for deadline := time.Now().Add(time.Minute); len(said) == 0 && time.Now().Before(deadline); { // until a run is due
		_, err := Restore(ctx, bytes.NewReader(file), t.TempDir(), RestoreOptions{})
		must(t, err)
	}
	_, err := Verify(ctx, bytes.NewReader(file))
	must(t, err)
	if len(said) != 1 || !strings.Contains(said[0], `"farm cron run-now often"`) {
		t.Errorf("the restore and the check say %q", said)
	}
}

func TestOnlyUnfinishedWorkPausesARestoredFarm(t *testing.T) {
	tier.Gate(t)
	ctx := t.Context()
	c := connect(t, "", startNode(t, replica.Config{Data: t.TempDir()}).API())
	wantPaused := func(what string, want bool) {
		t.Helper()
		var said string
		v, err := Restore(warning.To(ctx, func(text string) { said += text }), bytes.NewReader(save(t, c)), t.TempDir(), RestoreOptions{})
		if err != nil || v.Paused != want || strings.Contains(said, "farm restore --unpause") != want {
			t.Errorf("with %s, the restore gives %+v, and says %q: %v", what, v, said, err)
		}
	}
	waiting, err := answerHandler.Submit(ctx, c, 0)
	must(t, err)
	wantPaused("a task", true)
	_, err = c.Cancel(ctx, waiting.ID)
	must(t, err)
	must(t, c.Namespace("kept").Set(ctx, "x", 42))
	wantPaused("only data", false)
	_, err = c.Schedule(ctx, tasks.Schedule{Name: "rent", Spec: "@every 87600h", Task: tasks.Task{Handler: "answer"}})
	must(t, err)
	wantPaused("a schedule", true)
}
