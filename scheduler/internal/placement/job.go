package placement

// The tasks of a job with a limit have subqueues of their own, which leave their heaps while the
// job is at its limit. A job can span queues and keys. Jobs without a limit are unknown here, and
// no job has a durable part.

// JobLimit is the limit that the tasks of a job share. The zero value is no limit.
type JobLimit struct {
	Job         string
	Concurrency uint32 // attempts that can be booked at the same time
	Held        bool   // none can be booked
}

// job has the tasks with the same JobLimit.
type job struct {
	name      string
	held      bool
	limits    Limits
	limiter   limiter
	subqueues []*subqueue
}

// openJob returns a job, and creates it if necessary. It returns nil for no limit.
func (p *Placement) openJob(limit JobLimit) *job {
	if limit.Concurrency == 0 && !limit.Held {
		return nil
	}
	j := p.jobs[limit]
	if j == nil {
		j = &job{name: limit.Job, held: limit.Held, limits: Limits{Concurrency: limit.Concurrency}}
		j.limiter.job, j.limiter.blocked = j, limit.Held
		p.jobs[limit] = j
	}
	return j
}

// leaveJob takes a subqueue out of its job, and removes the job if it has no other one.
func (p *Placement) leaveJob(sub *subqueue) {
	j := sub.job
	j.subqueues = without(j.subqueues, sub)
	if len(j.subqueues) == 0 {
		delete(p.jobs, JobLimit{j.name, j.limits.Concurrency, j.held})
	}
}

// isHeld reports whether no task of the job can start. j can be nil.
func (j *job) isHeld() bool { return j != nil && j.held }

// heldByJob reports whether the subqueue belongs to a job that is at its limit.
func (sub *subqueue) heldByJob() bool { return sub.job != nil && sub.job.limiter.blocked }

// heldByJobs returns the number of candidates that the limit of their job holds back, and not that
// of their key.
func (q *Queue) heldByJobs() (n int) {
	for _, sub := range q.subqueues {
		if sub.heldByJob() {
			for _, b := range sub.ready {
				n += len(b.candidates)
			}
		}
	}
	return n
}

// SetJobLimit replaces the limit of a task that has joined. It stays a candidate if it was. A
// booked task counts for the new limit, even if it exceeds it.
func (p *Placement) SetJobLimit(t *Task, limit JobLimit, booked bool) {
	from, to := t.bucket.subqueue, p.openJob(limit)
	if from.job == to {
		return
	}
	if booked && from.job != nil {
		p.endAttempt(&from.job.limiter)
	}
	if booked && to != nil {
		p.startAttempt(&to.limiter)
	}
	p.move(t, p.openBucket(subqueueKey{queue: from.queue, needs: from.needs, requirement: from.requirement, job: to, share: from.share}, t.bucket.key))
}
