package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"farm/internal/work/taskopts"
	"farm/tasks"
)

func testLinger(t *testing.T, u user) {
	// A task that outlasts the wait is answered unfinished, and only its repetition finds it
	// existing.
	late := cell("1", `"id":"lingers"`, `"delay":"1h"`)
	u.send("POST tasks?wait=20ms", late, 201, `"state":"queued"`)
	u.send("POST tasks?wait=20ms", late, 201, `"existing":"queued"`)
	u.send("POST tasks?wait=20ms", cell("1", `"delay":"1h"`), 201, `"state":"queued"`)
	u.send("POST tasks?wait=2m", cell("6 * 7", `"delay":"600ms"`), 201, `"value":42`)

	// A submission with an ID is answered at once, so that an election does not make it find its
	// own task.
	request := httptest.NewRequest(http.MethodPost, Prefix+"tasks", nil)
	named := &call{ctx: t.Context(), farm: u.farm.Client, r: request, wait: time.Minute}
	must(named.send(tasks.Task{ID: "never-lingers", Source: "1"}))(t)
	if named.wait != time.Minute {
		t.Error("a submission with an ID has used a part of the wait")
	}

	// The outcome of a quick task comes with its submission, so the handle has it after the task's
	// removal. On a busy machine only some tasks are quick.
	for range 100 {
		h := must(u.farm.Submit(taskopts.Lingering(t.Context(), time.Hour), tasks.Task{Source: "6 * 7"}))(t)
		if h.Existing != "" {
			t.Fatalf("a new task is reported as existing and %s", h.Existing)
		}
		must(u.farm.Wait(t.Context(), h.ID))(t)
		check(t, u.farm.Purge(t.Context(), h.ID))
		if info, err := h.Wait(t.Context()); err == nil && string(info.Value) == "42" {
			return
		}
	}
	t.Error("no submission was answered with the outcome of its task")
}
