package scheduler

import (
	"cmp"
	"slices"
)

// PipelineJob is a job in the pipeline of another one.
type PipelineJob struct {
	*Job
	Precedes bool // it is that job, or an earlier one
}

// Of returns the pipeline of a job: its earlier and later jobs, and what those need in turn. Each one follows its earlier jobs.
// The search takes at most limit later jobs. sees selects the jobs that the caller knows.
func (p *Pipelines) Of(j *Job, limit int, sees func(*Job) bool) []PipelineJob {
	w := p.newWalk(sees)
	w.addWithEarlier(j, true)
	for later := []*Job{j}; len(later) > 0 && limit > 0; later = later[1:] {
		for _, next := range w.laterJobs(later[0]) {
			if w.seen[next.ID] || limit == 0 {
				continue
			}
			limit--
			w.addWithEarlier(next, false)
			later = append(later, next)
		}
	}
	return w.list
}

// ToRetry returns the jobs that a retry of one must include, so that its pipeline can succeed: those that Of finds from this job,
// and from each further one that has not succeeded. It leaves out a later job that a user has cancelled, and what follows it.
// Each job follows its earlier jobs.
func (p *Pipelines) ToRetry(j *Job, sees func(*Job) bool) []PipelineJob {
	w := p.newWalk(sees)
	w.addWithEarlier(j, true)
	followed := map[string]bool{}
	var follow func(*Job)
	follow = func(earlier *Job) {
		if followed[earlier.ID] {
			return
		}
		followed[earlier.ID] = true
		for _, next := range w.laterJobs(earlier) {
			if w.seen[next.ID] || w.mayJoin(next) {
				w.addWithEarlier(next, false)
				follow(next)
			}
		}
	}
	follow(j)
	for i := 0; i < len(w.list); i++ { // follow extends the list
		if x := w.list[i]; x.needsRetry() {
			follow(x.Job)
		}
	}
	return slices.DeleteFunc(w.list, func(x PipelineJob) bool { return x.ID != j.ID && x.hasSucceeded() })
}

func (j *Job) needsRetry() bool { return j.Cancelled || j.Failed+j.FoldFailed > 0 }

// walk collects the jobs of a pipeline.
type walk struct {
	*Pipelines
	sees func(*Job) bool
	seen map[string]bool
	list []PipelineJob
}

func (p *Pipelines) newWalk(sees func(*Job) bool) *walk {
	return &walk{Pipelines: p, sees: sees, seen: map[string]bool{}}
}

func (w *walk) addWithEarlier(j *Job, precedes bool) {
	if w.seen[j.ID] {
		return
	}
	w.seen[j.ID] = true
	for _, e := range j.earlierJobs() {
		if earlier := w.earlierJob(e); earlier != nil && w.sees(earlier) {
			w.addWithEarlier(earlier, precedes)
		}
	}
	w.list = append(w.list, PipelineJob{j, precedes})
}

// laterJobs returns the stages that name a job, the oldest first.
func (w *walk) laterJobs(j *Job) (list []*Job) {
	for _, l := range w.linksFrom(j) {
		if later := w.jobs.find(l.later); w.sees(later) {
			list = append(list, later)
		}
	}
	slices.SortStableFunc(list, func(a, b *Job) int { return cmp.Compare(a.Created, b.Created) })
	return list
}

// mayJoin reports whether a retry may take a later job. It would also resume the earlier jobs of that one, so
// none of those that it has not found yet must be cancelled by a user.
func (w *walk) mayJoin(j *Job) bool {
	checked := map[string]bool{}
	var isGivenUp func(*Job) bool
	isGivenUp = func(x *Job) bool {
		if x == nil || w.seen[x.ID] || checked[x.ID] {
			return false
		}
		checked[x.ID] = true
		cancelledByUser := x.Cancelled && !x.Stop.Reached && x.Begin != BeginFailed
		return cancelledByUser || slices.ContainsFunc(x.earlierJobs(), func(e EarlierJob) bool { return isGivenUp(w.earlierJob(e)) })
	}
	return !isGivenUp(j)
}
