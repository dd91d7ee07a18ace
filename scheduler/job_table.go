package scheduler

// jobTable finds jobs by their ID. Open jobs are in memory, and finished ones only in the records.
type jobTable struct {
	rec   Records
	open  map[string]*Job
	dirty []*Job // the jobs that Settle must write
}

// find returns an open or finished job, or nil.
func (l *jobTable) find(id string) *Job {
	if j := l.open[id]; j != nil {
		return j
	}
	b := l.rec.Get("h/" + id)
	if b == nil {
		return nil
	}
	j, err := decodeJob(b)
	if err != nil {
		panic("scheduler: finished job: " + err.Error())
	}
	return j
}

// touch marks a job that the current command changes.
func (l *jobTable) touch(j *Job) {
	if !j.dirty {
		j.dirty = true
		l.dirty = append(l.dirty, j)
	}
}
