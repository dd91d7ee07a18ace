package send

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/command/here"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// A map with Here runs its commands in the client's own folder. The client leaves a mark there, a
// small file by which a worker proves that it sees the same folder. The mark stays as long as an
// input of the job can run again.

const (
	// maxOtherMarks is the number of marks of other jobs about which one map asks the farm.
	maxOtherMarks = 16
	// markGrace is the age from which a mark without a job is removed. A younger one may belong to
	// a map that is starting.
	markGrace = time.Hour
)

// openJobHere opens the job of a map with Here. A new job gets a new mark, and an existing one
// keeps its own.
func (j *Job) openJobHere(ctx context.Context) (record.Job, error) {
	folder, err := os.Getwd()
	if err != nil {
		return record.Job{}, conn.Invalid(err)
	}
	spec := j.plan.JobSpec(j.plan.Attachments)
	job, err := j.farm.Job(ctx, j.plan.ID)
	isNew := errors.Is(err, conn.ErrNotFound)
	switch {
	case isNew:
		spec.Here, err = j.markFolder(ctx, folder)
	case err == nil:
		spec.Here = job.Spec.GetHere()
		err = checkSamePlace(job, folder)
	}
	if err != nil {
		return record.Job{}, err
	}
	job, err = j.farm.OpenJob(ctx, &api.OpenJob{Id: j.plan.ID, Run: j.runID, Spec: spec}, nil)
	// After any other error the job may exist, and then needs its mark.
	refused := errors.Is(err, conn.ErrDenied) || errors.Is(err, conn.ErrInvalid) || errors.Is(err, conn.ErrLimit) || errors.Is(err, conn.ErrConflict)
	if isNew && refused {
		here.Remove(spec.Here.Mark.Path)
	}
	j.here = spec.Here
	j.folderNeed = here.Need(j.plan.ID, spec.Here)
	return job, err
}

// ownToken returns the ID of the client's token.
func (j *Job) ownToken(ctx context.Context) (string, error) {
	r, err := j.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{Own: true}}}, conn.ShortCall)
	if err != nil {
		return "", fmt.Errorf("status: %w", err)
	}
	return r.GetStatus().GetSecurity().GetToken().GetId(), nil
}

// markFolder creates the mark of a new job.
func (j *Job) markFolder(ctx context.Context, folder string) (*api.Here, error) {
	token, err := j.ownToken(ctx)
	if err != nil {
		return nil, err
	}
	place, err := here.Create(folder, here.Owner{Job: j.plan.ID, Token: token})
	if err != nil {
		return nil, conn.Invalid(err)
	}
	place.Env = here.Environment()
	return place, nil
}

// checkSamePlace returns ErrConflict unless this process can continue the job in a folder.
func checkSamePlace(job record.Job, folder string) error {
	place := job.Spec.GetHere()
	switch {
	case place == nil:
		return conflictWith(job, "began without --here")
	case place.GetFolder().GetPath() != folder:
		return conflictWith(job, "runs in the folder %s, so continue it there", place.GetFolder().GetPath())
	}
	if name := here.Changed(place.Env); name != "" {
		return conflictWith(job, "has another value of the variable %s, so continue it in the same environment", name)
	}
	if allSucceeded(job) {
		return nil
	}
	mark, err := here.Open(place) // further inputs will run, so the mark must still be there
	if err != nil {
		return conflictWith(job, "cannot continue, because this machine cannot use the folder %s: %v", folder, err)
	}
	return mark.Close()
}

// allSucceeded reports whether a job has all its inputs, and all have succeeded. So none can run
// again.
func allSucceeded(job record.Job) bool {
	return job.State != "open" && job.Incomplete == "" && job.Succeeded == job.Total
}

// RemoveMarks removes the mark of a map that has ended, unless a retry can need it. It does the
// same for some earlier jobs of the same token in that folder.
func (j *Job) RemoveMarks(ctx context.Context) {
	if j.here == nil {
		return
	}
	marks := here.MarksBeside(j.here.Mark.Path)
	i := slices.IndexFunc(marks, func(m here.Mark) bool { return m.Path == j.here.Mark.Path })
	if i < 0 {
		return
	}
	ownMark := marks[i]
	others := slices.DeleteFunc(marks, func(m here.Mark) bool { return m.Token != ownMark.Token || m.Path == ownMark.Path })
	// Each mark costs a request, so take a random sample. Later maps reach the rest.
	rand.Shuffle(len(others), func(a, b int) { others[a], others[b] = others[b], others[a] })
	others = others[:min(len(others), maxOtherMarks)]
	for _, mark := range append(others, ownMark) {
		if j.isUnused(ctx, mark) {
			here.Remove(mark.Path)
		}
	}
}

// isUnused reports whether no task can need a mark of the client's token any more.
func (j *Job) isUnused(ctx context.Context, mark here.Mark) bool {
	job, err := j.farm.Job(ctx, mark.Job)
	switch {
	case err == nil && filepath.Base(job.Spec.GetHere().GetMark().GetPath()) == filepath.Base(mark.Path):
		return allSucceeded(job)
	case err == nil, errors.Is(err, conn.ErrNotFound):
		// The job is gone, or a newer job with its ID has another mark.
		return time.Since(mark.Changed) > markGrace
	}
	return false
}
