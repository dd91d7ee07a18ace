package send

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/base/lookahead"
	"farm/internal/command/argv"
	"farm/internal/command/here"
	"farm/internal/command/named"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// A map refuses to start if it would reuse or keep a result, although a file that the result's run
// can have read has changed since. For example, the user has edited a module that the command's
// script imports. Package named decides which files count: its Visit, Job.visit, compares the
// folder with its state at earlier jobs. This file finds the results, in the donors: the jobs from
// which the map can get results.
//
// For most maps this check ends at once, because nothing has changed since any earlier job of their
// command. The others read their inputs in advance, because a change matters only for a result that
// they would really get: after an edit of both a script and its module, all inputs run again
// anyway.

// refuseStaleResults returns ErrConflict if the map would get a result that a changed file can have
// made stale.
func (j *Job) refuseStaleResults(ctx context.Context) error {
	if err := j.recordContinuedTasks(ctx); err != nil {
		return err
	}
	hasChanges := func(job record.Job) bool { return len(j.visit.Changes(job.Job, job.Id)) > 0 }
	if changed := j.limitCache(); len(changed) == 0 && !slices.ContainsFunc(j.donors, hasChanges) {
		return nil
	}
	wanted, err := j.findWantedResults(ctx)
	if err != nil {
		return err
	}
	changed := j.limitCache()        // the visit now knows the named files, whose changes do not count
	if wanted.onlyJob == j.plan.ID { // all inputs run again anyway
		changed = nil
	}
	for _, job := range j.donors {
		if job.Id == j.plan.ID { // the map continues this job, and keeps all its results
			if paths := j.visit.Changes(job.Job, job.Id); len(paths) > 0 {
				return cannotContinue(job, paths)
			}
			continue
		}
		origins, err := j.takeResultsOf(ctx, job, wanted)
		if err != nil {
			return err
		}
		for _, origin := range origins {
			changed = append(changed, j.visit.Changes(job.Job, origin)...)
		}
	}
	if len(changed) > 0 {
		return cannotReuse(slices.Compact(slices.Sorted(slices.Values(changed))))
	}
	return nil
}

// limitCache sets j.cachedSince. It returns the changed files if the results of the command's last job
// are in the farm's cache, and can be stale.
func (j *Job) limitCache() (changed []string) {
	if j.plan.Reuse && j.plan.Template != nil && named.Watched(j.namedJob()) {
		j.cachedSince, changed = j.visit.CachedSince()
	}
	return changed
}

// CheckRetry returns ErrConflict if the retry of a job and its pipeline would put new results
// beside stale ones. It looks only at the jobs in the current folder, and only for a context from
// named.WithCheckedRetries.
func CheckRetry(ctx context.Context, farm record.Farm, job record.Job) error {
	ignored, checks := named.CheckedRetries(ctx)
	if !checks {
		return nil
	}
	inspected, err := farm.CallJob(ctx, "get", job.Id, &api.Call{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: job.Id, Inspect: true}}})
	if err != nil {
		return err
	}
	if len(inspected.Stages) == 0 { // the job belongs to no pipeline
		return checkOneRetry(ctx, farm, job, ignored)
	}
	for _, stage := range inspected.Stages {
		if err := checkOneRetry(ctx, farm, record.JobOf(stage), ignored); err != nil {
			return err
		}
	}
	return nil
}

// NoteOutputs looks at the current folder if a job has written into it. The outputs of a detached job
// are unknown until a client has seen them, and only known outputs are made again after their removal.
func NoteOutputs(ctx context.Context, farm record.Farm, job record.Job) {
	if runsInCurrentFolder(job) {
		named.Arrive(ctx, named.Job{ID: job.Id, Here: true, IsRetry: true}, (&Job{farm: farm}).jobFinder(ctx))
	}
}

func runsInCurrentFolder(job record.Job) bool {
	folder, _ := os.Getwd() // a folder without a path is not that of the job
	return job.Spec.GetHere() != nil && job.Spec.Here.Folder.GetPath() == folder
}

// checkOneRetry is CheckRetry for one job. If the retry may run, it records its start in the visit.
func checkOneRetry(ctx context.Context, farm record.Farm, job record.Job, ignored []string) error {
	if !runsInCurrentFolder(job) || job.Failed == 0 || job.Incomplete != "" {
		return nil
	}
	j := &Job{farm: farm}
	j.visit = named.Arrive(ctx, named.Job{ID: job.Id, Here: true, IsRetry: true, Ignored: ignored, Earlier: []*api.Job{job.Job}}, j.jobFinder(ctx))
	if !j.visit.Knows(job.Job) {
		return nil
	}
	hasResults := false
	for task, err := range j.keptTasks(ctx, job.Id) {
		if err != nil {
			return err
		}
		if task.State == record.Succeeded {
			hasResults = true
			j.visit.RecordReads(task)
		}
	}
	if paths := j.visit.Changes(job.Job, job.Id); hasResults && len(paths) > 0 {
		return fmt.Errorf("%w: %s since job %s began, so its results can be out of date. To begin anew, repeat its command without that ID. "+
			"To keep the results and run only the other inputs, add %s", conn.ErrConflict, whatHasChanged(paths), job.Id, ignoreFlags(paths))
	}
	j.visit.Begin(job.Job)
	return nil
}

// findDonors returns the jobs whose results the map can get, the newest first. The map's own job
// comes first if it exists and can have results.
func (j *Job) findDonors(ctx context.Context) (donors []record.Job, err error) {
	if j.plan.Template == nil || !named.Watched(j.namedJob()) {
		return nil, nil
	}
	ownJob, err := j.farm.Job(ctx, j.plan.ID)
	switch {
	case errors.Is(err, conn.ErrNotFound): // the job is new, so only other jobs can be donors
	case err != nil:
		return nil, err
	case !slices.Equal(ownJob.Spec.GetArgv(), j.plan.Spec.Argv) || (ownJob.Spec.GetHere() != nil) != j.plan.Here: // open reports the conflict
		return nil, nil
	case allSucceeded(ownJob): // no input runs again, so no other job matters
		return []record.Job{ownJob}, nil
	case ownJob.Done > 0 || ownJob.Succeeded+ownJob.Failed < ownJob.Total: // it has results, or unfinished tasks
		donors = append(donors, ownJob)
	}
	if !j.plan.Reuse {
		return donors, nil
	}
	const anyState = ""
	others, err := j.similarJobs(ctx, anyState)
	others = slices.DeleteFunc(others, func(job record.Job) bool { return job.Id == j.plan.ID })
	return append(donors, others...), err
}

// similarJobs returns the jobs of the client's token that are in a state, and have the same folder
// and the same fixedWords as the map, the newest first. Their command lines can spell the
// placeholders differently. An empty state selects all.
func (j *Job) similarJobs(ctx context.Context, state string) (jobs []record.Job, err error) {
	var folder string // empty for a map without Here, and so for the jobs that match it
	if j.plan.Here {
		if folder, err = os.Getwd(); err != nil {
			return nil, conn.Invalid(err)
		}
	}
	ownWords := fixedWords(j.plan.Spec.Argv)
	for cursor, more := "", true; more; more = cursor != "" {
		r, err := j.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListJobs{ListJobs: &api.ListJobs{State: state, Cursor: cursor, Limit: jobsPerPage}}}, conn.ShortCall)
		if err != nil {
			return nil, err
		}
		cursor = r.GetJobs().GetNext()
		for _, listed := range r.GetJobs().GetJobs() {
			job := record.JobOf(listed)
			line := listed.Spec.GetArgv()
			if len(line) == 0 || listed.Spec.GetHere().GetFolder().GetPath() != folder {
				continue
			}
			if strings.HasSuffix(line[len(line)-1], "...") { // the list shortens a long command
				if job, err = j.farm.Job(ctx, listed.Id); err != nil && !errors.Is(err, conn.ErrNotFound) {
					return nil, err
				}
			}
			if slices.Equal(fixedWords(job.GetSpec().GetArgv()), ownWords) {
				jobs = append(jobs, job)
			}
		}
	}
	if len(jobs) == 0 {
		return nil, nil
	}
	token, err := j.ownToken(ctx)
	return slices.DeleteFunc(jobs, func(job record.Job) bool { return job.By != token }), err
}

// jobsPerPage is the greatest page of a list of jobs.
const jobsPerPage = 1000

// fixedWords returns the words of a command line that have no placeholder.
func fixedWords(line []string) []string {
	return slices.DeleteFunc(strings.Fields(strings.Join(line, " ")), func(word string) bool { return strings.Contains(word, "{") })
}

// recordContinuedTasks tells the visit of the files that the map's existing job has used.
func (j *Job) recordContinuedTasks(ctx context.Context) error {
	if len(j.donors) == 0 || j.donors[0].Id != j.plan.ID {
		return nil
	}
	for task, err := range j.keptTasks(ctx, j.plan.ID) {
		if err != nil {
			return err
		}
		if isRunning := task.State == "running"; isRunning || task.State == record.Succeeded {
			j.visit.RecordFilesInUse(task, isRunning)
		}
	}
	return nil
}

// workKey is a hash of an input and of the states of its named files.
type workKey [sha256.Size]byte

// keyOf returns the key of an input. state returns the state of files[i]: a hash that changes with
// the file.
func keyOf(input []byte, files []*api.NamedFile, state func(i int) uint64) workKey {
	b := slices.Clone(input)
	for i, file := range files {
		b = fmt.Appendf(b, " %d %d", state(i), file.Content)
	}
	return sha256.Sum256(b)
}

// wantedResults describes the results for which a map would ask.
type wantedResults struct {
	counts     map[workKey]int // for each key, the number of inputs that have no result yet
	matchesAll bool            // the map has more inputs than it can read in advance, so each result counts
	onlyJob    string          // the only job whose results the map may reuse, or empty
}

// findWantedResults returns the results for which the map would ask. It builds the submission of
// each input without sending it, which also tells the visit of the named files.
func (j *Job) findWantedResults(ctx context.Context) (*wantedResults, error) {
	dryRun, err := j.newDryRun(ctx)
	if err != nil {
		return nil, err
	}
	b := dryRun.newBatcher(&Progress{})
	wanted := &wantedResults{counts: map[workKey]int{}}
	for input, err := range j.peekInputs() {
		if errors.Is(err, lookahead.ErrTooLong) {
			wanted.matchesAll = true
			break
		}
		if err != nil { // the map ends there too, and reports it
			break
		}
		b.extendBatch(input)
		msg, err := b.request(ctx, ackOnly)
		if err != nil {
			break
		}
		files := msg.Work.Named
		wanted.counts[keyOf(j.compared(input), files, func(i int) uint64 { return files[i].State })]++
		wanted.onlyJob = msg.ReuseJob
		b.nextBatch()
	}
	if ctx.Err() != nil {
		return nil, conn.ContextError(ctx)
	}
	return wanted, nil
}

// takeResultsOf takes the results of a job out of the wanted ones, and returns the jobs that have
// computed them.
func (j *Job) takeResultsOf(ctx context.Context, job record.Job, wanted *wantedResults) ([]string, error) {
	wantsNothing := len(wanted.counts) == 0 && !wanted.matchesAll
	wantsOtherJob := wanted.onlyJob != "" && wanted.onlyJob != job.Id
	if wantsNothing || wantsOtherJob {
		return nil, nil
	}
	origins := map[string]string{} // see addOrigin
	for task, err := range j.keptTasks(ctx, job.Id) {
		if err != nil {
			return nil, err
		}
		left := task.GetLeft() // the states in which the task has left its named files
		// Superseded: a later job has run the input with other options. Unsteady: a file has
		// changed during the run.
		isValid := task.State == record.Succeeded && !task.Superseded && left.GetUnsteady() == ""
		if !isValid || len(left.GetStates()) != len(task.Named) {
			continue
		}
		key := keyOf(j.compared(task.Inputs[0]), task.Named, func(i int) uint64 { return left.States[i] })
		if wanted.counts[key] == 0 && !wanted.matchesAll {
			continue
		}
		if len(origins) == 0 { // one task stands for the settings of the whole job
			if same, err := j.hasSameSettings(ctx, job.Id, task.Id); !same {
				return nil, err
			}
		}
		wanted.counts[key]--
		if wanted.counts[key] <= 0 {
			delete(wanted.counts, key)
		}
		j.addOrigin(ctx, origins, cmp.Or(task.ReusedFrom, task.Id))
	}
	return slices.Collect(maps.Values(origins)), nil
}

// addOrigin adds the ID of the job that has run a task to origins. The key is the task's ID up to
// its last dot, so that the tasks of one job cost one request. If the task has expired, that prefix
// serves as the job's ID.
func (j *Job) addOrigin(ctx context.Context, origins map[string]string, taskID string) {
	prefix := taskID[:max(strings.LastIndex(taskID, "."), 0)] // the ID of a map's task is JOB.POSITION
	if _, known := origins[prefix]; known {
		return
	}
	origins[prefix] = prefix
	if task, err := j.farm.TaskWithInputs(ctx, taskID); err == nil { // a retry has another form of ID
		origins[prefix] = task.Job
	}
}

// hasSameSettings reports whether a task of a job has the variables and the arguments of the map.
func (j *Job) hasSameSettings(ctx context.Context, jobID, taskID string) (bool, error) {
	job, err := j.farm.Job(ctx, jobID)
	if err != nil {
		return false, err
	}
	if place := job.Spec.GetHere(); place != nil && here.Changed(place.Env) != "" {
		return false, nil
	}
	r, err := j.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_GetWork{GetWork: &api.GetWork{Task: taskID}}}, conn.ShortCall)
	if err != nil {
		return false, err
	}
	work := r.GetWork().GetWork()
	env := map[string]string{}
	for _, text := range work.GetEnv() {
		name, value, _ := strings.Cut(text, "=")
		env[name] = value
	}
	return maps.Equal(env, j.plan.Env) && maps.Equal(work.GetArgs(), j.plan.Args), nil
}

func cannotReuse(paths []string) error {
	return fmt.Errorf("%w: %s since the runs whose results --reuse would take, and farm cannot know whether the command reads such a file. "+
		"If it does, run the job once without --reuse; a file that you declare with --file then makes the inputs run again by itself. If it does not, add %s",
		conn.ErrConflict, whatHasChanged(paths), ignoreFlags(paths))
}

func cannotContinue(job record.Job, paths []string) error {
	anew := "repeat the command with another --id"
	if job.Finished == 0 {
		anew = fmt.Sprintf(`end the job with "farm job cancel %s", and repeat the command without that ID`, job.Id)
	}
	return fmt.Errorf("%w: %s since job %s began, so its results can be out of date. To begin anew, %s. To continue the job all the same, add %s",
		conn.ErrConflict, whatHasChanged(paths), job.Id, anew, ignoreFlags(paths))
}

// maxShownPaths is the number of changed files that an error names.
const maxShownPaths = 8

// whatHasChanged returns a clause such as `"a.py" has changed`.
func whatHasChanged(paths []string) string {
	var shown []string
	for _, name := range paths[:min(len(paths), maxShownPaths)] {
		shown = append(shown, fmt.Sprintf("%.200q", name))
	}
	switch list := strings.Join(shown, ", "); {
	case len(paths) == 1:
		return list + " has changed"
	case len(paths) > maxShownPaths:
		return fmt.Sprintf("%s and %d more files have changed", list, len(paths)-maxShownPaths)
	default:
		return list + " have changed"
	}
}

// ignoreFlags returns the flags with which the user can accept the changes of these files.
func ignoreFlags(paths []string) string {
	var flags []string
	for _, pattern := range named.Cover(paths) {
		flags = append(flags, "--ignore-changes", pattern)
	}
	return argv.Quote(flags)
}
