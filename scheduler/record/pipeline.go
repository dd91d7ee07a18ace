package record

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// A stage is a job that names earlier jobs, and jobs that are joined in this way form a pipeline.
// Each input of a job has a position, which is its number. The result and the created files of an
// input are its product.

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
	// Skipped counts the inputs that have not run because an earlier job lacks a result.
	// SkippedTasks counts the tasks among Job.Failed that have no other failure.
	Skipped, SkippedTasks uint64

	// Cause is set if the job has ended with skipped inputs and without a failure of its own. It is
	// the first job that has not succeeded.
	Cause  string
	Digest digest

	Shape     Shape
	Treatment Treatment
	// LastBatch has, for each earlier job, the inputs of the task that the last search for a
	// product has found. It only saves time, so no record has it.
	LastBatch [MaxEarlierJobs]Span
}

func (s *JobStage) append(b []byte) []byte {
	b = appendEarlierJobs(b, s.Earlier)
	b = wire.AppendUint(b, s.Skipped)
	b = wire.AppendUint(b, s.SkippedTasks)
	b = append(wire.AppendString(b, s.Cause), byte(s.Digest.State))
	b = wire.AppendUint(wire.AppendUint(b, uint64(s.Digest.Job)), s.Digest.Position)
	b = wire.AppendBytes(b, s.Digest.Sum[:])
	if s.Shape != Paired || len(s.Treatment.words) > 0 {
		b = s.Treatment.append(append(b, byte(s.Shape)))
	}
	return b
}

func readStage(r *wire.Reader) *JobStage {
	stage := &JobStage{Earlier: readEarlierJobs(r), Skipped: r.Uint(), SkippedTasks: r.Uint(), Cause: r.String()}
	stage.Digest = digest{State: digestState(r.Byte()), Job: int(r.Uint()), Position: r.Uint(), Sum: readHash(r)}
	if hasMore(r) {
		stage.Shape, stage.Treatment = Shape(r.Byte()), readTreatment(r)
	}
	return stage
}

func appendEarlierJobs(b []byte, list []EarlierJob) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, ref := range list {
		b = wire.AppendString(b, ref.ID)
		b = append(b, byte(ref.Use))
		b = wire.AppendInt(b, ref.Created)
	}
	return b
}

func readEarlierJobs(r *wire.Reader) (list []EarlierJob) {
	for range r.Count() {
		list = append(list, EarlierJob{ID: r.String(), Use: Use(r.Byte()), Created: r.Int()})
	}
	return list
}

// EarlierJobs returns nil unless the job is a stage.
func (j *Job) EarlierJobs() []EarlierJob {
	if j.Stage == nil {
		return nil
	}
	return j.Stage.Earlier
}

// FirstCause returns the job that is to blame if this one has not succeeded.
func (j *Job) FirstCause() string {
	if j.Stage == nil {
		return j.ID
	}
	return cmp.Or(j.Stage.Cause, j.ID)
}

// digest is a hash of the earlier jobs that all inputs of a stage share: the jobs with the use
// FromAll or AfterAll. It becomes a part of each WorkFingerprint, by which tasks reuse results. The
// stage computes it once, when these jobs have succeeded and a task needs it. That can take several
// log entries.
type digest struct {
	State    digestState
	Job      int    // index in JobStage.Earlier of the job that comes next
	Position uint64 // of the next input there
	Sum      chunk.Hash
}

type digestState uint8

// The states of a digest. Records have these numbers.
const (
	DigestUnwanted digestState = iota
	DigestWanted
	DigestComplete
)

// WantsDigest reports whether later log entries must continue the digest of an open job.
func (j *Job) WantsDigest() bool { return j.Stage != nil && j.Stage.Digest.State == DigestWanted }

// EndJob adds the end of one earlier job to the hash. The products of that job may not tell all
// that it has done, for example if it has subtasks. The hash then includes the job's identity, so
// that each new run of it counts as a change.
func (d *digest) EndJob(ref EarlierJob, earlier *Job) {
	b := append(slices.Clip(d.Sum[:]), byte(ref.Use)) // Clip makes append copy Sum
	lacksProducts := d.Position < earlier.Inputs
	hasOtherTasks := earlier.Spawned > 0 || !earlier.IsMap()
	dependsOnFold := ref.Use == AfterAll && earlier.Fold != ""
	if lacksProducts || hasOtherTasks || dependsOnFold {
		b = wire.AppendInt(wire.AppendString(b, earlier.ID), earlier.Created)
	}
	d.Sum = chunk.HashOf(b)
}
