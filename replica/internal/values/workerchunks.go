package values

import (
	"farm/internal/chunk"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// OfWorker reports for each of the chunks whether a task, read or fast-path run on a worker refers
// to it. A worker machine may read only such chunks.
func (n *Values) OfWorker(worker string, hashes []chunk.Hash) map[chunk.Hash]bool {
	f := chunkFinder{found: make(map[chunk.Hash]bool, len(hashes)), scanned: map[string]bool{}, attached: map[*chunk.Manifest]bool{}}
	for _, h := range hashes {
		f.found[h] = false
	}
	f.left = len(f.found)
	var reducing []string // tasks that get all products of a job
	n.store.FSM.View(func(s *scheduler.State) {
		n.reduced.forgetEnded(s)
		for _, t := range s.Assigned(worker) {
			if f.left == 0 {
				break
			}
			f.inEachOnce(s.AttachmentsOf(t).Manifests())
			f.inResults(s, t)
			for _, m := range s.FilesOfCheckpoints(t.ID) {
				f.in(m)
			}
			// The task reads the present, and not a pinned log index.
			if index := apiconv.ReadAt(t); index == 0 {
				f.inNamespaces(s, t.Namespaces(), f.scanned)
			} else if past := n.store.FSM.Pinned(index, t.Namespaces()).AfterRounds(t.Namespaces(), s.Membership); past != nil {
				f.inNamespaces(past, t.Namespaces(), map[string]bool{})
			}
		}
		reducing = f.inProducts(s, s.Assigned(worker))
		if f.left == 0 {
			return
		}
		namespaces, manifests := n.store.InputsWithoutTasks(s, worker)
		f.inEachOnce(manifests)
		f.inNamespaces(s, namespaces, f.scanned)
	})
	for _, task := range reducing {
		if f.left > 0 {
			f.inSet(n.reduced.chunksFor(task, n.store.FSM.View))
		}
	}
	return f.found
}

// chunkFinder looks for chunks in manifests.
type chunkFinder struct {
	found   map[chunk.Hash]bool // has a key for each wanted chunk
	left    int                 // wanted chunks that are not found yet
	scanned map[string]bool     // namespaces whose present items were read

	attached map[*chunk.Manifest]bool // attachments that were read
}

// in marks the wanted chunks of a manifest as found. m can be nil.
func (f *chunkFinder) in(m *chunk.Manifest) {
	if m == nil {
		return
	}
	for _, h := range m.Chunks {
		if f.left == 0 {
			return
		}
		if found, wanted := f.found[h]; wanted && !found {
			f.found[h] = true
			f.left--
		}
	}
}

// inEachOnce looks in manifests that many tasks or reads can share.
func (f *chunkFinder) inEachOnce(manifests []*chunk.Manifest) {
	for _, m := range manifests {
		if !f.attached[m] {
			f.attached[m] = true
			f.in(m)
		}
	}
}

// inResults looks in the results that a task folds or depends on.
func (f *chunkFinder) inResults(s *scheduler.State, t *record.Task) {
	look := func(id string) {
		if id == "" || f.left == 0 {
			return
		}
		if x := s.InputOf(t, id); x != nil {
			f.in(x.LargeResult)
		}
	}
	look(t.FoldOf)
	if t.Options != nil {
		for _, id := range t.Options.After {
			look(id)
		}
	}
}

func (f *chunkFinder) inNamespaces(s *scheduler.State, names []string, scanned map[string]bool) {
	for _, name := range names {
		if n := s.Namespace(name); n != nil && n.ChunkedBytes > 0 && f.left > 0 && !scanned[name] {
			scanned[name] = true
			s.StoredItems(name, 0, func(it record.Item, _ uint64) { f.in(it.Manifest) })
		}
	}
}
