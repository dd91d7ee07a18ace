package values

import (
	"maps"
	"sync"

	"farm/internal/chunk"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A worker machine may read the large results and the files that its tasks get from the earlier
// jobs of a pipeline (their products). A task with --from-all can get 100,000 of them, and its
// worker asks for each one. So a node collects their chunks once for each stage.

// inProducts looks in the products that tasks get for their own inputs. For each job that uses
// --from-all, it returns one task, so that the caller can search those products separately.
func (f *chunkFinder) inProducts(s *scheduler.State, tasks []*record.Task) (reducing []string) {
	listed := map[string]bool{}
	for _, t := range tasks {
		if f.left == 0 || !s.Pipelines.IsOpenStage(t.Job) {
			continue
		}
		t = s.Task(t.ID) // the record of a second attempt lacks some fields
		for i, earlier := range s.Pipelines.EarlierOf(t) {
			switch {
			case earlier.Use == record.FromEach:
				eachManifest(s, t, i, 0, f.in)
			case earlier.Use == record.FromAll && !listed[t.Job]:
				listed[t.Job], reducing = true, append(reducing, t.ID)
			}
		}
	}
	return reducing
}

// inSet marks the wanted chunks that are in a set as found.
func (f *chunkFinder) inSet(chunks map[chunk.Hash]bool) {
	for h, found := range f.found {
		if !found && chunks[h] {
			f.found[h] = true
			f.left--
		}
	}
}

// producersPerRead is the number of finished tasks that a node reads before it unlocks the state. A
// batch of a stage has no more inputs.
const producersPerRead = 4096

// eachManifest calls fn with the manifests of the products that a task gets from one of its earlier
// jobs, from a position on. A manifest can be nil. If products remain, more is true, and next is
// the position of the first one.
func eachManifest(s *scheduler.State, t *record.Task, earlier int, from uint64, fn func(*chunk.Manifest)) (next uint64, more bool) {
	var last *record.Task
	read := 0
	for x := range s.Pipelines.Products(t, earlier, from) {
		switch {
		// A batch has one manifest for all its products; a skipped input has none.
		case x.Task == last || x.Skip != "":
			continue
		case read == producersPerRead:
			return x.Position, true
		}
		last, read = x.Task, read+1
		fn(x.Task.LargeResult)
		fn(x.Task.OutputFiles())
	}
	return 0, false
}

// reducedChunks caches, for each unfinished stage of a pipeline, the chunks of all products that
// the stage reads with --from-all. The earlier jobs have succeeded, so the chunks do not change.
// The zero value is empty.
type reducedChunks struct {
	collecting sync.Mutex // lock it before the state, so that several requests share one pass
	mu         sync.Mutex // guards byStage; lock it after the state
	byStage    map[stageKey]map[chunk.Hash]bool
}

type stageKey struct {
	job     string
	created int64
}

// forgetEnded frees the chunks of the stages that have ended.
func (r *reducedChunks) forgetEnded(s *scheduler.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byStage, func(key stageKey, _ map[chunk.Hash]bool) bool { return !s.Pipelines.IsOpenStage(key.job) })
}

func (r *reducedChunks) get(key stageKey) map[chunk.Hash]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byStage[key]
}

func (r *reducedChunks) put(key stageKey, chunks map[chunk.Hash]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byStage == nil {
		r.byStage = map[stageKey]map[chunk.Hash]bool{}
	}
	r.byStage[key] = chunks
}

// chunksFor returns the chunks for the stage of a task, or nil if the task no longer runs.
func (r *reducedChunks) chunksFor(task string, view func(func(*scheduler.State))) map[chunk.Hash]bool {
	var key stageKey
	var earlier []record.EarlierJob
	// whileRunning locks the state and calls fn, unless the task has ended since the last call.
	whileRunning := func(fn func(*scheduler.State, *record.Task)) (runs bool) {
		view(func(s *scheduler.State) {
			t := s.Task(task)
			if t == nil || t.State != record.Running {
				return
			}
			now := stageKey{t.Job, s.Job(t.Job).Created}
			if key == (stageKey{}) {
				key = now
			}
			if now == key { // a later job can have the same ID
				runs = true
				fn(s, t)
			}
		})
		return runs
	}
	if !whileRunning(func(s *scheduler.State, t *record.Task) { earlier = s.Pipelines.EarlierOf(t) }) {
		return nil
	}
	r.collecting.Lock()
	defer r.collecting.Unlock()
	if known := r.get(key); known != nil {
		return known
	}
	chunks := map[chunk.Hash]bool{}
	add := func(m *chunk.Manifest) {
		if m == nil {
			return
		}
		for _, h := range m.Chunks {
			chunks[h] = true
		}
	}
	for i, e := range earlier {
		for next, more := uint64(0), e.Use == record.FromAll; more; {
			if !whileRunning(func(s *scheduler.State, t *record.Task) { next, more = eachManifest(s, t, i, next, add) }) {
				return nil
			}
		}
	}
	r.put(key, chunks)
	return chunks
}
