package reads

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// maxCopies is the number of copies of namespaces that the table remembers for all workers. A
// forgotten copy is sent again.
const maxCopies = 200_000

// loadingTime is added to the timeout that a worker gets. Review ends a late read long before, but
// the worker can still load the object and fill its cache, from which the next read gains.
const loadingTime = time.Minute

// Worker is the stream of a worker. The lock of its table guards it.
type Worker struct {
	id          string
	incarnation uint64
	slots       int
	push        func(*api.Instruction)
	reads       map[uint64]*read    // by their numbers
	copies      map[string]sentCopy // by namespace; the worker can have dropped them
}

// sentCopy is the last version of a namespace that a worker has got for reads.
type sentCopy struct {
	version uint64
	chunks  []*chunk.Manifest // of its large items
}

// Connect adds the stream of a worker. push queues an instruction, and must not block.
func (t *Table) Connect(h *api.Hello, push func(*api.Instruction)) *Worker {
	w := &Worker{id: h.Worker, incarnation: h.Incarnation, slots: int(h.ReadSlots), push: push, reads: map[uint64]*read{}, copies: map[string]sentCopy{}}
	t.mu.Lock()
	defer t.mu.Unlock()
	if w.slots > 0 { // a worker without slots for reads gets none
		t.workers[w.id] = w
	}
	return w
}

// Disconnect removes a stream. The next Review finds other workers for its reads.
func (t *Table) Disconnect(w *Worker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.workers[w.id] == w {
		delete(t.workers, w.id)
	}
}

// Applied forgets the copies of removed namespaces, because a new namespace of the same name counts
// its versions from 1 again. The caller holds the lock of the state.
func (t *Table) Applied(effects []record.Effect) {
	for i := range effects {
		if e := &effects[i]; e.Kind == record.NamespaceRemoved {
			t.forget(e.Namespace)
		}
	}
}

func (t *Table) forget(namespace string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.workers {
		delete(w.copies, namespace)
	}
}

// send gives a read to a worker.
func (t *Table) send(s *scheduler.State, n *record.Namespace, r *read, w *Worker) {
	if len(w.copies) > maxCopies/len(t.workers) {
		clear(w.copies)
	}
	v, load := r.version, w.updateCopy(s, n)
	t.setUse(r, use{reads: 1, bytes: len(r.work) + len(v.Body) + proto.Size(load)})
	t.lastNumber++
	r.worker, r.number, r.chunks = w, t.lastNumber, w.copies[n.Name].chunks
	w.reads[r.number] = r
	a := &api.Assign{
		Read:       r.number,
		Namespace:  n.Name,
		Load:       load,
		Work:       slices.Concat(r.work, v.Body), // concatenated messages decode as one
		Timeout:    int64(r.timeout + loadingTime),
		Kind:       string(kinds.Program),
		Deployment: v.Pattern,
		Attached:   v.attached,
		Resources:  v.resources,
		Grants:     v.grants,
		By:         v.By,
		Cluster:    s.Cluster(),

		// Workers of release 0.11 and stored programs ask for an upgrade without these flags.
		MayBlameWorker: true,
		MayRemove:      true,
		MayTie:         true,
		MayRenumber:    true,
	}
	w.push(&api.Instruction{Do: &api.Instruction_Assign{Assign: a}})
}

// updateCopy returns the items that the worker's copy of a namespace lacks, or nil if it is
// current.
func (w *Worker) updateCopy(s *scheduler.State, n *record.Namespace) *api.Load {
	had, known := w.copies[n.Name]
	if known && had.version == n.Version {
		return nil
	}
	load, sent := &api.Load{Version: n.Version}, sentCopy{version: n.Version}
	// Changes alone cannot express a removal, so they suffice only if the copy is not older than
	// Cleared, the version in which an item was last removed.
	if had.version >= n.Cleared {
		load.Since = had.version
	}
	s.StoredItems(n.Name, 0, func(it record.Item, version uint64) {
		if it.Manifest != nil {
			sent.chunks = append(sent.chunks, it.Manifest)
		}
		if version > load.Since {
			load.Items = append(load.Items, &api.Item{Key: it.Key, Value: it.Value, Version: version, Parts: transfer.EncodeManifest(it.Manifest)})
		}
	})
	w.copies[n.Name] = sent
	return load
}

// withdraw takes a read from its worker, if it has one.
func (r *read) withdraw() {
	if w := r.worker; w != nil {
		w.push(&api.Instruction{Do: &api.Instruction_EndRead{EndRead: r.number}})
		delete(w.reads, r.number)
		r.worker = nil
	}
}

// TakeReports handles the reports of reads, and returns the other reports.
func (t *Table) TakeReports(w *Worker, reports []*api.Complete) []*api.Complete {
	isRead := func(c *api.Complete) bool { return c.GetRead() != 0 }
	if !slices.ContainsFunc(reports, isRead) {
		return reports
	}
	t.update(func(s *scheduler.State) {
		for _, c := range reports {
			if r := w.reads[c.GetRead()]; r != nil {
				t.takeReport(s, r, c)
			}
		}
	})
	return slices.DeleteFunc(reports, isRead)
}

func (t *Table) takeReport(s *scheduler.State, r *read, c *api.Complete) {
	w := r.worker
	delete(w.reads, r.number)
	r.worker, r.unfit = nil, nil
	switch c.Ending {
	case api.Ending_SUCCESS, api.Ending_FAILURE, api.Ending_PERMANENT:
		if !r.hasOldCode(s) { // otherwise read again: old code could have seen the fields of new code
			t.answer(r, r.outcomeOf(c, w.id))
			return
		}
	case api.Ending_INCOMPLETE: // the worker lacks the content, so the next try sends all of it
		delete(w.copies, r.Namespace)
	case api.Ending_UNFIT: // this worker cannot run the read
		r.avoided, r.unfit = append(r.avoided, w), r.outcomeOf(c, w.id)
	default:
		r.avoided, r.obstacle = append(r.avoided, w), fmt.Sprintf("worker %s has returned it: %.500s", w.id, c.Cause)
	}
	t.place(s, r)
}

// Inputs returns the namespaces and large values that a worker needs for its present reads.
func (t *Table) Inputs(worker string) (namespaces []string, manifests []*chunk.Manifest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.workers[worker]
	if w == nil {
		return nil, nil
	}
	for _, r := range w.reads {
		namespaces = append(namespaces, r.Namespace)
		manifests = append(manifests, r.version.Attached.Manifests()...)
		manifests = append(manifests, r.chunks...)
	}
	return namespaces, manifests
}
