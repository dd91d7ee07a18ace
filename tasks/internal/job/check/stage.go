package check

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"farm/internal/api"
	"farm/internal/command/groups"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// A stage of a pipeline names earlier jobs in three ways. With From, it takes their results item by
// item, or group by group. With FromAll, it takes all their results together. With After, it only waits for them.

// MaxEarlierJobs is the greatest number of earlier jobs of a stage. It repeats the limit of the
// scheduler.
const MaxEarlierJobs = 16

// earlierJobs has the jobs that a stage of a pipeline names, as they were at its check.
type earlierJobs struct {
	from, fromAll, after []record.Job
	groups               *groups.Stage   // nil unless the stage groups or spreads
	ownArguments         [][][]byte      // for a function: the arguments from each element of groups.Own
	taskBounds           map[uint64]bool // positions at which an unfinished task of an earlier job begins or ends
}

// loadEarlierJobs reads the earlier jobs of a stage, and gives it its inputs if it has none of its
// own.
func (p *Plan) loadEarlierJobs(ctx context.Context) (err error) {
	spec := p.Spec
	switch n := len(spec.From) + len(spec.FromAll) + len(spec.After); {
	case len(spec.GroupBy) > 0 && len(spec.From) == 0:
		return fmt.Errorf("%w: --group-by (GroupBy) groups the inputs of an earlier job, so it needs --from (From)", conn.ErrInvalid)
	case spec.PassFiles && (!spec.GetsProducts() || !spec.KeepsFiles()):
		return fmt.Errorf("%w: --pass-files (PassFiles) is for a command or program that gets the files of an earlier job, and keeps files in the farm",
			conn.ErrInvalid)
	case n == 0 && p.Inputs == nil:
		return fmt.Errorf("%w: the map has neither inputs nor earlier jobs", conn.ErrInvalid)
	case n == 0:
		return nil
	case n > MaxEarlierJobs:
		return fmt.Errorf("%w: it names %d earlier jobs, the limit is %d; let a further stage wait for some of them", conn.ErrLimit, n, MaxEarlierJobs)
	case len(spec.From) == 0 && len(spec.FromAll) > 0 && p.Inputs != nil && len(p.Command) == 0:
		return fmt.Errorf("%w: a function or handler gets the results of job %s in place of an input, so it can have no inputs of its own; "+
			"take them from an earlier job too", conn.ErrInvalid, spec.FromAll[0])
	}
	earlier := &p.earlier
	if earlier.from, err = p.readJobs(ctx, spec.From); err != nil {
		return err
	}
	if earlier.fromAll, err = p.readJobs(ctx, spec.FromAll); err != nil {
		return err
	}
	if earlier.after, err = p.readJobs(ctx, spec.After); err != nil {
		return err
	}
	// Change only a copy: the caller's description must stay as it is.
	copied := *p.Map
	p.Map = &copied
	p.GetsFiles = p.Kind.Has(kinds.Bundles) && slices.ContainsFunc(earlier.from, mayCreateFiles)
	switch {
	case spec.HasMembers():
		return p.makeGroups(ctx)
	case len(earlier.from) > 0:
		p.Inputs = p.inputsOf(ctx, earlier.from[0], nil)
	case p.Inputs == nil:
		p.Inputs = singleNullInput
	}
	return nil
}

// mayCreateFiles reports whether the tasks of a job are likely to create files: the user has asked
// to keep files, or the job runs commands and keeps their files by default.
func mayCreateFiles(job record.Job) bool {
	return job.Spec.GetKeepFiles() || (job.Spec.KeepsFiles() && len(job.Spec.Argv) > 0)
}

// mayInherit reports whether a stage may get a program from an earlier job: this machine lacks the
// file, and an earlier job can have built it.
func (p *Plan) mayInherit(program string) bool {
	earlierMayBuild := slices.ContainsFunc(slices.Concat(p.earlier.from, p.earlier.fromAll), mayCreateFiles)
	if p.Supplied != nil || !filepath.IsLocal(program) || !earlierMayBuild {
		return false
	}
	_, err := os.Lstat(program)
	return errors.Is(err, os.ErrNotExist)
}

// readJobs returns earlier jobs. Each must have all its inputs.
func (p *Plan) readJobs(ctx context.Context, ids []string) (jobs []record.Job, err error) {
	for _, id := range ids {
		if id == p.ID {
			return nil, fmt.Errorf("%w: job %s cannot follow itself; give each stage an ID of its own", conn.ErrInvalid, id)
		}
		job, err := p.farm.Job(ctx, id)
		switch {
		case errors.Is(err, conn.ErrNotFound):
			return nil, p.explainMissing(ctx, id)
		case err != nil:
			return nil, err
		case job.Incomplete != "":
			return nil, fmt.Errorf("no job can follow job %s yet: %w", id, record.Incomplete(job.Incomplete))
		}
		jobs = append(jobs, job)
	}
	return jobs, nil
}

// CheckEarlierJobsOf returns ErrConflict if the stage continues a job that has followed other jobs
// with the same IDs. That happens after the removal or the expiry of an earlier job.
func (p *Plan) CheckEarlierJobsOf(stage record.Job) error {
	for _, job := range slices.Concat(p.earlier.from, p.earlier.fromAll, p.earlier.after) {
		if job.Created > stage.Created {
			return fmt.Errorf(`%w: job %s has its results from a former job with the ID %s; use another ID for this stage, or first "farm job remove %[2]s"`,
				conn.ErrConflict, stage.Id, job.Id)
		}
	}
	return nil
}

// explainMissing returns the error for an ID that no job has.
func (p *Plan) explainMissing(ctx context.Context, id string) error {
	task, err := p.farm.TaskWithOptions(ctx, id)
	switch {
	case err != nil:
		return fmt.Errorf(`%w: there is no earlier job %.200q; "farm job list" shows the jobs`, conn.ErrNotFound, id)
	case task.Job != "":
		return fmt.Errorf("%w: %s is a task, but a stage follows whole jobs; name its job %s", conn.ErrInvalid, id, task.Job)
	}
	return fmt.Errorf(`%w: %s is a task, but a stage follows jobs; start that work with "farm run" or "farm map", `+
		`or wait for it first with "farm task wait %[2]s"`, conn.ErrInvalid, id)
}

// checkStage refuses a stage that cannot get what its earlier jobs produce.
func (p *Plan) checkStage(ctx context.Context) error {
	for _, job := range slices.Concat(p.earlier.from, p.earlier.fromAll) {
		if err := p.checkFilesOf(job); err != nil {
			return conn.Invalid(err)
		}
	}
	for _, job := range p.earlier.fromAll {
		if job.Spawned > 0 { // the number of tasks that other tasks have submitted into the job
			return fmt.Errorf("%w: other tasks have joined job %s, and a stage would lack their results; let that job's function return all results itself",
				conn.ErrInvalid, job.Id)
		}
	}
	if err := p.checkTypes(); err != nil {
		return conn.Invalid(err)
	}
	return p.checkEarlierInputs(ctx)
}

// checkFilesOf returns an error if the stage would lack the files that an earlier job creates.
func (p *Plan) checkFilesOf(job record.Job) error {
	spec := job.GetSpec() // nil for cells
	canCreateFiles := kinds.Of(spec.GetKind(), spec.GetHandler()).Has(kinds.KeptFiles)
	if !p.Kind.Has(kinds.Bundles) || !canCreateFiles {
		return nil
	}
	isHere := spec.Here != nil
	// A finished job that has discarded no files is harmless.
	isUnfinished := job.Finished == 0
	mayDiscard := isUnfinished || job.DiscardedFiles > 0 || job.MoreDiscarded
	switch {
	case p.Here && spec.KeepsFiles():
		return fmt.Errorf("job %s keeps its files in the farm, where a stage with --here does not find them; give --here to both jobs or to neither. "+
			"If the stage needs only the output, start the earlier job with --keep-files=false", job.Id)
	case p.Here: // the earlier job keeps no files in the farm
		return nil
	case isHere:
		return fmt.Errorf("job %s runs with --here, so its files stay in %s, where a stage in private folders does not find them; "+
			"give --here to both jobs or to neither", job.Id, spec.Here.GetFolder().GetPath())
	case !spec.KeepsFiles() && !spec.DiscardsFiles() && mayDiscard: // the job is older than the default of keeping files
		return fmt.Errorf("job %s discards the files that it creates, so the stage would lack them; run that job again with --keep-files", job.Id)
	}
	return nil
}

// resultsOf returns the type of a job's results, which is nil for commands and handlers. exact
// reports whether the job also stores them in farm's own encoding, as cells always do, and programs
// for a fold.
func resultsOf(job record.Job) (resultType *records.Type, exact bool) {
	resultType, _ = records.DecodeType(job.Signature.GetResults())
	return resultType, job.Spec == nil || job.Spec.FoldCall != "" // the jobs of cells have no Spec
}

// checkTypes returns an error if the results of the earlier jobs do not fit the parameters of the
// function. Workers check each value too, which covers the types that are not known here.
func (p *Plan) checkTypes() error {
	jobs := slices.Concat(p.earlier.from, p.earlier.fromAll)
	inputs := p.signature.Inputs // the type of the parameters; nil if it is not known
	switch {
	case len(jobs) == 0:
		return nil
	// Encode returns nil for a type that is too large.
	case p.Program != nil && (inputs == nil || inputs.Encode() == nil):
		return fmt.Errorf("farm does not know the parameters of %s, which it needs for a stage: get the Program from Client.Build", p.Spec.Call)
	case inputs == nil && len(p.Command) == 0: // a handler, which gets the values in their order
		return p.setOwnArguments(nil)
	case inputs == nil || inputs.TakesNothing():
		return nil
	}
	singles := len(p.earlier.from) // the number of parameters that get one result, and no slice
	if len(p.Spec.GroupBy) > 0 {
		singles = 0
	}
	ownCount := p.countOwnArguments()
	parameters, err := inputs.Arguments(len(jobs) + ownCount)
	if err != nil {
		return fmt.Errorf("%s cannot be this stage: %w. Give it a parameter for each job that it follows item by item, then one for each name "+
			"of --grid, and then a slice for each job whose results it takes together", p.Spec.Call, err)
	}
	if ownCount > 0 {
		if err := p.setOwnArguments(inputs.Fields[singles : singles+ownCount]); err != nil {
			return err
		}
		parameters = slices.Concat(parameters[:singles], parameters[singles+ownCount:])
	}
	for i, job := range jobs {
		switch results, exact := resultsOf(job); {
		case i >= singles:
			err = records.CheckAllFit(results, parameters[i], exact)
		case results != nil:
			err = records.CheckFit(results, parameters[i], exact)
		}
		if err != nil {
			return fmt.Errorf("the results of job %s do not fit %s: %w", job.Id, p.Spec.Call, err)
		}
	}
	return nil
}

// maxStoredType is the greatest size of the type of its results that a job keeps. Each answer about
// the job has that type.
const maxStoredType = 32 << 10

// storedSignature returns what later stages and readers need to know about the function, or nil.
func (p *Plan) storedSignature() *api.JobSignature {
	inputs, results := p.signature.Inputs, p.signature.Results
	if inputs == nil || results == nil {
		return nil
	}
	stored := &api.JobSignature{}
	if encoded := results.Encode(); len(encoded) <= maxStoredType {
		stored.Results = encoded
	}
	if len(p.signature.Columns) <= maxStoredType {
		stored.Columns = p.signature.Columns
	}
	// The function has several parameters, and they get the inputs.
	if inputs.Tuple && !p.Spec.GetsProducts() {
		stored.Parameters = inputs.Names()
	}
	return stored
}
