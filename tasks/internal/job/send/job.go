// Package send is the third stage of a job: it opens the job, submits its inputs in batches, and
// seals it, which tells the farm that no further inputs come.
//
// A map is one run of a tasks.Map by a client, and its job is the record in the farm. A map with
// the ID of an existing job continues that job. A detached map reads no results. A map with Here
// runs its commands in the client's own folder (--here), and one with Reuse takes the results of
// earlier jobs for equal work (--reuse).
//
// Reused and continued results can be stale, so the package follows files with package named. A
// named file is a file that a command line mentions. A visit compares the client's folder with its
// state at earlier jobs. A doubt is a warning to the user that a result can be out of date.
//
// Job.Open prepares the job. A batcher then cuts the inputs into batches, whose size a pacer
// chooses, and an outlet submits each batch as a task. A map that reads its results does that in a
// Stream, whose window awaits the tasks.
package send

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"farm/internal/api"
	"farm/internal/base/lookahead"
	"farm/internal/command/named"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// Job is the job of a map, from the view of the client that sends it.
//
// Each task of the job has a batch of consecutive inputs. The ID of a task follows from the
// position of its first input (record.TaskID). So the farm recognises a repeated submission, and a
// later map finds the tasks of an earlier one. The client needs to store nothing.
//
// Call Open, and then either Results or HandOver. Invariants:
//
//   - The job has its limits before any task of this map starts.
//   - Each input is in exactly one task. Existing tasks keep their inputs, and a map with other
//     inputs is a conflict.
//   - The job is sealed only after the farm has all tasks. From then on it needs no client.
//   - A map that ends early calls Abandon. That cancels the job, unless the job belongs to another
//     map, the farm has stopped it, or the map was detached.
type Job struct {
	farm  record.Farm
	plan  *check.Plan
	runID string // tells this map from others that continue the job; empty before Open

	// Open sets these fields.
	opened       record.Job        // the job at that time; it has tasks if this map continues an earlier one
	resumed      bool              // the job was cancelled, and this map has resumed it
	received     []*api.InputRange // inputs that the job had, if it knows them
	keptSettings []string          // warnings about settings that the continued job has kept
	here         *api.Here         // the client's folder and its mark; nil without Map.Here
	// The need that only a worker which sees that folder meets; empty without Map.Here.
	folderNeed    string
	finder        *named.Finder // nil unless the work is a command from this machine
	changeDoubt   string        // a sentence about a named file that has changed since an input has succeeded
	visit         *named.Visit  // can be nil
	earlier       earlierTasks  // tasks of earlier jobs that have written a file which all inputs name
	knownInputs   atomic.Uint64 // number of this map's inputs whose task in earlier has succeeded
	noReuseReason string        // why no result of an earlier job can be reused, or empty

	cachedSince  int64                                // see api.Submit.CachedSince
	donors       []record.Job                         // the jobs whose results the map can get
	peekedInputs *lookahead.Sequence[json.RawMessage] // has the inputs if refuseStaleResults has read them

	folderDoubts []string // LeaveFolder sets them

	unfollowed    firstNames  // with Map.Supplied: paths that the commands name, and words whose values only a run can tell
	programs      firstNames  // with Map.Supplied: programs that the commands leave to the search path
	stoppedByFarm atomic.Bool // the farm has refused an input, because it has stopped the job
}

// NewJob returns the job of a plan. It makes no request.
func NewJob(farm record.Farm, plan *check.Plan) *Job { return &Job{farm: farm, plan: plan} }

// Open begins the fold, creates or finds the job, and sets its limits. It resumes a cancelled job.
func (j *Job) Open(ctx context.Context) error {
	j.runID = rand.Text()
	if err := j.Arrive(ctx); err != nil {
		return err
	}
	newFold, err := j.plan.BeginFold(ctx, j.plan.Source)
	if err != nil {
		return err
	}
	if err := j.open(ctx); err != nil {
		return err
	}
	// Before setAttendance: a conflict must not release a job that the farm holds.
	if err := j.checkNamedFiles(ctx); err != nil {
		return err
	}
	if err := j.loadOutputHistory(ctx); err != nil {
		return err
	}
	j.visit.Begin(j.opened.Job)
	if err := j.setAttendance(ctx); err != nil {
		return err
	}
	if err := j.limitFailures(ctx); err != nil {
		return err
	}
	// This map's own task that initialises the fold has failed, so there is nothing to resume.
	if j.opened.BeginFailed && newFold {
		return record.ErrCancelled
	}
	if err := j.limitConcurrency(ctx); err != nil {
		return err
	}
	if err := j.setSpeculation(ctx); err != nil {
		return err
	}
	return j.resume(ctx)
}

// setSpeculation turns the second attempts of the job on or off. If the map does not choose, a
// continued job keeps its choice.
func (j *Job) setSpeculation(ctx context.Context) error {
	if on := j.plan.Speculate; on != nil {
		// Two attempts must not write to a granted folder.
		return j.farm.Speculate(ctx, j.plan.ID, *on && !kinds.AsksToWrite(j.plan.Grants))
	}
	return nil
}

// open creates the job, or finds the existing one to continue.
func (j *Job) open(ctx context.Context) (err error) {
	if j.plan.Here {
		j.opened, err = j.openJobHere(ctx)
	} else {
		// An existing job can have the program as the last release has built it.
		err = j.plan.Program.OrReleased(ctx, func(p *payload.Program) (err error) {
			attached := j.plan.Attachments.With(p)
			j.opened, err = j.farm.OpenJob(ctx, &api.OpenJob{Id: j.plan.ID, Run: j.runID, Spec: j.plan.JobSpec(attached)}, attached.Parcels)
			return err
		})
	}
	if j.plan.Program != nil && warning.IsUsedID(err) {
		return fmt.Errorf("%w. %s", err, j.adviceForOtherProgram(ctx))
	}
	if err != nil {
		return err
	}
	if err := j.plan.CheckEarlierJobsOf(j.opened); err != nil {
		return err
	}
	j.plan.Attachments.RecordSent(j.plan.ID)
	j.keptSettings = j.opened.KeptSettings
	j.prepareReuse()
	return j.loadReceived(ctx)
}

// adviceForOtherProgram returns advice on how to continue a job whose program the map does not
// have. That happens to the same source if a release before the last one has built the program.
func (j *Job) adviceForOtherProgram(ctx context.Context) string {
	if job, err := j.farm.Job(ctx, j.plan.ID); err == nil && job.Incomplete != "" {
		return fmt.Sprintf(`"farm job retry" cannot continue the job, which lacks the end of its input. The same source continues it only with `+
			`the farm command that began it. Otherwise "farm job results %s" prints its results, and a new job can take the other inputs`, j.plan.ID)
	}
	return fmt.Sprintf(`"farm job retry %s" continues the job with its stored program, also if an earlier release has built that`, j.plan.ID)
}

// loadReceived asks which inputs the job has received, if it knows them. It returns ErrConflict if
// farm no longer has the task of one: the map could neither compare that input nor yield its
// result.
func (j *Job) loadReceived(ctx context.Context) error {
	var first uint64
	for more := j.opened.KnowsInputs; more; {
		r, err := j.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: &api.ListMapTasks{Job: j.plan.ID, First: first, Check: true}}}, conn.ShortCall)
		if err != nil {
			return err
		}
		j.received = r.GetTasks().GetReceived()
		first, err = strconv.ParseUint(r.GetTasks().GetNext(), 10, 64)
		more = err == nil // Next is empty after the last page
	}
	return nil
}

// limitFailures gives the job the StopAfter of the map. If the farm cannot keep that limit, a map
// that reads its results removes the farm's limit, and counts the failures itself in read.Limit.
func (j *Job) limitFailures(ctx context.Context) error {
	limit := max(j.plan.StopAfter, 0)
	hasUnknownInputs := j.opened.Inputs > 0 && !j.opened.KnowsInputs
	farmCanStop := limit <= taskopts.MaxStopAfter && !hasUnknownInputs
	if !j.plan.Detached && !farmCanStop {
		limit = 0
	}
	keepsJobLimit := j.plan.StopAfter == 0
	if keepsJobLimit || limit == int(j.opened.StopAfter) {
		return nil
	}
	job, err := j.farm.LimitFailures(ctx, j.plan.ID, limit)
	if err != nil {
		return err
	}
	// The job has cancelled inputs that the new limit may need, so it must end and be resumed.
	if job.LimitReached() && job.Finished == 0 {
		if j.hasGap() { // the job would wait for the missing inputs
			if _, err := j.farm.CancelJob(ctx, j.plan.ID); err != nil {
				return err
			}
		}
		if job, err = j.farm.WaitJob(ctx, j.plan.ID); err != nil {
			return err
		}
	}
	j.opened = job
	return nil
}

// hasGap reports whether the job lacks inputs before its last one.
func (j *Job) hasGap() bool {
	return len(j.received) > 1 || (len(j.received) == 1 && j.received[0].First > 0)
}

// limitConcurrency gives the job the Concurrency of the map.
func (j *Job) limitConcurrency(ctx context.Context) error {
	n := j.plan.Concurrency
	// 0 keeps the job's limit, and NoLimit (-1) is stored as 0.
	if n == 0 || max(n, 0) == int(j.opened.Concurrency) {
		return nil
	}
	_, err := j.farm.LimitJob(ctx, j.plan.ID, n)
	return err
}

// resume resumes a cancelled job.
func (j *Job) resume(ctx context.Context) error {
	if !j.opened.Resumable() {
		return nil
	}
	j.resumed = true
	options := j.plan.Options
	if err := j.farm.RaiseRetriesIfLower(ctx, j.plan.ID, options.Retries); err != nil {
		return err
	}
	job, err := j.farm.ResumeJob(ctx, j.plan.ID, record.Retry{CPUs: options.CPUs, Memory: options.Memory, LeastTimeout: options.Timeout})
	if err == nil {
		j.opened = job
	}
	return err
}

// StopAfter returns the number of failed inputs at which the map ends. It is not positive if there
// is none.
func (j *Job) StopAfter() int { return cmp.Or(j.plan.StopAfter, int(j.opened.StopAfter)) }

// HandOver submits all inputs without a look at results, and seals the job.
func (j *Job) HandOver(ctx context.Context, progress *Progress) (record.Job, error) {
	return j.newBatcher(progress).handOver(ctx)
}

func (b *batcher) handOver(ctx context.Context) (record.Job, error) {
	if err := b.pace.begin(ctx); err != nil {
		return record.Job{}, err
	}
	var err error
	if b.plan.Listed != nil {
		err = b.sendWithFiles(ctx, func(*mapTask) { b.countAccepted(1) })
	} else {
		err = b.sendAll(ctx, newHandOverOutlet(b))
	}
	if err != nil {
		return record.Job{}, err
	}
	return b.seal(ctx)
}

// recordIfStopped reports whether err is the refusal of inputs by a job that the farm has stopped.
// The map then submits no others.
func (j *Job) recordIfStopped(err error) bool {
	if err == nil || !conn.RefusedFor(err, api.Reason_JOB_STOPPED) {
		return false
	}
	j.stoppedByFarm.Store(true)
	return true
}

// Abandon ends a map that has not come to its end, and returns its error. cause is nil if the
// consumer wants no more results. Abandon cancels the job, unless the job is to go on or the farm
// has stopped it.
func (j *Job) Abandon(ctx context.Context, cause error) error {
	wasOpened := j.opened.Job != nil
	if !wasOpened || errors.Is(context.Cause(ctx), record.ErrDetached) {
		return cause
	}
	if j.mayBeStopped(cause) {
		if job, err := j.farm.Job(ctx, j.plan.ID); err == nil && job.Stopped != "" {
			return j.farm.WhyStopped(ctx, job)
		}
	}
	// A conflict with an existing job must not cancel the work of the map that has begun it.
	belongsToAnother := j.opened.Total > 0 && !j.resumed && errors.Is(cause, conn.ErrConflict)
	if !belongsToAnother {
		j.cancel(ctx)
	}
	return cause
}

// mayBeStopped reports whether the cause of an error can be that the farm has stopped the job.
func (j *Job) mayBeStopped(err error) bool {
	hasRules := j.plan.StopAfter > 0 || j.plan.HasFold()
	cancelledByRule := hasRules && errors.Is(err, record.ErrCancelled)
	return err != nil && (j.stoppedByFarm.Load() || cancelledByRule)
}

// cancelTimeout limits the attempt to cancel the job of an abandoned map.
const cancelTimeout = 5 * time.Second

// cancel cancels the job. If the user has ended the context, it does so unconditionally. Otherwise,
// as after a broken pipe, the request names this run, and the farm ignores it if another map has
// continued the job since.
func (j *Job) cancel(ctx context.Context) {
	q := &api.CancelJob{Id: j.plan.ID}
	if ctx.Err() == nil || errors.Is(context.Cause(ctx), syscall.EPIPE) {
		q.Run = j.runID
	}
	ctx, cancel := context.WithTimeout(context.Background(), cancelTimeout)
	defer cancel()
	_, _ = j.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_CancelJob{CancelJob: q}}, conn.ShortCall) // the farm may be the part that failed
}
