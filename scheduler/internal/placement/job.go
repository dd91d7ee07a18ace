package placement

// A job can limit the number of its running tasks, or be held, so that no task starts. The tasks of
// such a job have subqueues of their own (see bucket.go), which Next does not see while the job's
// limiter is blocked. A job can span queues and keys. Jobs without a limit are unknown here, and
// the Store keeps nothing about jobs.

// JobLimit is the limit that the tasks of a job share. The zero value is no limit.
type JobLimit struct {
	Job         string
	Concurrency uint32 // attempts that can be booked at the same time
	Held        bool   // no attempt can be booked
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
		j.limiter = limiter{job: j, blocked: limit.Held}
		p.jobs[limit] = j
	}
	return j
}

// leaveJob takes a subqueue out of its job, and removes the job if it has no other one.
func (p *Placement) leaveJob(sub *subqueue) {
	j := sub.job
	j.subqueues = without(j.subqueues, sub)
	if len(j.subqueues) == 0 {
		delete(p.jobs, JobLimit{Job: j.name, Concurrency: j.limits.Concurrency, Held: j.held})
	}
}

// isHeld reports whether the job is held. The receiver can be nil.
func (j *job) isHeld() bool { return j != nil && j.held }

// isBlockedByJob reports whether the subqueue belongs to a job that is held or at its limit.
func (sub *subqueue) isBlockedByJob() bool { return sub.job != nil && sub.job.limiter.blocked }

// countBlockedByJobs returns the number of candidates that their job blocks, without those that
// their key blocks too.
func (q *Queue) countBlockedByJobs() (n int) {
	for _, sub := range q.subqueues {
		if sub.isBlockedByJob() {
			for _, b := range sub.ready {
				n += len(b.candidates)
			}
		}
	}
	return n
}

// SetJobLimit replaces the limit of a task that has joined. A candidate stays a candidate. A booked
// task counts for the new limit, even if the job then exceeds that limit.
func (p *Placement) SetJobLimit(task *Task, limit JobLimit, booked bool) {
	subKey := task.bucket.subqueue.key()
	oldJob, newJob := subKey.job, p.openJob(limit)
	if oldJob == newJob {
		return
	}
	if booked && oldJob != nil {
		p.endAttempt(&oldJob.limiter)
	}
	if booked && newJob != nil {
		p.startAttempt(&newJob.limiter)
	}
	subKey.job = newJob
	p.move(task, p.openBucket(subKey, task.bucket.key))
}
