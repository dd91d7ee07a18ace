package watch

import (
	"testing"

	"farm/internal/api"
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
