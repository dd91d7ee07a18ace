package main

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/tasks"
)

func TestOldFarmGetsOnlyQuestionsForItsStatus(t *testing.T) {
	f := newFakeFarm(t)
	f.answers = func(c *api.Call) *api.Reply {
		s := fakeStatus()
		s.Level, s.Nodes[0].Level = api.FloorLevel-1, api.FloorLevel-1
		return &api.Reply{Result: &api.Reply_Status{Status: s}}
	}
	const wayOn = "upgrade its nodes (n1)"
	for _, line := range []string{
		"submit -c 1", "set a n 1", "get a n", "exec a 1", "task list", "job list", "queue pause q",
		"run --grid n=1,2 -- true", "cron add -c 1 nightly @daily", "backup " + t.TempDir() + "/backup",
	} {
		r := farmCommand(t.Context(), t, f, "", strings.Fields(line)...)
		if r.code != exitRefused || strings.Count(r.err, wayOn) != 1 {
			t.Errorf("farm %s: %+v", line, r)
		}
	}
	for line, want := range map[string]string{"status": "upgrade the nodes", "node list": "n1"} {
		r := farmCommand(t.Context(), t, f, "", strings.Fields(line)...)
		if r.code != exitDone || !strings.Contains(r.out, want) {
			t.Errorf("farm %s: %+v", line, r)
		}
	}

	client, err := tasks.Options{NoToken: true}.Dial(t.Context(), f.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	mux := tasks.NewMux()
	mux.HandleRaw("h", nil)
	if err := client.Serve(t.Context(), mux, tasks.WorkerOptions{}); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("a worker ends with %v", err)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.calls) > 0 {
		t.Errorf("the farm has received %v", f.calls)
	}
}
