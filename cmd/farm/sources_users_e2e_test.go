package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"farm/tasks"
)

// sourceUser does the steps of a sourceWalk through one interface of farm. All its work fails.
type sourceUser interface {
	submit(t tasks.Task, waits bool)
	runMap(id string, panics, waits bool)
	runSchedule(name string) (id string)
	wait(id string)
	list(f tasks.Filter) (ids []string)
	cancel(id string)
	retry(id string) (accepted bool)
	retryUnheard(since time.Time) (ids []string)
}

type commandUser struct{ shop tillShop }

// words returns the output of a command that must succeed.
func (u commandUser) words(args ...string) []string {
	r := u.shop.farm(args...)
	r.has(u.shop.T, 0)
	return strings.Fields(r.out)
}

func (u commandUser) start(waits bool, input, command string, args ...string) {
	line, code := []string{command, "--detach"}, 0
	if waits {
		line, code = []string{command}, 1
	}
	runProcess(u.shop.T, u.shop.dir, input, append(line, args...)...).has(u.shop.T, code)
}

func (u commandUser) submit(t tasks.Task, waits bool) {
	args := []string{"--id", t.ID, "--delay", t.Delay.String()}
	if t.Handler != "" {
		args = append(args, "--handler", t.Handler, "--json-input", string(t.Input))
	} else {
		args = append(args, "--ns", t.Namespace, "--call", t.Call, "--json-input", string(t.Inputs[0]))
	}
	u.start(waits, "", "submit", args...)
}

func (u commandUser) runMap(id string, panics, waits bool) {
	u.shop.must(os.WriteFile(filepath.Join(u.shop.dir, "failing.go"), []byte(failingCode), 0o600))
	u.start(waits, fmt.Sprintln(panics), "map", "--id", id, "--call", "f", "failing.go")
}

func (u commandUser) runSchedule(name string) string { return u.words("cron", "run-now", name)[0] }

func (u commandUser) wait(id string) { u.shop.farm("task", "wait", id).has(u.shop.T, 1) }

func (u commandUser) list(f tasks.Filter) []string {
	args := []string{"task", "list", "-o", "{{.id}}", "--since", f.Since.Format(time.RFC3339Nano), "--state", string(f.State)}
	if f.Source != "" {
		args = append(args, "--source", f.Source)
	}
	return u.words(args...)
}

func (u commandUser) cancel(id string) { u.words("task", "cancel", id) }

func (u commandUser) retry(id string) bool {
	r := u.shop.farm("task", "retry", id)
	if r.code != 0 {
		r.has(u.shop.T, 4, "must not run")
	}
	return r.code == 0
}

func (u commandUser) retryUnheard(since time.Time) []string {
	return u.words("task", "retry", "--since", since.Format(time.RFC3339Nano), "--state", "unheard", "--accept", "no-namespace")
}

type libraryUser struct{ shop tillShop }

func (u libraryUser) submit(t tasks.Task, waits bool) {
	if waits {
		u.shop.client.Run(u.shop.Context(), t)
		return
	}
	_, err := u.shop.client.Submit(u.shop.Context(), t)
	u.shop.must(err)
}

func (u libraryUser) runMap(id string, panics, waits bool) {
	run := u.shop.client.Map(tasks.Map{ID: id, Source: failingCode, Call: "f"}, tasks.Values([]bool{panics}))
	if waits {
		for range run.Results(u.shop.Context()) {
		}
		return
	}
	_, err := run.Submit(u.shop.Context())
	u.shop.must(err)
}

func (u libraryUser) runSchedule(name string) string {
	i, err := u.shop.client.RunSchedule(u.shop.Context(), name)
	u.shop.must(err)
	return i.ID
}

func (u libraryUser) wait(id string) { u.shop.client.Wait(u.shop.Context(), id) }

func (u libraryUser) list(f tasks.Filter) (ids []string) {
	found, err := u.shop.client.List(u.shop.Context(), f)
	u.shop.must(err)
	for _, i := range found {
		ids = append(ids, i.ID)
	}
	return ids
}

func (u libraryUser) cancel(id string) {
	_, err := u.shop.client.Cancel(u.shop.Context(), id)
	u.shop.must(err)
}

func (u libraryUser) retry(id string) bool {
	_, err := u.shop.client.Retry(u.shop.Context(), id)
	if err != nil {
		u.shop.is("retry of "+id, err, tasks.ErrConflict)
	}
	return err == nil
}

func (u libraryUser) retryUnheard(since time.Time) (ids []string) {
	for id, err := range u.shop.client.RetryAll(u.shop.Context(), tasks.Filter{Since: since, State: tasks.Unheard, Accept: []string{"no-namespace"}}) {
		u.shop.must(err)
		ids = append(ids, id)
	}
	return ids
}
