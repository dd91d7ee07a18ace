package values

import (
	"farm/internal/chunk"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// OfWorker reports for each of the chunks whether a task, read or fast-path run on a worker refers
// to it. A worker machine may read only such chunks.
func (v *Values) OfWorker(worker string, hashes []chunk.Hash) map[chunk.Hash]bool {
	finder := chunkFinder{
		found:              make(map[chunk.Hash]bool, len(hashes)),
		searchedNamespaces: map[string]bool{},
		searchedShared:     map[*chunk.Manifest]bool{},
	}
	for _, h := range hashes {
		finder.found[h] = false
	}
	finder.missing = len(finder.found)
	var fromAllTasks []string // tasks that get all products of an earlier job (--from-all)
	v.store.FSM.View(func(s *scheduler.State) {
		v.fromAll.forgetEnded(s)
		for _, t := range s.Assigned(worker) {
			if finder.missing == 0 {
				break
			}
			finder.searchShared(s.AttachmentsOf(t).Manifests())
			finder.searchResults(s, t)
			for _, m := range s.FilesOfCheckpoints(t.ID) {
				finder.searchManifest(m)
			}
			pinnedIndex := apiconv.ReadAt(t)
			if pinnedIndex == 0 { // the task reads the present content of its namespaces
				finder.searchNamespaces(s, t.Namespaces(), finder.searchedNamespaces)
				continue
			}
			past := v.store.FSM.Pinned(pinnedIndex, t.Namespaces()).AfterRounds(t.Namespaces(), s.Membership)
			if past != nil { // nil if the pin has ended
				finder.searchNamespaces(past, t.Namespaces(), map[string]bool{})
			}
		}
		fromAllTasks = finder.searchProducts(s, s.Assigned(worker))
		for _, t := range s.Assigned(worker) {
			finder.searchFurther(s, t)
		}
		if finder.missing == 0 {
			return
		}
		namespaces, manifests := v.store.InputsWithoutTasks(s, worker)
		finder.searchShared(manifests)
		finder.searchNamespaces(s, namespaces, finder.searchedNamespaces)
	})
	// These products can be many, so chunksFor locks the state itself, in portions.
	for _, task := range fromAllTasks {
		if finder.missing > 0 {
			finder.searchSet(v.fromAll.chunksFor(task, v.store.FSM.View))
		}
	}
	return finder.found
}

// chunkFinder looks for chunks in manifests.
type chunkFinder struct {
	found              map[chunk.Hash]bool // has a key for each wanted chunk
	missing            int                 // wanted chunks that are not found yet
	searchedNamespaces map[string]bool     // namespaces whose present items were read

	searchedShared map[*chunk.Manifest]bool // attachments that were read
}

// searchManifest marks the wanted chunks of a manifest as found. m can be nil.
func (f *chunkFinder) searchManifest(m *chunk.Manifest) {
	if m == nil {
		return
	}
	for _, h := range m.Chunks {
		if f.missing == 0 {
			return
		}
		if found, wanted := f.found[h]; wanted && !found {
			f.found[h] = true
			f.missing--
		}
	}
}

// searchShared looks in manifests that many tasks or reads can share.
func (f *chunkFinder) searchShared(manifests []*chunk.Manifest) {
	for _, m := range manifests {
		if !f.searchedShared[m] {
			f.searchedShared[m] = true
			f.searchManifest(m)
		}
	}
}

// searchResults looks in the results that a task folds or depends on.
func (f *chunkFinder) searchResults(s *scheduler.State, t *record.Task) {
	searchResultOf := func(id string) {
		if id == "" || f.missing == 0 {
			return
		}
		if input := s.InputOf(t, id); input != nil {
			f.searchManifest(input.LargeResult)
		}
	}
	searchResultOf(t.FoldOf)
	if t.Options != nil {
		for _, id := range t.Options.After {
			searchResultOf(id)
		}
	}
}

// searchNamespaces looks in the items of namespaces. It skips the names in searched, and adds the
// others.
func (f *chunkFinder) searchNamespaces(s *scheduler.State, names []string, searched map[string]bool) {
	for _, name := range names {
		if ns := s.Namespace(name); ns != nil && ns.ChunkedBytes > 0 && f.missing > 0 && !searched[name] {
			searched[name] = true
			s.StoredItems(name, 0, func(it record.Item, _ uint64) { f.searchManifest(it.Manifest) })
		}
	}
}
