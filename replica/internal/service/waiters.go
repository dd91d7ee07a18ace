package service

import (
	"slices"
	"strings"
	"sync"
	"time"

	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// waiters holds the callbacks that wait for the end of tasks and jobs. Service.Applied reports
// these ends when the node applies the log, so waiters works on every node, not only on the leader.
type waiters struct {
	mu    sync.Mutex
	byKey map[string][]*waiter
}

type waiter struct {
	key    string // ID of a task, or the result of jobKey
	stream *route.Stream
	then   func(ending)
	timer  *time.Timer // set by setTimeout; otherwise nil
	gone   bool        // it was called or removed

	held           bool         // the submission has no result yet, so the waiter must not be called
	endedWhileHeld *record.Task // newest task that has ended while the waiter was held
}

// ending holds the finished task or job.
type ending struct {
	task *record.Task
	job  *record.Job
}

func (e ending) final() bool {
	return (e.task != nil && e.task.State.Final()) || (e.job != nil && e.job.Finished != 0)
}

// jobKey returns the key of a job in waiters. The key of a task is its ID, which comes from a
// client. Requests contain only valid UTF-8, so no ID looks like the key of a job.
func jobKey(id string) string { return "\xff" + id }

// add registers a callback for the end of the task or job with this key. It runs once, while the
// node applies a log entry and has locked the state, so it must neither block nor read the state.
func (ws *waiters) add(key string, stream *route.Stream, then func(ending)) *waiter {
	return ws.insert(&waiter{key: key, stream: stream, then: then})
}

// hold is like add, for a task whose submission has no result yet. Until release, the waiter is not
// called, because the ID can belong to a task with other work or of another token.
func (ws *waiters) hold(id string, stream *route.Stream, then func(ending)) *waiter {
	return ws.insert(&waiter{key: id, stream: stream, then: then, held: true})
}

// release lets a held waiter be called. It returns the task that has ended meanwhile, or nil.
func (ws *waiters) release(w *waiter) *record.Task {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.held = false
	return w.endedWhileHeld
}

func (ws *waiters) insert(w *waiter) *waiter {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byKey == nil {
		ws.byKey = map[string][]*waiter{}
	}
	ws.byKey[w.key] = append(ws.byKey[w.key], w)
	return w
}

// setTimeout removes a waiter after the timeout and calls onTimeout, unless the waiter was called
// or removed before.
func (ws *waiters) setTimeout(w *waiter, timeout time.Duration, onTimeout func()) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !w.gone {
		w.timer = time.AfterFunc(timeout, func() {
			if ws.remove(w) {
				onTimeout()
			}
		})
	}
}

// markGone marks a waiter as called or removed. The caller must hold mu.
func (ws *waiters) markGone(w *waiter) {
	w.gone = true
	if w.timer != nil {
		w.timer.Stop()
	}
}

// remove removes a waiter. It returns false if the waiter was called or removed before.
func (ws *waiters) remove(w *waiter) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.gone {
		return false
	}
	ws.markGone(w)
	list := ws.byKey[w.key]
	if i := slices.Index(list, w); i >= 0 {
		list = append(list[:i], list[i+1:]...)
	}
	if len(list) == 0 {
		delete(ws.byKey, w.key)
	} else {
		ws.byKey[w.key] = list
	}
	return true
}

// notify calls and removes the waiters for a task or job that has ended. A held waiter stays, and
// only remembers the task.
func (ws *waiters) notify(key string, e ending) {
	ws.mu.Lock()
	due := make([]*waiter, 0, 4) // small enough for the stack
	held := slices.DeleteFunc(ws.byKey[key], func(w *waiter) bool {
		if w.held {
			w.endedWhileHeld = e.task
			return false
		}
		ws.markGone(w)
		due = append(due, w)
		return true
	})
	delete(ws.byKey, key)
	if len(held) > 0 {
		ws.byKey[key] = held
	}
	ws.mu.Unlock()
	for _, w := range due {
		w.then(e)
	}
}

// removeStream removes the waiters of a client's stream that has ended.
func (ws *waiters) removeStream(stream *route.Stream) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for key, list := range ws.byKey {
		kept := list[:0]
		for _, w := range list {
			if w.stream == stream {
				ws.markGone(w)
				continue
			}
			kept = append(kept, w)
		}
		if len(kept) == 0 {
			delete(ws.byKey, key)
		} else {
			ws.byKey[key] = kept
		}
	}
}

// keys returns the keys that have waiters.
func (ws *waiters) keys() []string {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	out := make([]string, 0, len(ws.byKey))
	for key := range ws.byKey {
		out = append(out, key)
	}
	return out
}

// sweep calls waiters whose task or job has ended unnoticed. This happens when the node
// receives a snapshot from another node, because it then skips log entries.
func (ws *waiters) sweep(view func(func(*scheduler.State))) {
	for _, key := range ws.keys() {
		var end ending
		final := false // set inside the view, because an unfinished task may be read only under the lock
		view(func(state *scheduler.State) {
			if id, isJob := strings.CutPrefix(key, jobKey("")); isJob {
				end.job = state.Job(id)
			} else {
				end.task = state.Task(key)
			}
			final = end.final()
		})
		if final {
			ws.notify(key, end)
		}
	}
}
