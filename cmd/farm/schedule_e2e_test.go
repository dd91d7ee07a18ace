package main

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestRepeatedSchedule(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	c := dialNewFarm(t, t.TempDir())
	first := tasks.Schedule{Name: "s", Spec: "0 0 1 1 *", Task: tasks.Task{Handler: "h", Input: []byte(`{"a":1,"b":2}`)}}
	if _, err := c.Schedule(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*tasks.Schedule){
		"times":                      func(s *tasks.Schedule) { s.Spec = "0 0 2 1 *" },
		"time zone":                  func(s *tasks.Schedule) { s.Zone = "Europe/Berlin" },
		"handler":                    func(s *tasks.Schedule) { s.Task.Handler = "g" },
		"input":                      func(s *tasks.Schedule) { s.Task.Input = []byte("1") },
		"code and handler and input": func(s *tasks.Schedule) { s.Task = tasks.Task{Source: "1"} },
		"options (retries, queue)":   func(s *tasks.Schedule) { s.Task.Retries, s.Task.Queue = 7, "q" },
		"options (labels)":           func(s *tasks.Schedule) { s.Task.Labels = map[string]string{"a": "b"} },
	} {
		s := first
		change(&s)
		if _, err := c.Schedule(t.Context(), s); !errors.Is(err, tasks.ErrConflict) || !strings.Contains(err.Error(), "different "+want+":") {
			t.Errorf("different %s: %v", want, err)
		}
	}
	first.Task.Input = []byte(`{"b": 2, "a": 1}`)
	if _, err := c.Schedule(t.Context(), first); err != nil {
		t.Errorf("the same input in another notation: %v", err)
	}
}
