package conform

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

// testContent submits tasks and schedules with existing IDs. The farm must return the existing one
// if the content is the same, and refuse the request with a conflict otherwise.
func testContent(t *testing.T, s *suite) {
	mux, name := tasks.NewMux(), newHandlerName()
	mux.HandleRaw(name, func(_ context.Context, in json.RawMessage) (json.RawMessage, error) { return in, nil })
	s.serve(t, mux, tasks.WorkerOptions{})
	first := tasks.Task{ID: tasks.NewID(), Handler: name, Input: json.RawMessage(`{"a":1,"b":[1.50]}`), Args: map[string]string{"x": "1", "y": "2", "z": "3"}}
	firstInfo, err := s.Run(t.Context(), first)
	if err != nil {
		t.Fatal(err)
	}
	// The changes "options" and "spelling" leave the work the same. Each other key is the word that
	// the conflict must name.
	for what, change := range map[string]func(*tasks.Task){
		"options":   func(t *tasks.Task) { t.Retries, t.Timeout, t.Priority = 3, time.Hour, 1 },
		"spelling":  func(t *tasks.Task) { t.Input = json.RawMessage(` { "b": [1.50], "a": 1 } `) },
		"input":     func(t *tasks.Task) { t.Input = json.RawMessage(`{"a":1,"b":[1.5]}`) },
		"handler":   func(t *tasks.Task) { t.Handler += "-2" },
		"arguments": func(t *tasks.Task) { t.Args = map[string]string{"x": "1"} },
		"code":      func(t *tasks.Task) { t.Handler, t.Input, t.Source = "", nil, "1" },
	} {
		changed := first
		change(&changed)
		_, submitErr := s.Submit(t.Context(), changed)
		info, err := s.Run(t.Context(), changed)
		if what == "options" || what == "spelling" {
			if err != nil || submitErr != nil || string(info.Value) != string(firstInfo.Value) || info.Attempt != 1 {
				t.Errorf("the same work again: %+v, %v, %v", info, err, submitErr)
			}
			continue
		}
		for _, err := range []error{err, submitErr} {
			if !errors.Is(err, tasks.ErrConflict) || !strings.Contains(err.Error(), what) {
				t.Errorf("the same ID with different %s: %v", what, err)
			}
		}
	}
	testChildContent(t, s, first)
	schedule := tasks.Schedule{Name: "content-" + strings.ToLower(tasks.NewID()), Spec: "@yearly", Task: first}
	schedule.Task.ID = ""
	for range 20 { // the same schedule must never conflict, although the order of its Args varies
		if _, err := s.Schedule(t.Context(), schedule); err != nil {
			t.Fatal(err)
		}
	}
	schedule.Task.Input = json.RawMessage(`2`)
	if _, err := s.Schedule(t.Context(), schedule); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("a schedule of that name for other work: %v", err)
	}
	if err := s.RemoveSchedule(t.Context(), schedule.Name); err != nil {
		t.Error(err)
	}
}

// testChildContent submits an existing task from a task: first the same one, and then one with
// another input.
func testChildContent(t *testing.T, s *suite, existing tasks.Task) {
	mux, name := tasks.NewMux(), newHandlerName()
	handle(mux, name, func(ctx context.Context, input json.RawMessage) (string, error) {
		child := existing
		child.Input = input
		return tasks.FromContext(ctx).Submit(child)
	})
	s.serve(t, mux, tasks.WorkerOptions{})
	same := json.RawMessage(` { "b": [1.50], "a": 1 } `)
	if id, err := call[string](t.Context(), s.Client, name, same, tasks.Task{}); err != nil || id != existing.ID {
		t.Errorf("a task submits the same work again: %q, %v", id, err)
	}
	_, err := call[string](t.Context(), s.Client, name, json.RawMessage("2"), tasks.Task{})
	if !errors.Is(err, tasks.ErrConflict) || !strings.Contains(err.Error(), existing.ID) {
		t.Errorf("a task submits the same ID with another input: %v", err)
	}
}
