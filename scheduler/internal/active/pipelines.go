package active

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A stage is a job that names earlier jobs, and jobs that are joined in this way form a pipeline.
// The result and the created files of an input are its product. Each pair of jobs has a link:
//
//	jl/<earlier>/<later>   a link, for as long as the later job is kept
//
// A link holds the earlier job and its tasks until the later one has succeeded, because a retry can
// need them again. [Pipelines.Look] has the rules for the tasks of a stage.

// Pipelines has the links between jobs, and answers the leader's questions about them.
type Pipelines struct {
	rec   record.Records
	tasks Tasks
	jobs  *Jobs
	holds map[string]int // number of the links that hold each job
}

// NewPipelines returns a table without links.
func NewPipelines(rec record.Records, tasks Tasks, jobs *Jobs) Pipelines {
	return Pipelines{rec: rec, tasks: tasks, jobs: jobs, holds: map[string]int{}}
}

// Load counts the links that hold each job.
func (p *Pipelines) Load() error { return record.LoadEach(p.rec, linkPrefix, p.load) }

func (p *Pipelines) load(b []byte) error {
	l, err := decodeJobLink(b)
	if l.holds {
		p.holds[l.earlier]++
	}
	return err
}

// OpenAllowed checks the earlier jobs of a new job. They exist before it, so there are no cycles.
func (p *Pipelines) OpenAllowed(c *record.OpenJob, level uint64) record.Result {
	switch {
	case len(c.Earlier) > 0 && level < since.StagedJobs:
		return record.Refuse(record.Invalid, "jobs can have earlier jobs only from feature level %d on", since.StagedJobs)
	case len(c.Earlier) > record.MaxEarlierJobs:
		return record.Refuse(record.Limit, "the job names %d earlier jobs, the limit is %d", len(c.Earlier), record.MaxEarlierJobs)
	}
	if !slices.IsSortedFunc(c.Earlier, func(a, b record.EarlierJob) int { return cmp.Compare(a.Use, b.Use) }) {
		return record.Refuse(record.Invalid, "the earlier jobs are not in the order of their uses")
	}
	var joined *record.Job
	for _, e := range c.Earlier {
		j := p.jobs.Find(e.ID)
		switch {
		case e.Use < record.FromEach || e.Use > record.AfterAll || e.Created != 0:
			return record.Refuse(record.Invalid, "the use of job %s is unknown", e.ID)
		case j == nil:
			return record.Refuse(record.NotFound, "there is no job %s", e.ID)
		case j.LacksEnd():
			return record.Refuse(record.Conflict, "job %s lacks the end of its input, so no job can follow it: "+
				"wait until its command has submitted all inputs, or repeat that command with --id %[1]s", e.ID)
		case e.Use != record.AfterAll && !j.IsMap():
			return record.Refuse(record.Invalid, "job %s is no map, so it has no results for inputs", e.ID)
		case e.Use != record.FromEach:
		case joined != nil && joined.Inputs != j.Inputs:
			return record.Refuse(record.Invalid, "job %s has %d inputs and job %s has %d, so farm cannot pair them", joined.ID, joined.Inputs, j.ID, j.Inputs)
		default:
			joined = j
		}
	}
	return record.Result{Code: record.OK}
}

// Link makes a new job a stage.
func (p *Pipelines) Link(j *record.Job, earlier []record.EarlierJob) {
	if len(earlier) == 0 {
		return
	}
	j.Stage = &record.JobStage{Earlier: slices.Clone(earlier)}
	for i, e := range earlier {
		l := jobLink{earlier: e.ID, later: j.ID, created: p.jobs.Find(e.ID).Created, holds: true}
		j.Stage.Earlier[i].Created = l.created
		if p.rec.Get(l.key()) == nil { // a stage can use one job in two ways
			p.rec.Put(l.key(), l.record())
			p.holds[e.ID]++
		}
	}
}

// RecordCause sets JobStage.Cause of a job that ends. That is the earlier job which is to blame for
// its skipped inputs, or empty if it has none, or has failures of its own.
func (p *Pipelines) RecordCause(j *record.Job) {
	if j.Stage == nil {
		return
	}
	j.Stage.Cause = ""
	hasOwnFailure := j.Failed-j.CancelledTasks > j.Stage.SkippedTasks
	if j.Stage.Skipped == 0 || hasOwnFailure {
		return
	}
	for _, e := range j.Stage.Earlier {
		earlier := p.earlierJob(e)
		// Disturbed means that the total of the job's fold is known to be wrong.
		if earlier.NeedsRetry() || earlier.Disturbed() {
			j.Stage.Cause = earlier.FirstCause()
			return
		}
	}
}

// Release ends the holds of a job that no retry can open again.
func (p *Pipelines) Release(j *record.Job) {
	for _, e := range j.EarlierJobs() {
		// This link does not hold, and replaces the stored one that does.
		l := jobLink{earlier: e.ID, later: j.ID, created: e.Created}
		if !mustJobLink(p.rec.Get(l.key())).holds {
			continue
		}
		p.rec.Put(l.key(), l.record())
		p.holds[e.ID]--
		if p.holds[e.ID] == 0 {
			delete(p.holds, e.ID)
		}
	}
}

// Unlink removes the links of a job whose record goes.
func (p *Pipelines) Unlink(j *record.Job) {
	p.Release(j)
	for _, e := range j.EarlierJobs() {
		p.rec.Delete((&jobLink{earlier: e.ID, later: j.ID}).key())
	}
}

// IsHeld reports whether a later job may still need a job and its tasks.
func (p *Pipelines) IsHeld(job string) bool { return p.holds[job] > 0 }

// HoldsTask reports whether an ID is that of a task in a job that is held. It reads no record.
func (p *Pipelines) HoldsTask(id string) bool {
	return len(p.holds) > 0 && p.IsHeld(jobOfInput(id))
}

// jobOfInput returns the job in the ID of a map's task, or of a task that replaces one. For both
// "sweep.40" and "sweep.40/3/r1" that is "sweep".
func jobOfInput(id string) string {
	batch, _, _ := strings.Cut(id, "/")
	return batch[:max(strings.LastIndexByte(batch, '.'), 0)]
}

// RemovalAllowed checks that no stage holds a job.
func (p *Pipelines) RemovalAllowed(j *record.Job) record.Result {
	if !p.IsHeld(j.ID) {
		return record.Result{Code: record.OK}
	}
	links := p.linksFrom(j)
	later := links[slices.IndexFunc(links, func(l jobLink) bool { return l.holds })].later
	if p.jobs.open[later] != nil {
		return record.Refuse(record.Conflict, "job %s needs job %s, and has not ended: wait for it, or cancel and remove it first", later, j.ID)
	}
	return record.Refuse(record.Conflict, `job %s needs job %s for a retry: "farm job remove %[1]s" must come first`, later, j.ID)
}

// linksFrom returns the links to the stages that name a job.
func (p *Pipelines) linksFrom(j *record.Job) (links []jobLink) {
	p.rec.Scan(linkPrefix+j.ID+"/", "", func(_ string, b []byte) bool {
		if l := mustJobLink(b); l.created == j.Created {
			links = append(links, l)
		}
		return true
	})
	return links
}

// earlierJob returns the job that a stage names. It returns nil if the farm no longer has that job,
// which is possible only after the stage has succeeded.
func (p *Pipelines) earlierJob(e record.EarlierJob) *record.Job {
	if j := p.jobs.Find(e.ID); j != nil && j.Created == e.Created {
		return j
	}
	return nil
}

const linkPrefix = "jl/"

// jobLink is the record of a link.
type jobLink struct {
	earlier, later string
	created        int64 // of the earlier job
	holds          bool
}

func (l *jobLink) key() string { return linkPrefix + l.earlier + "/" + l.later }

func (l *jobLink) record() []byte {
	b := wire.AppendString(wire.AppendString([]byte{record.RecordVersion}, l.earlier), l.later)
	return wire.AppendBool(wire.AppendInt(b, l.created), l.holds)
}

func decodeJobLink(b []byte) (jobLink, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return jobLink{}, &record.VersionError{What: "link between jobs", Got: v, Want: record.RecordVersion}
	}
	l := jobLink{earlier: r.String(), later: r.String(), created: r.Int(), holds: r.Bool()}
	return l, r.Done()
}

func mustJobLink(b []byte) jobLink {
	l, err := decodeJobLink(b)
	if err != nil {
		panic("scheduler: link between jobs: " + err.Error())
	}
	return l
}

// PipelineJob is a job in the pipeline of another one.
type PipelineJob struct {
	*record.Job
	Precedes bool // it is that job, or an earlier one
}

// Of returns the pipeline of a job: its earlier and later jobs, and what those need in turn. Each
// one follows its earlier jobs. The search takes at most limit later jobs. sees selects the jobs
// that the caller knows.
func (p *Pipelines) Of(j *record.Job, limit int, sees func(*record.Job) bool) []PipelineJob {
	w := p.newWalk(sees)
	w.addWithEarlier(j, true)
	for later := []*record.Job{j}; len(later) > 0 && limit > 0; later = later[1:] {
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

// ToRetry returns the jobs that a retry of one must include, so that its pipeline can succeed:
// those that Of finds from this job, and from each further one that has not succeeded. It leaves
// out a later job that a user has cancelled, and what follows it. Each job follows its earlier
// jobs.
func (p *Pipelines) ToRetry(j *record.Job, sees func(*record.Job) bool) []PipelineJob {
	w := p.newWalk(sees)
	w.addWithEarlier(j, true)
	followed := map[string]bool{}
	var follow func(*record.Job)
	follow = func(earlier *record.Job) {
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
		if x := w.list[i]; x.NeedsRetry() {
			follow(x.Job)
		}
	}
	return slices.DeleteFunc(w.list, func(x PipelineJob) bool { return x.ID != j.ID && x.HasSucceeded() })
}

// walk collects the jobs of a pipeline.
type walk struct {
	*Pipelines
	sees func(*record.Job) bool
	seen map[string]bool
	list []PipelineJob
}

func (p *Pipelines) newWalk(sees func(*record.Job) bool) *walk {
	return &walk{Pipelines: p, sees: sees, seen: map[string]bool{}}
}

func (w *walk) addWithEarlier(j *record.Job, precedes bool) {
	if w.seen[j.ID] {
		return
	}
	w.seen[j.ID] = true
	for _, e := range j.EarlierJobs() {
		if earlier := w.earlierJob(e); earlier != nil && w.sees(earlier) {
			w.addWithEarlier(earlier, precedes)
		}
	}
	w.list = append(w.list, PipelineJob{j, precedes})
}

// laterJobs returns the stages that name a job, the oldest first.
func (w *walk) laterJobs(j *record.Job) (list []*record.Job) {
	for _, l := range w.linksFrom(j) {
		if later := w.jobs.Find(l.later); w.sees(later) {
			list = append(list, later)
		}
	}
	slices.SortStableFunc(list, func(a, b *record.Job) int { return cmp.Compare(a.Created, b.Created) })
	return list
}

// mayJoin reports whether a retry may take a later job. The retry would also resume the earlier
// jobs of j. So a user must have cancelled neither j nor any of its earlier jobs that the walk has
// not found yet.
func (w *walk) mayJoin(j *record.Job) bool {
	checked := map[string]bool{}
	var isGivenUp func(*record.Job) bool
	isGivenUp = func(x *record.Job) bool {
		if x == nil || w.seen[x.ID] || checked[x.ID] {
			return false
		}
		checked[x.ID] = true
		cancelledByUser := x.Cancelled && !x.Stop.Reached && x.Begin != record.BeginFailed
		return cancelledByUser || slices.ContainsFunc(x.EarlierJobs(), func(e record.EarlierJob) bool { return isGivenUp(w.earlierJob(e)) })
	}
	return !isGivenUp(j)
}
