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
// A link holds the earlier job: the farm keeps that job and its tasks until the later one has
// succeeded, because a retry can need them again. [Pipelines.Look] has the rules for the tasks of a
// stage.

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
	link, err := decodeJobLink(b)
	if link.holds {
		p.holds[link.earlier]++
	}
	return err
}

// OpenAllowed checks the earlier jobs of a new job. They exist before it, so there are no cycles.
func (p *Pipelines) OpenAllowed(cmd *record.OpenJob, level uint64) record.Result {
	byUse := func(a, b record.EarlierJob) int { return cmp.Compare(a.Use, b.Use) }
	switch {
	case len(cmd.Earlier) > 0 && level < since.StagedJobs:
		return record.Refuse(record.Invalid, "jobs can have earlier jobs only from feature level %d on", since.StagedJobs)
	case len(cmd.Earlier) > record.MaxEarlierJobs:
		return record.Refuse(record.Limit, "the job names %d earlier jobs, the limit is %d", len(cmd.Earlier), record.MaxEarlierJobs)
	case cmd.Shape != record.Paired && level < since.ShapedStages:
		return record.Refuse(record.Invalid, "stages can group and spread only from feature level %d on", since.ShapedStages)
	case cmd.Shape != record.Paired && (cmd.Shape > record.Grouped || len(cmd.Earlier) == 0 || cmd.Earlier[0].Use != record.FromEach):
		return record.Refuse(record.Invalid, "only a stage that takes the inputs of an earlier job can group or spread them")
	case !slices.IsSortedFunc(cmd.Earlier, byUse):
		return record.Refuse(record.Invalid, "the earlier jobs are not in the order of their uses")
	}
	var paired *record.Job // the last job with the use FromEach
	for _, ref := range cmd.Earlier {
		earlier := p.jobs.Find(ref.ID)
		if r := earlierJobAllowed(ref, earlier); r.Code != record.OK {
			return r
		}
		if ref.Use != record.FromEach || cmd.Shape != record.Paired {
			continue
		}
		// Each input of the stage gets the product at its position from all these jobs.
		if paired != nil && paired.Inputs != earlier.Inputs {
			return record.Refuse(record.Invalid, "job %s has %d inputs and job %s has %d, so farm cannot pair them", paired.ID, paired.Inputs, earlier.ID, earlier.Inputs)
		}
		paired = earlier
	}
	return record.Result{Code: record.OK}
}

// earlierJobAllowed checks one reference to an earlier job. The job is nil if it does not exist.
func earlierJobAllowed(ref record.EarlierJob, earlier *record.Job) record.Result {
	isKnownUse := record.FromEach <= ref.Use && ref.Use <= record.AfterAll
	switch {
	case !isKnownUse || ref.Created != 0: // only Link sets Created
		return record.Refuse(record.Invalid, "the use of job %s is unknown", ref.ID)
	case earlier == nil:
		return record.Refuse(record.NotFound, "there is no job %s", ref.ID)
	case earlier.LacksEnd():
		return record.Refuse(record.Conflict, "job %s lacks the end of its input, so no job can follow it: "+
			"wait until its command has submitted all inputs, or repeat that command with --id %[1]s", ref.ID)
	case ref.Use != record.AfterAll && !earlier.IsMap():
		return record.Refuse(record.Invalid, "job %s is no map, so it has no results for inputs", ref.ID)
	}
	return record.Result{Code: record.OK}
}

// Link makes a new job a stage, and links its earlier jobs to it.
func (p *Pipelines) Link(job *record.Job, cmd *record.OpenJob) {
	if len(cmd.Earlier) == 0 {
		return
	}
	job.Stage = &record.JobStage{Earlier: slices.Clone(cmd.Earlier), Shape: cmd.Shape}
	for i, ref := range cmd.Earlier {
		link := jobLink{earlier: ref.ID, later: job.ID, created: p.jobs.Find(ref.ID).Created, holds: true}
		job.Stage.Earlier[i].Created = link.created
		if p.rec.Get(link.key()) == nil { // a stage can use one job in two ways
			p.rec.Put(link.key(), link.encode())
			p.holds[ref.ID]++
		}
	}
}

// RecordCause sets JobStage.Cause of a job that ends. That is the earlier job which is to blame for
// its skipped inputs. The cause is empty if the job has skipped no input, or has failures of its
// own.
func (p *Pipelines) RecordCause(job *record.Job) {
	if job.Stage == nil {
		return
	}
	job.Stage.Cause = ""
	hasOwnFailure := job.Failed-job.CancelledTasks > job.Stage.SkippedTasks
	if job.Stage.Skipped == 0 || hasOwnFailure {
		return
	}
	for _, ref := range job.Stage.Earlier {
		earlier := p.earlierJob(ref)
		// Disturbed means that the total of the job's fold is known to be wrong.
		if earlier.NeedsRetry() || earlier.Disturbed() {
			job.Stage.Cause = earlier.FirstCause()
			return
		}
	}
}

// Release ends the holds of a job that no retry can open again. Its links stay.
func (p *Pipelines) Release(job *record.Job) {
	for _, ref := range job.EarlierJobs() {
		released := jobLink{earlier: ref.ID, later: job.ID, created: ref.Created, holds: false}
		if stored := mustDecodeJobLink(p.rec.Get(released.key())); !stored.holds {
			continue
		}
		p.rec.Put(released.key(), released.encode())
		record.AddToCount(p.holds, ref.ID, -1)
	}
}

// Followed returns the earlier jobs whose products a stage takes, as far as the farm has them.
func (p *Pipelines) Followed(job *record.Job) (jobs []*record.Job) {
	for _, ref := range job.EarlierJobs() {
		if earlier := p.earlierJob(ref); earlier != nil && ref.Use != record.AfterAll {
			jobs = append(jobs, earlier)
		}
	}
	return jobs
}

// Unlink removes the links from the earlier jobs of a job whose record is being removed.
func (p *Pipelines) Unlink(job *record.Job) {
	p.Release(job)
	for _, ref := range job.EarlierJobs() {
		link := jobLink{earlier: ref.ID, later: job.ID}
		p.rec.Delete(link.key())
	}
}

// IsHeld reports whether a later job may still need a job and its tasks.
func (p *Pipelines) IsHeld(jobID string) bool { return p.holds[jobID] > 0 }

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
func (p *Pipelines) RemovalAllowed(job *record.Job) record.Result {
	if !p.IsHeld(job.ID) {
		return record.Result{Code: record.OK}
	}
	links := p.linksFrom(job)
	later := links[slices.IndexFunc(links, func(link jobLink) bool { return link.holds })].later
	if p.jobs.open[later] != nil {
		return record.Refuse(record.Conflict, "job %s needs job %s, and has not ended: wait for it, or cancel and remove it first", later, job.ID)
	}
	return record.Refuse(record.Conflict, `job %s needs job %s for a retry: "farm job remove %[1]s" must come first`, later, job.ID)
}

// Stranded returns the stages that have skipped inputs although all their earlier jobs have
// succeeded by now, in the order of their IDs. That is left when a client retries single tasks of
// an earlier job. No task counts as failed then, but only a retry completes the pipeline.
func (p *Pipelines) Stranded() []*record.Job {
	var stages []*record.Job
	isMissing := func(ref record.EarlierJob) bool {
		earlier := p.earlierJob(ref)
		return earlier == nil || !earlier.HasSucceeded()
	}
	for id := range p.holds { // sorted below
		earlier := p.jobs.Find(id)
		if !earlier.HasSucceeded() {
			continue
		}
		for _, link := range p.linksFrom(earlier) {
			if !link.holds || p.jobs.open[link.later] != nil {
				continue
			}
			later := p.jobs.Find(link.later)
			if later.Stage.Skipped > 0 && !isCancelledByUser(later) && !slices.ContainsFunc(later.EarlierJobs(), isMissing) {
				stages = append(stages, later)
			}
		}
	}
	slices.SortFunc(stages, func(a, b *record.Job) int { return cmp.Compare(a.ID, b.ID) })
	return slices.CompactFunc(stages, func(a, b *record.Job) bool { return a.ID == b.ID })
}

// isCancelledByUser is false for a job that the farm itself has cancelled, because it has reached
// its limit of failures or its fold cannot begin.
func isCancelledByUser(job *record.Job) bool {
	return job.Cancelled && !job.Stop.Reached && job.Begin != record.BeginFailed
}

// linksFrom returns the links to the stages that name a job.
func (p *Pipelines) linksFrom(job *record.Job) (links []jobLink) {
	p.rec.Scan(linkPrefix+job.ID+"/", "", func(_ string, b []byte) bool {
		if link := mustDecodeJobLink(b); link.created == job.Created {
			links = append(links, link)
		}
		return true
	})
	return links
}

// earlierJob returns the job that a stage names. It returns nil if the farm no longer has that job,
// which is possible only after the stage has succeeded.
func (p *Pipelines) earlierJob(ref record.EarlierJob) *record.Job {
	if job := p.jobs.Find(ref.ID); job != nil && job.Created == ref.Created {
		return job
	}
	return nil
}

const linkPrefix = "jl/"

// jobLink is the record of a link.
type jobLink struct {
	earlier, later string
	created        int64 // Job.Created of the earlier job, whose ID another job can have by now
	holds          bool  // the later job may still need the earlier one
}

func (l *jobLink) key() string { return linkPrefix + l.earlier + "/" + l.later }

func (l *jobLink) encode() []byte {
	b := wire.AppendString(wire.AppendString([]byte{record.RecordVersion}, l.earlier), l.later)
	return wire.AppendBool(wire.AppendInt(b, l.created), l.holds)
}

func decodeJobLink(b []byte) (jobLink, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return jobLink{}, &record.VersionError{What: "link between jobs", Got: v, Want: record.RecordVersion}
	}
	link := jobLink{earlier: r.String(), later: r.String(), created: r.Int(), holds: r.Bool()}
	return link, r.Done()
}

func mustDecodeJobLink(b []byte) jobLink {
	link, err := decodeJobLink(b)
	if err != nil {
		panic("scheduler: link between jobs: " + err.Error())
	}
	return link
}

// PipelineJob is a job in the result of Of or ToRetry.
type PipelineJob struct {
	*record.Job
	Precedes bool // it is the job at which the search has begun, or one of its ancestors
}

// Of returns the pipeline of a job: its earlier and later jobs, and the earlier jobs of all these.
// Each job in the list follows its earlier jobs. The search takes at most limit later jobs, and
// leaves out the jobs that are not visible to the client.
func (p *Pipelines) Of(job *record.Job, limit int, isVisible func(*record.Job) bool) []PipelineJob {
	w := p.walkFrom(job, isVisible)
	// This is a breadth-first search through the later jobs.
	for queue := []*record.Job{job}; len(queue) > 0 && limit > 0; queue = queue[1:] {
		for _, later := range w.laterJobs(queue[0]) {
			if w.seen[later.ID] || limit == 0 {
				continue
			}
			limit--
			w.addWithEarlier(later)
			queue = append(queue, later)
		}
	}
	return w.found
}

// ToRetry returns the jobs that the retry of a job must include, so that its pipeline can succeed.
// The search is that of Of, but it also takes the later jobs of each found job that needs a retry.
// The result leaves out other jobs that have succeeded, and a later job that a user has cancelled,
// with what follows it. Each job in the list follows its earlier jobs.
func (p *Pipelines) ToRetry(job *record.Job, isVisible func(*record.Job) bool) []PipelineJob {
	w := p.walkFrom(job, isVisible)
	isExpanded := map[string]bool{}
	var addLaterJobs func(*record.Job)
	addLaterJobs = func(earlier *record.Job) {
		if isExpanded[earlier.ID] {
			return
		}
		isExpanded[earlier.ID] = true
		for _, later := range w.laterJobs(earlier) {
			if w.seen[later.ID] || w.mayJoinRetry(later) {
				w.addWithEarlier(later)
				addLaterJobs(later)
			}
		}
	}
	addLaterJobs(job)
	for i := 0; i < len(w.found); i++ { // addLaterJobs extends the list
		if member := w.found[i]; member.NeedsRetry() {
			addLaterJobs(member.Job)
		}
	}
	return slices.DeleteFunc(w.found, func(member PipelineJob) bool { return member.ID != job.ID && member.HasSucceeded() })
}

// walk collects the jobs of a pipeline.
type walk struct {
	*Pipelines
	isVisible func(*record.Job) bool
	seen      map[string]bool // IDs of the jobs that addWithEarlier has got
	found     []PipelineJob
}

// walkFrom returns a walk that has found a job and its ancestors.
func (p *Pipelines) walkFrom(job *record.Job, isVisible func(*record.Job) bool) *walk {
	w := &walk{Pipelines: p, isVisible: isVisible, seen: map[string]bool{}}
	w.addWithEarlier(job)
	for i := range w.found {
		w.found[i].Precedes = true
	}
	return w
}

// addWithEarlier adds the ancestors of a job, and then the job, unless the walk has them.
func (w *walk) addWithEarlier(job *record.Job) {
	if w.seen[job.ID] {
		return
	}
	w.seen[job.ID] = true
	for _, ref := range job.EarlierJobs() {
		if earlier := w.earlierJob(ref); earlier != nil && w.isVisible(earlier) {
			w.addWithEarlier(earlier)
		}
	}
	w.found = append(w.found, PipelineJob{Job: job})
}

// laterJobs returns the stages that name a job, the oldest first.
func (w *walk) laterJobs(job *record.Job) (list []*record.Job) {
	for _, link := range w.linksFrom(job) {
		if later := w.jobs.Find(link.later); w.isVisible(later) {
			list = append(list, later)
		}
	}
	slices.SortStableFunc(list, func(a, b *record.Job) int { return cmp.Compare(a.Created, b.Created) })
	return list
}

// mayJoinRetry reports whether a retry may include a later job. The retry would also resume the
// ancestors of that job. So a user must have cancelled neither the job nor any of its ancestors
// that the walk has not found yet.
func (w *walk) mayJoinRetry(job *record.Job) bool {
	checked := map[string]bool{}
	var needsCancelledJob func(*record.Job) bool
	needsCancelledJob = func(candidate *record.Job) bool {
		if candidate == nil || w.seen[candidate.ID] || checked[candidate.ID] {
			return false
		}
		checked[candidate.ID] = true
		return isCancelledByUser(candidate) || slices.ContainsFunc(candidate.EarlierJobs(), func(ref record.EarlierJob) bool { return needsCancelledJob(w.earlierJob(ref)) })
	}
	return !needsCancelledJob(job)
}
