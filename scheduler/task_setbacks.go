package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// maxSetbacks is the number of workers that a task remembers.
const maxSetbacks = 8

// setbacks has the workers on which attempts of a live task have failed, see task_fault.go.
type setbacks struct {
	list  []failedOn // one for each worker, the oldest first
	unfit uint8      // workers that were unfit since the last failure of the task, up to maxUnfit
	hold  hold
}

// failedOn is the last failure or fault of a task on a worker.
type failedOn struct {
	worker string
	at     int64 // log time; 0 if the failure is no evidence against the worker
	unfit  bool
	host   uint64 // machine of the worker; 0 if it is unknown, or if the attempt has used no retry
}

// The forms of a failedOn in a record.
const (
	plainSetback = iota
	unfitSetback
	hostSetback // the host follows
)

// hold says which workers a task avoids besides those that are set aside.
type hold uint8

const (
	notHeld    hold = iota
	heldByWork      // those with marks for its work
	heldByTask      // if all have marks, those on which it has failed itself
)

var noSetbacks setbacks // never changed

// setbacks returns the setbacks of a task. The caller must not change them if the list is empty.
func (t *TaskRecord) setbacks() *setbacks {
	if t.Options == nil || t.Options.setbacks == nil {
		return &noSetbacks
	}
	return t.Options.setbacks
}

func (t *TaskRecord) addSetback(f failedOn) {
	o := t.options()
	if o.setbacks == nil {
		o.setbacks = &setbacks{}
	}
	x := o.setbacks
	if f.unfit && !x.wasUnfit(f.worker) {
		x.unfit = min(x.unfit+1, maxUnfit)
	}
	x.list = slices.DeleteFunc(x.list, func(old failedOn) bool { return old.worker == f.worker })
	x.list = append(x.list[max(len(x.list)+1-maxSetbacks, 0):], f)
}

// inheritSetback lets a task that a client retries prefer another worker than the one on which from has failed. The
// client may have removed the cause, so a success elsewhere proves nothing.
func (t *TaskRecord) inheritSetback(from *TaskRecord, level uint64) {
	if level >= SickWorkers && from.State == Failed && from.Failures > 0 && from.Worker != "" {
		t.addSetback(failedOn{worker: from.Worker})
	}
}

// dropSetbacks removes the setbacks of a task that has ended.
func (t *TaskRecord) dropSetbacks() {
	if o := t.Options; o != nil && o.setbacks != nil {
		o.setbacks = nil
		if o.None() {
			t.Options = nil // as after decoding
		}
	}
}

func (x *setbacks) wasUnfit(worker string) bool {
	return slices.ContainsFunc(x.list, func(f failedOn) bool { return f.unfit && f.worker == worker })
}

// beginRound lets a retry try all workers again.
func (x *setbacks) beginRound() {
	x.unfit = 0
	for i := range x.list {
		x.list[i].unfit = false
	}
}

// workers returns the IDs in the list.
func (x *setbacks) workers() (ids []string) {
	for _, f := range x.list {
		ids = append(ids, f.worker)
	}
	return ids
}

// hosts returns the known hosts in the list, each once, the newest first.
func (x *setbacks) hosts() (hosts []uint64) {
	for _, f := range slices.Backward(x.list) {
		if f.host != 0 && !slices.Contains(hosts, f.host) {
			hosts = append(hosts, f.host)
		}
	}
	return hosts
}

func (x *setbacks) append(b []byte) []byte {
	b = append(b, x.unfit, byte(x.hold))
	b = wire.AppendUint(b, uint64(len(x.list)))
	for _, f := range x.list {
		b = wire.AppendString(b, f.worker)
		b = wire.AppendInt(b, f.at)
		switch {
		case f.unfit:
			b = append(b, unfitSetback)
		case f.host != 0:
			b = wire.AppendUint(append(b, hostSetback), f.host)
		default:
			b = append(b, plainSetback)
		}
	}
	return b
}

func readSetbacks(r *wire.Reader) *setbacks {
	x := &setbacks{unfit: r.Byte(), hold: hold(r.Byte())}
	for range r.Count() {
		f := failedOn{worker: r.String(), at: r.Int()}
		switch r.Byte() {
		case unfitSetback:
			f.unfit = true
		case hostSetback:
			f.host = r.Uint()
		}
		x.list = append(x.list, f)
	}
	return x
}

// workJob returns the job whose code the task runs, or "".
func (t *TaskRecord) workJob() string {
	if t.FoldOf != "" {
		return ""
	}
	return t.Job
}

// work returns the same for the tasks with the same job, token, needs and resources. The needs contain the handler or
// the kind of work.
func (t *TaskRecord) work() workID {
	h := hashText(hashText(hashBasis, t.workJob()), t.By)
	if t.Options == nil {
		return workID(h)
	}
	for _, need := range t.Options.Needs {
		h = hashText(h, need)
	}
	if r := t.Options.Requires; r != nil && !r.None() {
		h = hashText(h, string(appendAmounts(nil, r.Amounts)))
	}
	return workID(h)
}

// The constants of the hash FNV-1a.
const (
	hashBasis = 14695981039346656037
	hashPrime = 1099511628211
)

// hashText continues a hash with a text and its end.
func hashText(h uint64, text string) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * hashPrime
	}
	return h * hashPrime
}

// describeWork names the work of a task for people.
func (t *TaskRecord) describeWork() string {
	var kind, handler string
	if t.Options != nil {
		kind, handler = t.Options.Work, kinds.HandlerIn(t.Options.Needs)
	}
	switch {
	case t.workJob() != "":
		return "job " + t.Job
	case handler != "":
		return "handler " + handler
	case kind != "":
		return kinds.Name(kind).Plural()
	}
	return kinds.Cell.Plural()
}
