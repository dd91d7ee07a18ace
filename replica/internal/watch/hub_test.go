package watch

import (
	"slices"
	"testing"

	"farm/internal/api"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Output and progress can arrive after the end of their task. Watchers still get them, but the
// hub does not keep them.
func TestLateOutput(t *testing.T) {
	live := map[string]bool{}
	h := NewHub(func(id string) bool { return live[id] })
	say := func(id string) { h.AddOutput(&api.Output{Task: id, Attempt: 1, Data: []byte("x")}) }
	far := func(id string) { h.AddProgress(&api.Progress{Task: id, Attempt: 1, Done: 1}) }
	end := func(id string) {
		delete(live, id)
		h.Ended(&record.Task{ID: id})
	}
	watch := func(id string) *Watcher {
		w, err := h.Watch(id, 0)
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	kept := func(when string, want int) {
		t.Helper()
		if len(h.tasks) != want {
			t.Errorf("%s: %d tasks are kept, want %d", when, len(h.tasks), want)
		}
	}
	say("gone")
	far("gone")
	kept("never known", 0)

	live["a"] = true
	say("a")
	far("a")
	kept("live", 1)
	if h.LastProgress("a").GetDone() != 1 {
		t.Error("its progress is not known")
	}
	end("a")
	say("a")
	far("a")
	kept("late", 0)

	live["b"] = true
	w := watch("b")
	end("b")
	say("b")
	kept("late and watched", 1)
	if len(w.Events) != 1 {
		t.Errorf("%d events", len(w.Events))
	}
	h.Unwatch("b", w)
	kept("left", 0)

	w = watch("c") // this task ended long ago
	say("c")
	far("c")
	h.Unwatch("c", w)
	kept("watched after its end", 0)

	live["d"] = true
	w = watch("d")
	far("d")
	h.Unwatch("d", w)
	kept("live, with progress", 1)
	end("d")
	kept("ended", 0)
}

// A task that returns to its queue has no effect if its worker needs no message about it.
func TestWatcherSeesReturnToQueue(t *testing.T) {
	const lifetime = 60 * record.Second // of the worker's token
	all := []string{"*"}
	grant := record.Grant{Name: "w", Key: record.Fingerprint{1}, Role: record.RoleWorker, Namespaces: all, Queues: all, Handlers: all}
	token := record.TokenID(grant.Name, grant.Key)
	lost := record.WorkerLost{Worker: "w", Incarnation: 1}
	returned := &record.Return{Worker: "w", Incarnation: 1, Attempts: []record.AttemptRef{{Task: "t", Number: 1}}}
	for name, c := range map[string]struct {
		command record.Command
		after   int64
	}{
		"returned":      {command: returned},
		"lost":          {command: &lost},
		"silent":        {command: &record.WorkerSilent{WorkerLost: lost}},
		"restarted":     {command: record.WithToken(token, &record.WorkerUp{Worker: "w", Incarnation: 2, Slots: 1})},
		"stopped":       {command: &record.OrderWorker{Worker: "w", Order: record.OrderStop}},
		"token revoked": {command: &record.RemoveToken{ID: token}},
		"token expired": {command: &record.Tick{}, after: lifetime},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := scheduler.Load(record.MapRecords{})
			if err != nil {
				t.Fatal(err)
			}
			h := NewHub(s.IsLive)
			apply := func(after int64, commands ...record.Command) {
				s.Advance(s.Clock + after)
				for _, command := range commands {
					if r := s.Step(command); r.Code != record.OK {
						t.Fatalf("%T: %+v", command, r)
					}
				}
				h.SendStates(store.Applied{State: s, Commands: commands, Effects: s.Effects()})
			}
			apply(record.Second,
				&record.FoundCluster{Cluster: "c"},
				&record.RaiseLevel{Level: record.NewestLevel},
				&record.Secure{
					Stage:     record.StageSecured,
					Members:   []record.Member{{Node: "n1", Key: record.Fingerprint{2}}},
					Authority: record.Authority{Certificate: []byte("certificate"), PrivateKey: []byte("key")},
					Admin:     record.Fingerprint{3},
				},
				&record.CreateToken{Grant: grant, Lifetime: lifetime},
				record.WithToken(token, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1}),
				&record.Submit{ID: "t", Kind: record.Run},
				&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)}, // so that the task stays queued
			)
			w, err := h.Watch("t", s.Task("t").State)
			if err != nil {
				t.Fatal(err)
			}
			apply(c.after, c.command)
			var states []string
			for len(w.Events) > 0 {
				states = append(states, (<-w.Events).GetState())
			}
			if want := []string{"running", "queued"}; !slices.Equal(states, want) {
				t.Errorf("the watcher sees %v, want %v; the task is %v", states, want, s.Task("t").State)
			}
		})
	}
}
