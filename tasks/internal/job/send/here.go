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
	// maxTidied is the number of marks of other jobs about which one map asks the farm.
	maxTidied = 16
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
		spec.Here, err = job.Spec.GetHere(), checkSamePlace(job, folder)
	}
	if err != nil {
		return record.Job{}, err
	}
	job, err = j.farm.OpenJob(ctx, &api.OpenJob{Id: j.plan.ID, Run: j.run, Spec: spec}, nil)
	refused := slices.ContainsFunc([]error{conn.ErrDenied, conn.ErrInvalid, conn.ErrLimit, conn.ErrConflict}, func(e error) bool { return errors.Is(err, e) })
	if isNew && refused {
		here.Remove(spec.Here.Mark.Path)
	}
	j.here, j.folderNeed = spec.Here, here.Need(j.plan.ID, spec.Here)
	return job, err
}

// ownToken returns the ID of the client's token.
func (j *Job) ownToken(ctx context.Context) (string, error) {
	r, err := j.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{Own: true}}}, false)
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
	h, err := here.Create(folder, here.Owner{Job: j.plan.ID, Token: token})
	if err != nil {
		return nil, conn.Invalid(err)
	}
	h.Env = here.Environment()
	return h, nil
}

// checkSamePlace returns ErrConflict unless this process can continue the job in a folder.
func checkSamePlace(j record.Job, folder string) error {
	place := j.Spec.GetHere()
	switch {
	case place == nil:
		return conflictWith(j, "began without --here")
	case place.GetFolder().GetPath() != folder:
		return conflictWith(j, "runs in the folder %s, so continue it there", place.GetFolder().GetPath())
	}
	if name := here.Changed(place.Env); name != "" {
		return conflictWith(j, "has another value of the variable %s, so continue it in the same environment", name)
	}
	if ranAll(j) {
		return nil
	}
	mark, err := here.Open(place)
	if err != nil {
		return conflictWith(j, "cannot continue, because this machine cannot use the folder %s: %v", folder, err)
	}
	return mark.Close()
}

// ranAll reports whether no input of the job can run again.
func ranAll(j record.Job) bool {
	return j.State != "open" && j.Incomplete == "" && j.Succeeded == j.Total
}

// RemoveMarks removes the mark of a map that has ended, unless a retry can need it. It does the
// same for some earlier jobs of the same token in that folder.
func (j *Job) RemoveMarks(ctx context.Context) {
	if j.here == nil {
		return
	}
	marks := here.Beside(j.here.Mark.Path)
	i := slices.IndexFunc(marks, func(x here.Mark) bool { return x.Path == j.here.Mark.Path })
	if i < 0 {
		return
	}
	own := marks[i]
	marks = slices.DeleteFunc(marks, func(x here.Mark) bool { return x.Token != own.Token || x.Path == own.Path })
	rand.Shuffle(len(marks), func(i, j int) { marks[i], marks[j] = marks[j], marks[i] })
	for _, mark := range append(marks[:min(len(marks), maxTidied)], own) {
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
		return ranAll(job)
	case err == nil, errors.Is(err, conn.ErrNotFound):
		// The job is gone, or a newer job with its ID has another mark.
		return time.Since(mark.Changed) > markGrace
	}
	return false
}
