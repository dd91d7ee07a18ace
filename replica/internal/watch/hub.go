package watch

import (
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/replica/internal/store"
	"farm/scheduler/record"
)

// Limits of a hub.
const (
	MaxWatchers   = 10_000   // watches on one node
	MaxLiveOutput = 64 << 10 // bytes of a running task's output that late watchers get
)

// Hub sends the output, progress and states of tasks to the clients that watch them. It works
// outside the log. If a watcher misses output, it still gets the output with the finished task.
//
// A task has an entry in the hub while it has watchers, output or progress. The apply path, which
// applies log entries with the state locked, calls SendStates and Ended.
type Hub struct {
	isUnfinished func(task string) bool // reports whether a task is unfinished; locks the state

	OpenWatches atomic.Int64 // number of open watches; readable without mu

	mu       sync.Mutex
	tasks    map[string]*watchedTask
	watchers int // of all tasks
}

// watchedTask holds the watchers of a task and its latest output and progress.
type watchedTask struct {
	attempt     uint32
	outputs     []*api.Output // output of the attempt, up to MaxLiveOutput bytes
	outputBytes int
	progress    *api.Progress
	watchers    map[*Watcher]bool
	state       record.TaskState // newest state that the watchers know
	finished    bool
}

// Watcher is an open Watch call. If its channel is full, further events are dropped. The
// finished task contains its whole output, up to a limit.
type Watcher struct{ Events chan *api.Event }

// watcherBuffer is the number of events by which a watcher can fall behind.
const watcherBuffer = 256

// maxProgressText is the limit of a progress message in bytes. Longer messages are cut.
const maxProgressText = 256

// NewHub returns an empty hub. isUnfinished reports whether a task is unfinished.
func NewHub(isUnfinished func(task string) bool) *Hub {
	return &Hub{isUnfinished: isUnfinished, tasks: map[string]*watchedTask{}}
}

// getOrAdd returns the entry of a task, and creates it if necessary. The caller must hold mu.
func (h *Hub) getOrAdd(id string) *watchedTask {
	t := h.tasks[id]
	if t == nil {
		t = &watchedTask{watchers: map[*Watcher]bool{}}
		h.tasks[id] = t
	}
	return t
}

// AddOutput passes the output of an attempt to its watchers.
func (h *Hub) AddOutput(o *api.Output) {
	if h.storeOutput(o) {
		h.dropIfFinished(o.Task)
	}
}

// storeOutput stores output and sends it to the watchers. It reports whether the task had no
// stored output before.
func (h *Hub) storeOutput(o *api.Output) (first bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.getOrAdd(o.Task)
	first = len(t.outputs) == 0
	if o.Attempt > t.attempt {
		t.attempt, t.outputs, t.outputBytes = o.Attempt, nil, 0
	}
	if t.outputBytes+len(o.Data) <= MaxLiveOutput {
		t.outputs = append(t.outputs, o)
		t.outputBytes += len(o.Data)
	}
	t.send(&api.Event{Event: &api.Event_Output{Output: o}})
	return first
}

// dropIfFinished drops the output and progress of a task that has already finished. They can
// arrive after the end of the task, when Ended has run and nothing else would remove them. The
// caller must not hold mu, because isUnfinished locks the state, and the apply path locks first
// the state and then mu.
func (h *Hub) dropIfFinished(task string) {
	if h.isUnfinished(task) {
		return // Ended will remove them
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if watched := h.tasks[task]; watched != nil {
		h.finish(task, watched)
	}
}

// finish marks a task as finished, and removes it unless somebody watches it. The caller must
// hold mu.
func (h *Hub) finish(task string, watched *watchedTask) {
	watched.finished = true
	if len(watched.watchers) == 0 {
		delete(h.tasks, task)
	}
}

// AddProgress passes the progress of an attempt to its watchers.
func (h *Hub) AddProgress(p *api.Progress) {
	if h.storeProgress(p) {
		h.dropIfFinished(p.Task)
	}
}

// storeProgress stores progress and sends it to the watchers. It reports whether the task had
// no stored progress before.
func (h *Hub) storeProgress(p *api.Progress) (first bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.getOrAdd(p.Task)
	first = t.progress == nil
	p.Message = text.Cut(p.Message, maxProgressText)
	t.progress = p
	t.send(&api.Event{Event: &api.Event_Progress{Progress: p}})
	return first
}

// LastProgress returns the newest progress of a running task, or nil.
func (h *Hub) LastProgress(id string) *api.Progress {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.tasks[id]; t != nil {
		return t.progress
	}
	return nil
}

// send passes an event to each watcher whose channel has space.
func (t *watchedTask) send(e *api.Event) {
	for w := range t.watchers {
		select {
		case w.Events <- e:
		default:
		}
	}
}

// SendStates sends watchers the new states of their tasks after a log entry. The apply path
// calls it.
func (h *Hub) SendStates(entry store.Applied) {
	if h.OpenWatches.Load() == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range entry.Effects {
		if t := entry.Effects[i].Task; t != nil && h.tasks[t.ID] != nil {
			h.tasks[t.ID].sendState(t.State)
		}
	}
	// A task returns to its queue without an effect if its worker gives it back or is gone, so look
	// at all watched tasks then. An accepted report and a revocation have effects.
	if !slices.ContainsFunc(entry.Commands, returnsTasks) && !slices.ContainsFunc(entry.Effects, isDismissal) {
		return
	}
	for id, watched := range h.tasks {
		if t := entry.State.Task(id); t != nil {
			watched.sendState(t.State)
		}
	}
}

// returnsTasks reports whether a command can put running tasks back into their queues.
func returnsTasks(c record.Command) bool {
	switch record.WithoutToken(c).(type) {
	case *record.WorkerLost, *record.WorkerSilent, *record.WorkerUp, *record.OrderWorker, *record.Return:
		return true
	}
	return false
}

// isDismissal reports whether an effect removes a worker whose token has ended. Any entry can have
// such an effect, because tokens expire.
func isDismissal(e record.Effect) bool { return e.Kind == record.WorkerDismissed }

// sendState sends a new state to the watchers. It omits final states, because the finished task
// follows.
func (t *watchedTask) sendState(state record.TaskState) {
	if len(t.watchers) > 0 && state != t.state && !state.Final() {
		t.state = state
		t.send(&api.Event{Event: &api.Event_State{State: state.String()}})
	}
}

// Ended records that a task has finished. The apply path calls it.
func (h *Hub) Ended(t *record.Task) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if watched := h.tasks[t.ID]; watched != nil {
		h.finish(t.ID, watched)
	}
}

// Watch registers a watcher of a task. state is the current state of the task. The new
// watcher's channel contains this state and the output so far. The caller must hold the lock of
// the scheduler's state, so that the task cannot change meanwhile.
func (h *Hub) Watch(id string, state record.TaskState) (*Watcher, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.watchers >= MaxWatchers {
		return nil, status.Errorf(codes.ResourceExhausted, "%d watches are open on this node, which is the limit", MaxWatchers)
	}
	h.watchers++
	h.OpenWatches.Add(1)
	t := h.getOrAdd(id)
	t.state = state
	// The channel also has space for the state and the progress.
	w := &Watcher{Events: make(chan *api.Event, watcherBuffer+len(t.outputs)+2)}
	if state != 0 && !state.Final() { // the state is 0 for a task that does not exist
		w.Events <- &api.Event{Event: &api.Event_State{State: state.String()}}
	}
	for _, o := range t.outputs {
		w.Events <- &api.Event{Event: &api.Event_Output{Output: o}}
	}
	if t.progress != nil {
		w.Events <- &api.Event{Event: &api.Event_Progress{Progress: t.progress}}
	}
	t.watchers[w] = true
	return w, nil
}

// Unwatch removes a watcher.
func (h *Hub) Unwatch(id string, w *Watcher) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watchers--
	h.OpenWatches.Add(-1)
	if t := h.tasks[id]; t != nil {
		delete(t.watchers, w)
		isEmpty := len(t.outputs) == 0 && t.progress == nil
		if len(t.watchers) == 0 && (t.finished || isEmpty) {
			delete(h.tasks, id)
		}
	}
}
