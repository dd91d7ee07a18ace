package send

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/command/here"
	"farm/internal/command/named"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/read"
	"farm/tasks/internal/job/record"
)

// The farm decides which results a map can reuse. For that, the client describes the named files,
// which a command reads in place, and numbers equal inputs, so that each repetition gets a result
// of its own. It does so without Reuse too, because a later map can reuse these results or continue
// the job.
//
// This file adds those descriptions to submissions. It also compares the named files of a continued
// job, and collects the doubts: the warnings that a reused result can be out of date.

// maxCountedInputs is the number of different inputs whose repetitions a map counts. Repetitions of
// further ones run again.
const maxCountedInputs = 1 << 20

// maxUnfollowed is the number of paths or programs that a warning lists.
const maxUnfollowed = 5

// repeats counts the inputs of a job that have the same work.
type repeats struct {
	seed   maphash.Seed
	counts map[uint64]uint32
}

// next returns the number of earlier calls of next with the same work.
func (r *repeats) next(w *api.Work) uint64 {
	if r.counts == nil {
		r.seed, r.counts = maphash.MakeSeed(), map[uint64]uint32{}
	}
	work := w.Purpose // with Here: a hash of the work without its options
	if len(work) == 0 {
		work = fmt.Appendf(nil, "%q %q %q", w.Input, w.Inputs, w.Argv)
	}
	key := maphash.Bytes(r.seed, work)
	n, known := r.counts[key]
	if known || len(r.counts) < maxCountedInputs {
		r.counts[key] = n + 1
	}
	return uint64(n)
}

// prepareReuse sets j.finder, which finds the files that a command line names, if the map runs
// commands whose files are on this machine.
func (j *Job) prepareReuse() {
	plan := j.plan
	// A server must not look at its own files for a caller.
	if plan.Kind.Has(kinds.Bundles) && plan.Template != nil && plan.Supplied == nil {
		j.finder = named.NewFinder(j.namedJob())
	}
}

// namedJob describes the map for package named. For a map without a command, Line is the name of
// the function, and only serves to tell maps apart.
func (j *Job) namedJob() named.Job {
	plan := j.plan
	job := named.Job{
		ID: plan.ID, Line: cmp.Or(argv.Quote(plan.Command), plan.Spec.Call), Here: plan.Here, Reuse: plan.Reuse, Visit: j.visit,
		Compared: plan.ComparedColumns(), Ignored: plan.IgnoreChanges, Follows: slices.Concat(plan.Spec.From, plan.Spec.FromAll, plan.Spec.After),
	}
	if plan.Here {
		job.Env = here.Environment() // a continued job has the same variables
		job.Shared = slices.Sorted(maps.Values(plan.Shared))
	}
	if plan.Shell || plan.Bash {
		job.Line = strings.Join(plan.Command, " ")
	}
	for name, value := range plan.Env {
		job.Env = append(job.Env, name+"="+value)
	}
	return job
}

// describeForReuse adds the named files and the number of the repetition to the submission of the
// current batch.
func (b *batcher) describeForReuse(ctx context.Context, msg *api.Submit) error {
	if b.finder != nil {
		if err := b.addNamedFiles(ctx, msg); err != nil {
			return fmt.Errorf("the files of %s: %w", warning.InputName(b.first), err)
		}
	}
	if b.plan.Supplied != nil && b.plan.Reuse {
		if err := b.recordUnfollowed(msg.Work); err != nil {
			return err
		}
	}
	if b.plan.Kind.Has(kinds.Bundles) && len(b.batch) == 1 {
		msg.Work.Repeat = b.repeats.next(msg.Work)
	}
	if len(b.earlier) > 0 { // earlier jobs have written a file that all inputs name
		earlier := b.earlier.find(b.compared(b.batch[0]), msg.Work.Repeat)
		b.finder.Restate(msg.Work, earlier) // hides the changes that the command itself has made
		if earlier.GetState() == record.Succeeded {
			b.knownInputs.Add(1)
		}
	}
	msg.CachedSince, msg.ReuseSince = b.cachedSince, b.visit.ReuseSince()
	if b.noReuseReason != "" { // no result of an earlier job is valid
		msg.ReuseJob = b.plan.ID // allows only this job's results, and a job never reuses its own
	}
	return nil
}

// compared returns the part of an input on which its result depends.
func (j *Job) compared(input []byte) []byte {
	return argv.Select(input, j.plan.ComparedColumns())
}

// firstNames keeps the first few different names. One goroutine adds them, and any can read them.
type firstNames struct{ list atomic.Pointer[[]string] }

func (f *firstNames) get() []string {
	if list := f.list.Load(); list != nil {
		return *list
	}
	return nil
}

func (f *firstNames) add(found []string) {
	for _, name := range found {
		if known := f.get(); len(known) < maxUnfollowed && !slices.Contains(known, name) {
			f.list.Store(new(append(slices.Clone(known), name)))
		}
	}
}

// recordUnfollowed keeps the absolute paths and programs of a command for a warning. It serves a
// map with Supplied, which must not look at this machine's files.
func (b *batcher) recordUnfollowed(w *api.Work) error {
	args := slices.Concat(w.Argv, slices.Sorted(maps.Values(b.plan.Env)))
	if b.plan.Shell || b.plan.Bash { // the user has not named the shell
		args = args[1:]
	}
	b.unfollowed.add(named.AbsolutePaths(args))
	if b.plan.Template == nil {
		return nil
	}
	line, err := b.plan.Template.Preview(b.batch[0], int64(b.first)+1)
	if err != nil {
		return conn.Invalid(err)
	}
	programs, unknown := named.Programs(line, b.plan.Env)
	b.programs.add(programs)
	b.unfollowed.add(unknown)
	return nil
}

// addNamedFiles adds the states of the files that the command line of the current input names, or
// that the user has declared for it.
func (b *batcher) addNamedFiles(ctx context.Context, msg *api.Submit) error {
	plan := b.plan
	input := b.batch[0]
	line, err := plan.Template.Preview(input, int64(b.first)+1)
	if err != nil {
		return conn.Invalid(err)
	}
	var declared []string
	if (plan.Here || b.visit != nil) && plan.InputFiles != nil {
		paths, err := plan.InputFiles(input)
		if err != nil {
			return conn.Invalid(err)
		}
		for _, path := range paths {
			if plan.InputDir != "" && !filepath.IsAbs(path) {
				path = filepath.Join(plan.InputDir, path)
			}
			declared = append(declared, path)
		}
	}
	if !plan.Here { // the declared files travel with the task, so the farm compares them
		b.visit.FollowInputs(declared...)
		declared = nil
	}
	if b.finder.Describe(ctx, msg, line, declared) != nil { // Describe fails only when ctx ends
		return conn.ContextError(ctx)
	}
	return nil
}

// checkNamedFiles compares the files of the inputs that the job has finished. A change is
// ErrConflict. In private folders it concerns only programs and absolute paths.
func (j *Job) checkNamedFiles(ctx context.Context) error {
	if j.finder == nil || j.opened.Done == 0 {
		return nil
	}
	paths, err := j.changedNamedFiles(ctx)
	if len(paths) > 0 { // another input can have written such a file, which is no change by the user
		if err := j.recordFileUses(ctx); err != nil {
			return err
		}
		paths, err = j.changedNamedFiles(ctx)
	}
	if len(paths) == 0 {
		return err
	}
	return cannotContinue(j.opened, paths)
}

// changedNamedFiles returns the sorted paths of the named files that have changed since their
// inputs have succeeded.
func (j *Job) changedNamedFiles(ctx context.Context) ([]string, error) {
	isOnlyTask := j.opened.Inputs == 1 && j.opened.State != "open"
	changed := map[string]bool{}
	for task, err := range j.lastTasks(ctx) {
		if err != nil {
			return nil, err
		}
		if task.State != record.Succeeded {
			continue
		}
		paths, err := j.finder.Changed(ctx, task.Task, isOnlyTask)
		if err != nil { // Changed fails only when ctx ends
			return nil, conn.ContextError(ctx)
		}
		for _, path := range paths {
			changed[path] = true
		}
	}
	return slices.Sorted(maps.Keys(changed)), nil
}

// recordFileUses tells the finder which files the tasks of the job name and have written.
func (j *Job) recordFileUses(ctx context.Context) error {
	for task, err := range j.lastTasks(ctx) {
		if err != nil {
			return err
		}
		j.finder.RecordUses(task.Task)
	}
	return nil
}

// inputTask is the task of an input, or its last retry.
type inputTask struct {
	*api.Task
	position uint64
}

// lastTasks yields the task of each input that the job has received. An error is the last element.
// The result is a plain function type: with iter.Seq2, the compiler would repeat the methods of the
// embedded api.Task in each package that reaches Job.
func (j *Job) lastTasks(ctx context.Context) func(func(inputTask, error) bool) {
	return func(yield func(inputTask, error) bool) {
		pages := j.farm.Pages(j.plan.ID)
		for _, r := range j.received {
			for position := r.First; position < r.First+r.Count; position++ {
				task, err := j.lastTask(ctx, pages, position, j.opened.Retries)
				if !yield(inputTask{task, position}, err) || err != nil {
					return
				}
			}
		}
	}
}

// lastTask returns the task of the input at a position, or its last retry. retries is the number of
// times that the job was retried.
func (j *Job) lastTask(ctx context.Context, pages *record.Pages, position, retries uint64) (*api.Task, error) {
	task, err := pages.Find(ctx, position)
	if err != nil {
		return nil, err
	}
	// Follow knows the IDs of the retries. Only the task that it finds matters, and not the
	// outcome.
	var outcome read.Result
	err = outcome.Follow(ctx, read.Input{Task: task, Of: 1, Retries: retries}, func(ctx context.Context, id string) (*api.Task, error) {
		retry, err := j.farm.TaskWithInputs(ctx, id)
		if err == nil {
			task = retry
		}
		return retry, err
	})
	return task, err
}

// doubts returns the reasons why a result that the map has not computed can be out of date.
func (j *Job) doubts() (sentences []string) {
	sentences = append(sentences, j.keptSettings...)
	sentences = append(sentences, j.folderDoubts...)
	if j.changeDoubt != "" {
		sentences = append(sentences, j.changeDoubt)
	}
	if paths := j.unfollowed.get(); paths != nil {
		sentences = append(sentences, fmt.Sprintf("farm does not notice changes of %.200q, which the request has not supplied", paths))
	}
	continuesHere := j.plan.Here && j.opened.GetDone() > 0
	if j.finder != nil && (j.plan.Reuse || continuesHere) {
		sentences = append(sentences, j.finder.Doubts()...)
	}
	return sentences
}

// CompareShared records a doubt if a file that several inputs name has changed during the job, and
// the job has reused results. Call it after the map has stopped reading results.
func (j *Job) CompareShared(ctx context.Context) {
	if j.finder == nil || j.changeDoubt != "" {
		return
	}
	path := j.finder.ChangedMeanwhile(ctx)
	if path == "" {
		return
	}
	if job, err := j.farm.Job(ctx, j.plan.ID); err != nil || job.Reused > 0 {
		j.changeDoubt = fmt.Sprintf("several inputs name %.200q, which has changed during the job, so a reused result can be out of date; "+
			"if inputs depend on each other, run the job without --reuse", path)
	}
}

// WarnOfReused records a warning about the reused results of a job that goes on without its client,
// which therefore cannot call CompareShared at the end.
func (j *Job) WarnOfReused(sealed record.Job) {
	if sealed.Reused == 0 || j.changeDoubt != "" {
		return
	}
	if programs := j.programs.get(); programs != nil {
		j.changeDoubt = fmt.Sprintf("the job has reused results, and farm does not notice whether the installed programs %.200q have changed since then", programs)
	}
	if j.finder == nil || sealed.Reused == sealed.Inputs {
		return
	}
	if path := j.finder.SharedData(); path != "" {
		j.changeDoubt = fmt.Sprintf("several inputs name %.200q, and a detached job does not notice if one of them changes that file; "+
			"if inputs depend on each other, run the job without --reuse", path)
	}
}
