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

// searchProducts looks for the wanted chunks in the products that tasks get for their own inputs.
// For each job that uses --from-all, it returns the ID of one task, so that the caller can search
// those products separately.
func (f *chunkFinder) searchProducts(s *scheduler.State, tasks []*record.Task) (fromAllTasks []string) {
	listed := map[string]bool{} // jobs that have a task in fromAllTasks
	for _, t := range tasks {
		if f.missing == 0 || !s.Pipelines.IsOpenStage(t.Job) {
			continue
		}
		t = s.Task(t.ID) // a speculative second attempt has a record that lacks some fields
		for i, earlier := range s.Pipelines.EarlierOf(t) {
			switch {
			case earlier.Use == record.FromEach:
				for next, more := uint64(0), true; more && f.missing > 0; {
					next, more = eachManifest(s, t, i, next, f.searchManifest)
				}
			case earlier.Use == record.FromAll && !listed[t.Job]:
				listed[t.Job] = true
				fromAllTasks = append(fromAllTasks, t.ID)
			}
		}
	}
	return fromAllTasks
}

// searchFurther looks for the wanted chunks in the results that a fold task can take besides its own.
// These are the results that the fold has not reached yet, up to the first unfinished task.
func (f *chunkFinder) searchFurther(s *scheduler.State, t *record.Task) {
	job := s.Job(t.Job)
	if f.missing == 0 || t.FoldOf == "" || job == nil || job.Plan == nil {
		return
	}
	from := min(job.FoldAt, job.Inputs)
	if t.IsRefold() {
		from = min(t.RefoldPosition(), job.Inputs)
	}
	for product := range s.Pipelines.OwnProducts(job, record.Span{First: from, Count: job.Inputs - from}) {
		f.searchManifest(product.Task.LargeResult)
		if f.missing == 0 || !product.Task.State.Final() {
			return
		}
	}
}

// searchSet marks the wanted chunks that are in a set as found.
func (f *chunkFinder) searchSet(chunks map[chunk.Hash]bool) {
	for h, found := range f.found {
		if !found && chunks[h] {
			f.found[h] = true
			f.missing--
		}
	}
}

// producersPerRead is the number of finished tasks that a node reads before it unlocks the state.
const producersPerRead = 4096

// eachManifest calls fn with the manifests of the products that a task gets from one of its earlier
// jobs, from a position in that job on. A manifest can be nil. If products remain, more is true,
// and next is the position of the first one.
func eachManifest(s *scheduler.State, t *record.Task, earlierIndex int, from uint64, fn func(*chunk.Manifest)) (next uint64, more bool) {
	var last *record.Task
	read := 0
	for product := range s.Pipelines.Products(t, earlierIndex, from) {
		switch {
		// A batch has one manifest for all its products; a skipped input has none.
		case product.Task == last || product.Skip != "":
			continue
		case read == producersPerRead:
			return product.Position, true
		}
		last = product.Task
		read++
		fn(product.Task.LargeResult)
		for _, bundle := range product.Task.ProductFiles() {
			fn(bundle)
		}
	}
	return 0, false
}

// fromAllChunks caches, for each unfinished stage of a pipeline, the chunks of all products that
// the stage reads with --from-all. The earlier jobs have succeeded, so the chunks do not change.
// The zero value is empty.
type fromAllChunks struct {
	collecting sync.Mutex // lock it before the state, so that several requests share one pass
	mu         sync.Mutex // guards byStage; lock it after the state
	byStage    map[stageKey]map[chunk.Hash]bool
}

// stageKey identifies the job of a stage. It includes the time of creation, because a later job can
// have the same ID.
type stageKey struct {
	job     string
	created int64
}

// forgetEnded frees the chunks of the stages that have ended.
func (r *fromAllChunks) forgetEnded(s *scheduler.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byStage, func(key stageKey, _ map[chunk.Hash]bool) bool { return !s.Pipelines.IsOpenStage(key.job) })
}

func (r *fromAllChunks) get(key stageKey) map[chunk.Hash]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byStage[key]
}

func (r *fromAllChunks) put(key stageKey, chunks map[chunk.Hash]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byStage == nil {
		r.byStage = map[stageKey]map[chunk.Hash]bool{}
	}
	r.byStage[key] = chunks
}

// chunksFor returns the chunks that the stage of a task reads with --from-all, and collects them at
// the first call. It returns nil if the task no longer runs.
func (r *fromAllChunks) chunksFor(task string, view func(func(*scheduler.State))) map[chunk.Hash]bool {
	var key stageKey
	var earlier []record.EarlierJob
	// whileRunning locks the state and calls fn, unless the task no longer runs in the same stage.
	// Its first call sets key.
	whileRunning := func(fn func(*scheduler.State, *record.Task)) (runs bool) {
		view(func(s *scheduler.State) {
			t := s.Task(task)
			if t == nil || t.State != record.Running {
				return
			}
			current := stageKey{job: t.Job, created: s.Job(t.Job).Created}
			if key == (stageKey{}) {
				key = current
			}
			if current == key {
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
	for i, job := range earlier {
		if job.Use != record.FromAll {
			continue
		}
		// Read the products in portions, so that log entries need not wait long.
		var next uint64
		for more := true; more; {
			if !whileRunning(func(s *scheduler.State, t *record.Task) { next, more = eachManifest(s, t, i, next, add) }) {
				return nil
			}
		}
	}
	r.put(key, chunks)
	return chunks
}
