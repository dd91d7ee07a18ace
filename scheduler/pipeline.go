package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// A stage is a job that names earlier jobs, and jobs that are joined in this way form a pipeline. The result and the created
// files of an input are its product. This file has the links between the jobs:
//
//	jl/<earlier>/<later>   a link, for as long as the later job is kept
//
// A link holds the earlier job and its tasks until the later one has succeeded, because a retry can need them again.
// pipeline_wait.go has the rules for the tasks of a stage, and pipeline_products.go finds the products.

// MaxEarlierJobs is the number of jobs that a stage can name.
const MaxEarlierJobs = 16

// Use is what the inputs of a stage get from an earlier job.
type Use uint8

// The values of Use. Records have these numbers.
const (
	FromEach Use = iota + 1 // the product at their own position
	FromAll                 // all products, when that job has succeeded
	AfterAll                // nothing, but they wait until that job has succeeded
)

// EarlierJob is a job that a stage names.
type EarlierJob struct {
	ID      string
	Use     Use
	Created int64 // tells it from a later job with the same ID; 0 in a command
}

// JobStage is the part of a job's record that only stages have.
type JobStage struct {
	Earlier []EarlierJob // in the order of their uses
	// Skipped counts the inputs that have not run because an earlier job lacks a result. SkippedTasks counts the
	// tasks among Job.Failed that have no other failure.
	Skipped, SkippedTasks uint64

	cause  string // if the job has ended with skipped inputs and no failure: the first job that has not succeeded
	digest digest
	// lastBatch has for each earlier job the task that the last search has found. It only saves time, so no record has it.
	lastBatch [MaxEarlierJobs]Span
}

func (x *JobStage) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(appendEarlierJobs(b, x.Earlier), x.Skipped), x.SkippedTasks)
	b = append(wire.AppendString(b, x.cause), byte(x.digest.state))
	b = wire.AppendUint(wire.AppendUint(b, uint64(x.digest.job)), x.digest.position)
	return wire.AppendBytes(b, x.digest.sum[:])
}

func readStage(r *wire.Reader) *JobStage {
	x := &JobStage{Earlier: readEarlierJobs(r), Skipped: r.Uint(), SkippedTasks: r.Uint(), cause: r.String()}
	x.digest = digest{state: digestState(r.Byte()), job: int(r.Uint()), position: r.Uint(), sum: readHash(r)}
	return x
}

func readHash(r *wire.Reader) (h chunk.Hash) {
	copy(h[:], r.Bytes())
	return h
}

func appendEarlierJobs(b []byte, list []EarlierJob) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, e := range list {
		b = wire.AppendInt(append(wire.AppendString(b, e.ID), byte(e.Use)), e.Created)
	}
	return b
}

func readEarlierJobs(r *wire.Reader) (list []EarlierJob) {
	for range r.Count() {
		list = append(list, EarlierJob{ID: r.String(), Use: Use(r.Byte()), Created: r.Int()})
	}
	return list
}

// earlierJobs returns nil unless the job is a stage.
func (j *Job) earlierJobs() []EarlierJob {
	if j.Stage == nil {
		return nil
	}
	return j.Stage.Earlier
}

// Pipelines has the links between jobs, and answers the leader's questions about them.
type Pipelines struct {
	rec   Records
	tasks taskTable
	jobs  *jobTable
	holds map[string]int // number of the links that hold each job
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
	b := wire.AppendString(wire.AppendString([]byte{recordVersion}, l.earlier), l.later)
	return wire.AppendBool(wire.AppendInt(b, l.created), l.holds)
}

func decodeJobLink(b []byte) (jobLink, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return jobLink{}, &VersionError{"link between jobs", v, recordVersion}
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

func (p *Pipelines) load(b []byte) error {
	l, err := decodeJobLink(b)
	if l.holds {
		p.holds[l.earlier]++
	}
	return err
}

// openAllowed checks the earlier jobs of a new job. They exist before it, so there are no cycles.
func (p *Pipelines) openAllowed(c *OpenJob, level uint64) Result {
	switch {
	case len(c.Earlier) > 0 && level < StagedJobs:
		return refuse(Invalid, "jobs can have earlier jobs only from feature level %d on", StagedJobs)
	case len(c.Earlier) > MaxEarlierJobs:
		return refuse(Limit, "the job names %d earlier jobs, the limit is %d", len(c.Earlier), MaxEarlierJobs)
	}
	if !slices.IsSortedFunc(c.Earlier, func(a, b EarlierJob) int { return cmp.Compare(a.Use, b.Use) }) {
		return refuse(Invalid, "the earlier jobs are not in the order of their uses")
	}
	var joined *Job
	for _, e := range c.Earlier {
		j := p.jobs.find(e.ID)
		switch {
		case e.Use < FromEach || e.Use > AfterAll || e.Created != 0:
			return refuse(Invalid, "the use of job %s is unknown", e.ID)
		case j == nil:
			return refuse(NotFound, "there is no job %s", e.ID)
		case j.LacksEnd():
			return refuse(Conflict, "job %s lacks the end of its input, so no job can follow it: "+
				"wait until its command has submitted all inputs, or repeat that command with --id %[1]s", e.ID)
		case e.Use != AfterAll && !j.isMap():
			return refuse(Invalid, "job %s is no map, so it has no results for inputs", e.ID)
		case e.Use != FromEach:
		case joined != nil && joined.Inputs != j.Inputs:
			return refuse(Invalid, "job %s has %d inputs and job %s has %d, so farm cannot pair them", joined.ID, joined.Inputs, j.ID, j.Inputs)
		default:
			joined = j
		}
	}
	return Result{Code: OK}
}

// isMap reports whether the tasks that clients have submitted to the job have inputs.
func (j *Job) isMap() bool { return j.counted() || j.Total == 0 }

// link makes a new job a stage.
func (p *Pipelines) link(j *Job, earlier []EarlierJob) {
	if len(earlier) == 0 {
		return
	}
	j.Stage = &JobStage{Earlier: slices.Clone(earlier)}
	for i, e := range earlier {
		l := jobLink{earlier: e.ID, later: j.ID, created: p.jobs.find(e.ID).Created, holds: true}
		j.Stage.Earlier[i].Created = l.created
		if p.rec.Get(l.key()) == nil { // a stage can use one job in two ways
			p.rec.Put(l.key(), l.record())
			p.holds[e.ID]++
		}
	}
}

// release ends the holds of a job that no retry can open again.
func (p *Pipelines) release(j *Job) {
	for _, e := range j.earlierJobs() {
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

// unlink removes the links of a job whose record goes.
func (p *Pipelines) unlink(j *Job) {
	p.release(j)
	for _, e := range j.earlierJobs() {
		p.rec.Delete((&jobLink{earlier: e.ID, later: j.ID}).key())
	}
}

func (p *Pipelines) isHeld(job string) bool { return p.holds[job] > 0 }

// holdsTask reports whether an ID is that of a task in a job that is held. It reads no record.
func (p *Pipelines) holdsTask(id string) bool {
	return len(p.holds) > 0 && p.isHeld(jobOfInput(id))
}

// jobOfInput returns the job in the ID of a map's task, or of a task that replaces one.
func jobOfInput(id string) string {
	batch, _, _ := strings.Cut(id, "/")
	return batch[:max(strings.LastIndexByte(batch, '.'), 0)]
}

// heldExtension is the time after which the retention asks again whether a job is held.
const heldExtension = 10 * 60 * second

// removalAllowed checks that no stage holds a job.
func (p *Pipelines) removalAllowed(j *Job) Result {
	if !p.isHeld(j.ID) {
		return Result{Code: OK}
	}
	links := p.linksFrom(j)
	later := links[slices.IndexFunc(links, func(l jobLink) bool { return l.holds })].later
	if p.jobs.open[later] != nil {
		return refuse(Conflict, "job %s needs job %s, and has not ended: wait for it, or cancel and remove it first", later, j.ID)
	}
	return refuse(Conflict, `job %s needs job %s for a retry: "farm job remove %[1]s" must come first`, later, j.ID)
}

// linksFrom returns the links to the stages that name a job.
func (p *Pipelines) linksFrom(j *Job) (links []jobLink) {
	p.rec.Scan(linkPrefix+j.ID+"/", "", func(_ string, b []byte) bool {
		if l := mustJobLink(b); l.created == j.Created {
			links = append(links, l)
		}
		return true
	})
	return links
}

// earlierJob returns nil if the farm no longer has the job, which is possible only after the stage has succeeded.
func (p *Pipelines) earlierJob(e EarlierJob) *Job {
	if j := p.jobs.find(e.ID); j != nil && j.Created == e.Created {
		return j
	}
	return nil
}

// hasSucceeded reports whether a job has ended, and has all its results and a right total.
func (j *Job) hasSucceeded() bool {
	return j.Finished != 0 && !j.Cancelled && j.Failed+j.FoldFailed == 0 && !j.Disturbed()
}

// firstCause returns the job that is to blame if this one has not succeeded.
func (j *Job) firstCause() string {
	if j.Stage == nil {
		return j.ID
	}
	return cmp.Or(j.Stage.cause, j.ID)
}

// recordCause sets Stage.cause of a job that ends.
func (p *Pipelines) recordCause(j *Job) {
	if j.Stage == nil {
		return
	}
	j.Stage.cause = ""
	hasOwnFailure := j.Failed-j.CancelledTasks > j.Stage.SkippedTasks
	if j.Stage.Skipped == 0 || hasOwnFailure {
		return
	}
	for _, e := range j.Stage.Earlier {
		earlier := p.earlierJob(e)
		if earlier.needsRetry() || earlier.Disturbed() {
			j.Stage.cause = earlier.firstCause()
			return
		}
	}
}
