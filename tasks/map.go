package tasks

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/tasks/internal/job"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/job/send"
)

// Limits of a map. A batch is the inputs of one task.
const (
	// MaxChunk is the greatest value of Map.Chunk. A map chooses larger batches only for very short
	// inputs.
	MaxChunk = describe.MaxChunk
	// MaxChunkBytes is the greatest size in bytes of a batch of Map.Chunk, unless a single input is larger.
	MaxChunkBytes = describe.MaxChunkBytes
	// MaxFileInputs is the greatest number of inputs of a map with InputFiles.
	MaxFileInputs = check.MaxFileInputs
	// MaxEarlierJobs is the greatest number of jobs in Map.From, Map.FromAll and Map.After
	// together.
	MaxEarlierJobs = check.MaxEarlierJobs
)

// Map describes a function, a handler or a command, and how to call it with each of many inputs.
// See Client.Map.
type Map struct {
	// ID of the job; empty: NewID. A map with the ID and inputs of an earlier one continues it:
	// results that exist are not computed again, and a cancelled job is resumed. Other inputs are
	// ErrConflict; see MapRun.Check. With Here, a map without an ID continues a job that still runs
	// with the same command, variables, arguments and inputs.
	ID string
	// From, FromAll and After make the map a stage of a pipeline. They have the IDs of earlier
	// jobs, at most MaxEarlierJobs together. These jobs must have all their inputs, as after
	// MapRun.Submit, but need not have ended. See docs/pipelines.md.
	//
	// With From, the map has the inputs of these jobs, so pass nil as its own. Each input runs as
	// soon as it has succeeded in all of them. If the map has inputs of its own, they must be objects,
	// and it combines each of them with each input of these jobs. With FromAll and After, each input waits until the
	// whole jobs have succeeded; nil inputs then mean one run.
	//
	// A function or handler gets no input, but the result of its input in each job of From, then
	// the values of its own input, and then a slice of all results for each job of FromAll. A command reads the earlier output on
	// standard input. Commands and programs find the files in their folder that the earlier runs
	// have created. After passes nothing on. An input whose earlier run has failed ends with
	// ErrSkipped.
	From, FromAll []string
	After         []string `option:"-"`
	// GroupBy has placeholders, such as "{sample}". The map then has one input for each different key
	// among the inputs of the jobs in From. It starts when all members of its group have succeeded, and
	// gets their results and files as with FromAll.
	GroupBy []string
	// PassFiles lets a command or program pass on the files of earlier jobs that it has not changed.
	// Otherwise later stages get only the files that it has created or changed.
	PassFiles bool
	// Source is a program, and Call the name of its function to call for each input. If the
	// function has several parameters, each input is a JSON array of arguments. A new job is
	// refused if the function changes a package variable that lacks the line //farm:cache.
	Source string
	Call   string
	// Handler, instead of Call, is the name of a handler to call for each input, each time in a
	// task of its own. Source, Files and Strict are then only for the fold.
	Handler string
	// Program is a compiled Go package that has the function Call. See Client.Build. FoldCall is
	// then also a function of that package, unless Source declares it.
	Program *Program
	// Command, instead of Call, is a command line to run for each input, each time in a task of its
	// own. {} stands for the input, and {NAME} for a member of an input that is an object;
	// docs/run.md lists all placeholders. With Shell or Bash, a shell runs the line, and inputs
	// still stay text. Source and Strict are only for the fold; without Source, FoldNamespace must
	// have the function. Task describes Env and the results.
	Command []string
	Shell   bool
	Bash    bool
	Env     map[string]string
	// IgnoreExported is as in Task.
	IgnoreExported bool
	// Here runs each Command in the current folder of this process, with its search paths, home and
	// locale. Only workers that see the same folder get the tasks. No file travels, so Shared and
	// InputFiles only declare files. It needs a file in the folder .farm-here until all inputs have
	// succeeded. See docs/run.md.
	Here bool
	// Shared, KeepFiles, DiscardFiles and Grants are as in Task. The job stores the shared files
	// once for all tasks. See ResultOptions for the kept files.
	Shared       map[string]string
	KeepFiles    bool
	DiscardFiles bool
	Grants       []string
	// KeepFailedFiles is as in Task, for each input.
	KeepFailedFiles bool
	// InputFiles, if not nil, returns the files that travel with an input of a program or command.
	// Their paths are relative to InputDir, or to the current folder, and they have the same paths
	// in the task's folder. Use InputIsPath if each input is the path of its file. Such a map reads
	// all its inputs at the start, at most MaxFileInputs, to refuse a job that cannot fit.
	//
	// With InputFiles or KeepFiles, each input has a task of its own.
	InputFiles func(input json.RawMessage) ([]string, error) `json:"-"`
	InputDir   string
	// Supplied, if not nil, takes the place of this machine's files: the paths in Shared and of
	// InputFiles must be its keys, and a program with a relative path must be in Shared. A server
	// uses it for the files of its callers. A key that ends with a slash is an empty folder.
	Supplied map[string]SuppliedFile `json:"-"`
	// Reuse gives an input of a program or command the result and the files of a kept successful
	// task of the same token that had the same work. Each input then has a task of its own. See
	// docs/reuse.md for what farm compares, and Job.Reused and MapRun.Doubts.
	Reuse bool
	// IgnoreChanges has patterns of files and folders, such as "notes.md" or "**/*.log". With Here,
	// a map ends with ErrConflict before anything runs if it would reuse or keep a result, and a
	// file in the folder has changed since the run. The changes of these files are accepted
	// instead.
	IgnoreChanges []string
	// FoldNamespace and FoldCall, if set, name a namespace and a function of Source. farm calls the
	// function in the namespace with each result, exactly once.
	FoldNamespace string
	FoldCall      string
	// FoldAnyOrder folds each result as soon as it is ready. Otherwise farm folds results in the
	// order of their inputs. A retried input loses its place if the fold has already taken a later
	// result; see Job.OutOfOrder.
	FoldAnyOrder bool
	// Strict refuses inputs with fields that the type of Call's parameter does not have. Otherwise
	// farm ignores such fields, like encoding/json.
	Strict bool
	// Continue keeps the variables of FoldNamespace, so that the fold continues from them.
	// Otherwise farm first executes Source there, which sets the variables to their initial values.
	Continue bool
	// Engine executes the code. See Task.Engine. An existing FoldNamespace keeps its own engine.
	Engine string
	// Args are named texts that the code can read, also that of the fold.
	Args map[string]string
	// Files are the files that the code of each task can read by name, with farm.ReadFile. The
	// limit is MaxFiles bytes together. The job stores them once for all tasks. For a program or
	// command they are like Shared, and the fold cannot read them.
	Files map[string][]byte
	// Chunk is the number of inputs in each task, at most MaxChunk. 0 adjusts it to the time that
	// inputs take. It changes no outcome: farm divides a task whose inputs cannot succeed together.
	Chunk int
	// Concurrency is the number of inputs that can run at the same time, on all workers together.
	// The farm keeps it with the job, see Client.LimitJob. With 0, a new job has no limit and a
	// continued one keeps its limit; NoLimit removes that.
	Concurrency int
	// StopAfter stops the job when this many inputs have failed after their retries. The farm then
	// cancels all inputs behind the last of them, lets the earlier ones finish, and ends the job as
	// cancelled. With 0, a new job never stops and a continued one keeps its limit; NoLimit removes
	// that. The map ends with ErrStopped. For MapRun.Submit, a limit is at most MaxStopAfter.
	StopAfter int
	// Speculate says whether an input that runs much longer than the others gets a second attempt
	// on an idle worker. The first success counts, and farm stops the other attempt. That has two
	// dangers. The attempts can damage a file that both write, so farm refuses Here, and starts no
	// second attempt with a grant to write. And random results are biased towards the draws that
	// are quick to compute. With nil, a new job does not speculate, and a continued job keeps its
	// choice.
	Speculate *bool
	// Timeout and Retries apply to each input.
	Timeout  time.Duration
	Retries  int
	Priority int
	// FailAfterLosses is as in Task. The fold has it only if it is above the default.
	FailAfterLosses int
	// Queue and Key of the tasks. See Task.
	Queue, Key string
	// Backoff, BackoffMax and Keep of the tasks. See Task.
	Backoff, BackoffMax time.Duration
	Keep                time.Duration
	// Labels are the labels that a worker must have to execute the tasks.
	Labels map[string]string
	// CPUs, Memory and Resources are what each task needs, which runs its inputs one after the
	// other. Duration is the expected time of one input. See Task. The fold needs none of them.
	CPUs      int
	Memory    int64
	Resources map[string]int
	Duration  time.Duration
}

// Values returns the elements of a slice as the inputs of a map.
func Values[T any](values []T) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for _, v := range values {
			j, err := plainjson.MarshalExact(v)
			if !yield(j, err) || err != nil {
				return
			}
		}
	}
}

// InputIsPath is the Map.InputFiles for inputs that are strings with the path of a file or folder.
func InputIsPath(input json.RawMessage) ([]string, error) {
	var name string
	if json.Unmarshal(input, &name) != nil || name == "" {
		return nil, fmt.Errorf("%.100s is not a string with a path", input)
	}
	return []string{name}, nil
}

// MapRun is a map in execution. Use one of Results, ResultsWith and Submit, once.
type MapRun struct {
	ID string // ID of the job; see Map.ID for a map that gets that of a running job when it starts

	c        *Client
	spec     Map
	inputs   iter.Seq2[json.RawMessage, error]
	progress send.Progress
	findings describe.Findings
	compared []string // see CompareOnly
	mayJoin  bool     // the map takes the ID of a running job with the same work, if there is one
}

// Map prepares a map over inputs. Range over Results to execute it:
//
//	run := c.Map(tasks.Map{Source: program, Call: "resize"}, tasks.Values(pictures))
//	for result, err := range run.Results(ctx) {
//		…
//	}
//
// The inputs of a function are converted as "farm map" converts JSON: the key unit_price fills the
// field UnitPrice, and "7" becomes a number for an int. The job stores the converted inputs, but
// InputFiles and MapRun.ResultsWith get the original ones. MapRun.Verify and MapRun.Doubts name
// what does not reach the function.
//
// A stage of a pipeline submits all its inputs before it yields the first result. Any other
// map reads inputs as it needs them, so they can be many more than fit into memory. It reads them
// on its own goroutine, and stops after Results has ended. If reading an input can block for long,
// it should end with the context.
func (c *Client) Map(spec Map, inputs iter.Seq2[json.RawMessage, error]) *MapRun {
	mayJoin := spec.Here && spec.ID == ""
	if spec.ID == "" {
		spec.ID = NewID()
	}
	spec.KeepFiles = spec.KeepFiles || spec.KeepFailedFiles
	return &MapRun{ID: spec.ID, c: c, spec: spec, inputs: inputs, mayJoin: mayJoin}
}

// Progress returns the number of submitted inputs, and how many of them are done. After Submit,
// done counts the inputs that the farm has accepted. Progress is safe for concurrent use.
func (r *MapRun) Progress() (submitted, done int64) { return r.progress.Counts() }

// Doubts returns a sentence for each of the first few reasons why a result can be out of date that
// the map has reused, or has found in the job that it continues. An example is a program that farm
// cannot follow, or a continued job that keeps another Strict, FoldAnyOrder or Engine. It also
// returns the warnings about the inputs. Call Doubts after the map has ended.
func (r *MapRun) Doubts() []string {
	doubts := r.progress.Doubts()
	for _, w := range r.findings.Warnings() {
		doubts = append(doubts, w.Message)
	}
	return doubts
}

// Fold waits until farm has folded every result, and returns the last task of the fold. Its value
// is the result of the fold, which skips failed inputs. Call Fold after Results has ended without
// an error. If the job was cancelled, the error matches ErrCancelled. If another map has used the
// same variables meanwhile, it matches ErrConflict.
func (r *MapRun) Fold(ctx context.Context) (*Info, error) {
	ended, err := r.c.farm.WaitJob(ctx, r.ID)
	if err != nil {
		return nil, err
	}
	job := newJob(ended.Job)
	switch {
	case job.Stopped != "":
		return nil, publicError(r.c.farm.WhyStopped(ctx, ended))
	case job.State == "cancelled":
		return nil, record.Explain(job.Incomplete, fmt.Errorf("the fold of job %s lacks results: %w", r.ID, ErrCancelled))
	case job.FoldFailed > 0 && job.FirstError != "":
		return r.waitForJobTask(ctx, job.FirstError)
	case job.FoldFailed > 0:
		return nil, fmt.Errorf("%w: job %s could not fold all of its results", ErrNotFound, r.ID)
	case job.LastFold == "":
		return nil, fmt.Errorf("%w: job %s has folded no results", ErrNotFound, r.ID)
	}
	if err := r.c.checkFoldAlone(ctx, ended, false /* foldsMore */); err != nil {
		return nil, err
	}
	return r.waitForJobTask(ctx, job.LastFold)
}

// waitForJobTask is Client.Wait for a task of the job. After the end of that task, another one can
// get its ID.
func (r *MapRun) waitForJobTask(ctx context.Context, task string) (*Info, error) {
	t, err := r.c.Wait(ctx, task)
	if t != nil && t.Job != r.ID {
		return nil, fmt.Errorf("%w: task %s of job %s is no longer kept, and a later task has its ID", ErrNotFound, task, r.ID)
	}
	return t, err
}

// Results executes the map and yields one result for each input, in the order of the inputs. For an
// input that failed, it yields an *InputError and continues. Any other error is a *MapError, and
// the last element. The results are JSON; [InputResult.Decode] also reads their unexported fields.
//
// Results submits inputs ahead of the results that the loop has taken, but keeps few results in
// memory. If the loop ends early, because of an error, the context or a break, Results cancels the
// job; after an error or a break it leaves a job that another map has continued. If the context
// ends with ErrDetached or this program dies, the job continues with the submitted inputs. In all
// cases a Map with the same ID and inputs continues it.
func (r *MapRun) Results(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		err := r.joinRunning(ctx)
		if err == nil {
			err = job.Run(ctx, r.c.farm, r.describe(), &r.progress, valuesTo(yield))
		}
		if err != nil {
			yield(nil, r.wrapError(err))
		}
	}
}

// ResultsWith is like Results, but yields each input together with its result or its failure, and
// can write the created files into a folder. An error concerns the whole map, and is the last
// element.
func (r *MapRun) ResultsWith(ctx context.Context, o ResultOptions) iter.Seq2[InputResult, error] {
	return func(yield func(InputResult, error) bool) {
		if err := r.joinRunning(ctx); err != nil {
			yield(InputResult{}, r.wrapError(err))
			return
		}
		m := r.describe()
		m.KeepInputs = true
		m.OutDir = o.OutDir
		if o.OutDir != "" || o.EachFile != nil {
			// The caller asks for the files, so a default to keep them becomes a request.
			m.Spec.KeepFiles = m.Spec.KeepsFiles()
		}
		if err := job.Run(ctx, r.c.farm, m, &r.progress, r.c.outputTo(o, yield)); err != nil {
			yield(InputResult{}, r.wrapError(err))
		}
	}
}

// Check returns ErrConflict if a job with the map's ID exists and has other code, files or inputs.
// It creates no tasks. Results finds a different input only after it has yielded the results of
// earlier ones, so call Check first if the inputs can be read twice, as with Values.
func (r *MapRun) Check(ctx context.Context) error {
	if r.mayJoin { // joinRunning compares the inputs too
		return r.wrapError(r.joinRunning(ctx))
	}
	return r.wrapError(job.Compare(ctx, r.c.farm, r.describe()))
}

// Preview returns a sentence for each input that a new job with Here and Reuse would run, with its
// command line and the reason. It changes nothing. Afterwards Progress counts all inputs as
// submitted, and Doubts has the doubts about the others. For any other map the error is ErrInvalid.
func (r *MapRun) Preview(ctx context.Context) ([]string, error) {
	return job.Preview(ctx, r.c.farm, r.describe(), &r.progress)
}

// Submit hands the whole map over to the farm. After a nil error every input is in a durable task,
// and the job no longer needs this program. Follow it with JobHandle.Wait, and read its results
// with JobHandle.Results. If Submit fails, it cancels the job, except as Results describes. It
// never waits for a worker. The error is ErrStopped if the job stops before it has all inputs.
//
// Submit does not see results, so Chunk 0 begins with small batches and lets them grow. While the
// queue is full, Submit waits.
func (r *MapRun) Submit(ctx context.Context) (*Job, error) {
	if err := r.joinRunning(ctx); err != nil {
		return nil, r.wrapError(err)
	}
	m := r.describe()
	m.Detached = true
	sealed, err := job.HandOver(ctx, r.c.farm, m, &r.progress)
	return jobOrError(sealed, r.wrapError(err))
}

// wrapError returns an error of the map as a *MapError, and nil for nil.
func (r *MapRun) wrapError(err error) error {
	if err == nil {
		return nil
	}
	return &MapError{Job: r.ID, Err: publicError(err)}
}
