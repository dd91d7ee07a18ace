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

// A worker keeps copies of objects that only reads use. The table remembers which version of each
// copy it has sent, so that the next read brings only the changed items.

// maxCopies is the number of copies of namespaces that the table remembers for all workers. A
// forgotten copy is sent again.
const maxCopies = 200_000

// loadingTime is added to the timeout that a worker gets. Review ends a late read at its real
// timeout, but the worker can go on to load the object, so that the next read finds it in the
// cache.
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
func (t *Table) Connect(hello *api.Hello, push func(*api.Instruction)) *Worker {
	worker := &Worker{id: hello.Worker, incarnation: hello.Incarnation, slots: int(hello.ReadSlots), push: push,
		reads: map[uint64]*read{}, copies: map[string]sentCopy{}}
	t.mu.Lock()
	defer t.mu.Unlock()
	if worker.slots > 0 { // a worker without slots for reads gets none
		t.workers[worker.id] = worker
	}
	return worker
}

// Disconnect removes a stream. The next Review finds other workers for its reads.
func (t *Table) Disconnect(worker *Worker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.workers[worker.id] == worker {
		delete(t.workers, worker.id)
	}
}

// Applied forgets the copies of removed namespaces, because a new namespace of the same name counts
// its versions from 1 again. The caller holds the lock of the state.
func (t *Table) Applied(effects []record.Effect) {
	for i := range effects {
		if effect := &effects[i]; effect.Kind == record.NamespaceRemoved {
			t.forgetCopies(effect.Namespace)
		}
	}
}

func (t *Table) forgetCopies(namespace string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, worker := range t.workers {
		delete(worker.copies, namespace)
	}
}

// send gives a read to a worker.
func (t *Table) send(state *scheduler.State, ns *record.Namespace, r *read, worker *Worker) {
	if len(worker.copies) > maxCopies/len(t.workers) {
		clear(worker.copies)
	}
	deployed := r.version
	load := worker.updateCopy(state, ns)
	t.setUsage(r, usage{reads: 1, bytes: len(r.work) + len(deployed.Body) + proto.Size(load)})
	t.lastNumber++
	r.worker, r.number = worker, t.lastNumber
	r.chunks = worker.copies[ns.Name].chunks
	worker.reads[r.number] = r
	assignment := &api.Assign{
		Read:       r.number,
		Namespace:  ns.Name,
		Load:       load,
		Work:       slices.Concat(r.work, deployed.Body), // concatenated messages decode as one
		Timeout:    int64(r.timeout + loadingTime),
		Kind:       string(kinds.Program),
		Deployment: deployed.Pattern,
		Attached:   deployed.attached,
		Resources:  deployed.resources,
		Grants:     deployed.grants,
		By:         deployed.By,
		Cluster:    state.Cluster(),
	}
	worker.push(&api.Instruction{Do: &api.Instruction_Assign{Assign: assignment}})
}

// updateCopy returns the items that the worker's copy of a namespace lacks, or nil if it is
// current.
func (w *Worker) updateCopy(state *scheduler.State, ns *record.Namespace) *api.Load {
	old, known := w.copies[ns.Name]
	if known && old.version == ns.Version {
		return nil
	}
	load := &api.Load{Version: ns.Version}
	updated := sentCopy{version: ns.Version}
	// Changes alone cannot express a removal, so they suffice only if the copy is not older than
	// Cleared, the version in which an item was last removed.
	if old.version >= ns.Cleared {
		load.Since = old.version
	}
	// Visit all items, because the worker may also need the chunks of the unchanged ones.
	state.StoredItems(ns.Name, 0, func(item record.Item, version uint64) {
		if item.Manifest != nil {
			updated.chunks = append(updated.chunks, item.Manifest)
		}
		if version > load.Since {
			load.Items = append(load.Items, &api.Item{Key: item.Key, Value: item.Value, Version: version, Parts: transfer.EncodeManifest(item.Manifest)})
		}
	})
	w.copies[ns.Name] = updated
	return load
}

// withdraw tells the worker of a read, if there is one, that nobody waits for its report.
func (r *read) withdraw() {
	if worker := r.worker; worker != nil {
		worker.push(&api.Instruction{Do: &api.Instruction_EndRead{EndRead: r.number}})
		delete(worker.reads, r.number)
		r.worker = nil
	}
}

// TakeReports handles the reports of reads, and returns the other reports.
func (t *Table) TakeReports(worker *Worker, reports []*api.Complete) []*api.Complete {
	isRead := func(report *api.Complete) bool { return report.GetRead() != 0 }
	if !slices.ContainsFunc(reports, isRead) {
		return reports
	}
	t.withLocks(func(state *scheduler.State) {
		for _, report := range reports {
			if r := worker.reads[report.GetRead()]; r != nil {
				t.takeReport(state, r, report)
			}
		}
	})
	return slices.DeleteFunc(reports, isRead)
}

// takeReport answers a read with the report of its worker, or else assigns the read again.
func (t *Table) takeReport(state *scheduler.State, r *read, report *api.Complete) {
	worker := r.worker
	delete(worker.reads, r.number)
	r.worker, r.unfitOutcome = nil, nil
	switch report.Ending {
	case api.Ending_SUCCESS, api.Ending_FAILURE, api.Ending_PERMANENT:
		if !r.hasOldCode(state) { // otherwise read again: old code could have seen the fields of new code
			t.answer(r, r.outcomeOf(report, worker.id))
			return
		}
	case api.Ending_INCOMPLETE: // the worker lacks the content, so the next try sends all of it
		delete(worker.copies, r.Namespace)
	case api.Ending_UNFIT: // this worker cannot run the read
		r.avoided = append(r.avoided, worker)
		r.unfitOutcome = r.outcomeOf(report, worker.id)
	default:
		r.avoided = append(r.avoided, worker)
		r.obstacle = fmt.Sprintf("worker %s has returned it: %.500s", worker.id, report.Cause)
	}
	t.assign(state, r)
}

// Inputs returns the namespaces and large values that a worker needs for its present reads.
func (t *Table) Inputs(workerID string) (namespaces []string, manifests []*chunk.Manifest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	worker := t.workers[workerID]
	if worker == nil {
		return nil, nil
	}
	for _, r := range worker.reads {
		namespaces = append(namespaces, r.Namespace)
		manifests = append(manifests, r.version.Attached.Manifests()...)
		manifests = append(manifests, r.chunks...)
	}
	return namespaces, manifests
}
