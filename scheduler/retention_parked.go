package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// parkedTasks counts the parked tasks of each queue. A parked task is a failed task that is kept,
// so that it can be retried or removed:
//
//	P            marks a farm that counts them, which is each farm that has an ID
//	P/<queue>    the number of parked tasks, if it is not 0
type parkedTasks struct {
	rec     Records
	byQueue map[string]uint64
}

// parkedMark is the key of the record that marks a farm that counts parked tasks.
const parkedMark = "P"

func parkedKey(queue string) string { return "P/" + queue }

// parked reports whether a finished task is parked.
func (t *TaskRecord) parked() bool {
	hasFailed := t.State == Failed && t.Kind == Run
	return hasFailed && t.handling == Unhandled && !t.Answered() && !t.OnlySkipped()
}

// add adds by, which is 1 or -1, to the number of parked tasks if the finished task t is parked.
func (p *parkedTasks) add(t *TaskRecord, by int) {
	if !t.parked() {
		return
	}
	name := t.Options.queue()
	n := p.byQueue[name] + uint64(by)
	if n == 0 {
		delete(p.byQueue, name)
		p.rec.Delete(parkedKey(name))
		return
	}
	p.byQueue[name] = n
	p.rec.Put(parkedKey(name), wire.AppendUint([]byte{recordVersion}, n))
}

func (p *parkedTasks) load() (err error) {
	p.rec.Scan(parkedKey(""), "", func(key string, b []byte) bool {
		r := wire.NewReader(b)
		if v := r.Byte(); v != recordVersion {
			err = &VersionError{"record of parked tasks", v, recordVersion}
			return false
		}
		p.byQueue[key[len(parkedKey("")):]] = r.Uint()
		err = r.Done()
		return err == nil
	})
	return err
}

// queues returns the names of the queues with parked tasks, sorted.
func (p *parkedTasks) queues() []string {
	out := make([]string, 0, len(p.byQueue))
	for name := range p.byQueue { // sorted below
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}
