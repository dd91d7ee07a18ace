package httpapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// A repeated Idempotency-Key has no further effect. A request that creates a task or job has the
// key as its ID. Any other request leaves a receipt in the farm, so that every node recognizes its
// repetition.

// loadOrStoreReceipt returns the note that the first request with this Idempotency-Key, method and
// path has stored in the farm. If there is none, it stores and returns the given note; an empty
// note is not stored. Without an Idempotency-Key it returns the given note.
//
// A stored note begins with the hash of the body, so the same key with another body is a conflict.
func (c *call) loadOrStoreReceipt(note string) (string, error) {
	id, err := c.requestID()
	if err != nil || id == "" {
		return note, err
	}
	key := fmt.Sprintf("http-%x", sha256.Sum256(fmt.Appendf(nil, "%s %s %s", id, c.r.Method, c.r.URL.Path)))
	bodyHash := fmt.Sprintf("%.16x ", sha256.Sum256(c.body))
	if note != "" {
		note = bodyHash + note
	}
	stored, err := c.farm.Receipt(c.ctx, key, note)
	first, sameBody := strings.CutPrefix(stored, bodyHash)
	if stored != "" && !sameBody {
		return "", refuse(http.StatusConflict, "farm has accepted an earlier request with this Idempotency-Key and another body: "+
			"use another key only for a new change, because the same change would then be made twice")
	}
	return first, err
}

// once calls change, unless an earlier request with the same Idempotency-Key has done that
// successfully.
func (c *call) once(change func() error) error {
	if earlier, err := c.loadOrStoreReceipt(""); err != nil || earlier != "" {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	_, err := c.loadOrStoreReceipt("done")
	return err
}

// jobMarker is the state of a job that a repeated request compares: the time of creation tells the
// job from others that had its ID, and the retries show whether somebody has continued it. It is
// zero if there is no such job.
type jobMarker struct {
	created int64
	retries uint64 // of the job, or of its whole pipeline

	inPipeline bool // a receipt does not store this field
}

// retriesOf returns the number of the retries of a job, or of all jobs in its pipeline.
func retriesOf(job *tasks.Job) (sum uint64) {
	for _, stage := range job.Stages() {
		sum += stage.Retries
	}
	return max(sum, job.Retries)
}

// jobMarkerFormat is the format of a jobMarker in a receipt.
const jobMarkerFormat = "%d %d"

// jobAtFirstRequest returns two states of the job in the path: as the first request with this
// Idempotency-Key has found it, and as it is now. A repetition must act only on the first state. So
// it can complete a request that was interrupted, but does not cancel a job that was retried since.
func (c *call) jobAtFirstRequest() (first, now jobMarker, err error) {
	job, err := c.farm.InspectJob(c.ctx, c.r.PathValue("id"))
	switch {
	case err == nil:
		now = jobMarker{created: job.Created.UnixNano(), retries: retriesOf(job), inPipeline: len(job.Stages()) > 0}
	case !errors.Is(err, tasks.ErrNotFound):
		return first, now, err
	}
	note, err := c.loadOrStoreReceipt(fmt.Sprintf(jobMarkerFormat, now.created, now.retries))
	if err == nil {
		_, err = fmt.Sscanf(note, jobMarkerFormat, &first.created, &first.retries)
	}
	return first, now, err
}

func noSuchJob(id string) error {
	return refuse(http.StatusNotFound, "the job %s that this Idempotency-Key refers to does not exist", id)
}

// compareWithJob returns a conflict if the job of a request exists with other work, inputs or
// options. done reports that the request is a repetition which has nothing left to do.
func (c *call) compareWithJob(ctx context.Context, run *tasks.MapRun, spec *tasks.Map) (done bool, err error) {
	if spec.ID == "" {
		return false, nil
	}
	job, err := c.farm.JobHandle(run.ID).Get(ctx)
	if errors.Is(err, tasks.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := run.Check(ctx); err != nil {
		return false, err
	}
	hasIdempotencyKey := c.r.Header.Get("Idempotency-Key") != ""
	done = hasIdempotencyKey && hasWholeRequest(job, spec)
	existing, err := c.farm.MapOptions(ctx, run.ID)
	if existing == nil {
		return done, err
	}
	// Below feature level 10, the farm raises the priority of a task that it splits. That
	// difference is no conflict.
	if spec.Call != "" {
		existing.Priority = min(existing.Priority, spec.Priority)
	}
	// A request with only the field id can continue a cancelled job with higher limits.
	mayRaise := !hasIdempotencyKey && job.State == "cancelled"
	accept := func(has, wants *taskopts.Values) { acceptLimits(has, wants, job, mayRaise) }
	return done, compareOptions(warning.ExistingID("job", run.ID, job.State), existing, taskopts.Of(spec), len(spec.Command) > 0, accept)
}

// hasWholeRequest reports whether repeating a request would add nothing to its job. The job has all
// inputs or has stopped, and it has the limits that the request asks for.
func hasWholeRequest(job *tasks.Job, spec *tasks.Map) bool {
	// In a request, 0 keeps the job's limit and -1 removes it. A job without a limit has 0.
	hasLimit := func(limit, asked int) bool { return asked == 0 || max(asked, 0) == limit }
	hasInputs := job.Incomplete == "" || job.Stopped != ""
	return hasInputs && hasLimit(job.StopAfter, spec.StopAfter) && hasLimit(job.Concurrency, spec.Concurrency)
}

// acceptLimits copies limits from wants, the options of a request, to has, the options of its job,
// so that these differences are no conflict. A higher limit is accepted if mayRaise is true. A
// lower limit is accepted if the job was retried, because that retry may have raised the limit
// since the first request.
func acceptLimits(has, wants *taskopts.Values, job *tasks.Job, mayRaise bool) {
	isCommand := job.Command != ""
	accepts := func(order int) bool { // order is positive if the request wants more than the job has
		isRaise := order > 0 && mayRaise
		wasRaised := order < 0 && job.Retries > 0
		return isRaise || wasRaised
	}
	if accepts(cmp.Compare(taskopts.TimeLimit(wants.Timeout, isCommand), taskopts.TimeLimit(has.Timeout, isCommand))) {
		has.Timeout = wants.Timeout
	}
	if accepts(cmp.Compare(wants.CPUs, has.CPUs)) {
		has.CPUs = wants.CPUs
	}
	if accepts(cmp.Compare(wants.Memory, has.Memory)) {
		has.Memory = wants.Memory
	}
	if accepts(cmp.Compare(wants.Retries, has.Retries)) {
		has.Retries = wants.Retries
	}
	// Only tasks that began with retries have a backoff, so a missing backoff is no conflict.
	if has.Retries == wants.Retries && (has.Backoff == 0 || wants.Backoff == 0) {
		has.Backoff, has.BackoffMax = wants.Backoff, wants.BackoffMax
	}
}
