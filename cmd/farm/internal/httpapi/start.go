package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// JobStart is a job to start or to continue.
type JobStart struct {
	ID      string            `json:"id,omitempty" about:"ID of the job, instead of the header Idempotency-Key"`
	Source  string            `json:"source,omitempty" about:"Go program that declares call and fold_call"`
	Call    string            `json:"call,omitempty" about:"function to call for each input"`
	Handler string            `json:"handler,omitempty" about:"handler to call for each input, instead of call"`
	Command []string          `json:"command,omitempty" about:"command line to run for each input, with placeholders such as {}, instead of call"`
	Shell   bool              `json:"shell,omitempty" about:"whether a shell runs that line"`
	Bash    bool              `json:"bash,omitempty" about:"whether Bash runs that line"`
	Env     map[string]string `json:"env,omitempty" about:"further environment variables of the command"`
	Uses    []string          `json:"uses,omitempty" about:"grants that the command needs: network, read:NAME or write:NAME"`
	Args    map[string]string `json:"args,omitempty" about:"named texts that the code can read"`
	Engine  string            `json:"engine,omitempty" about:"engine of source: vm or yaegi"`
	Strict  bool              `json:"strict,omitempty" about:"whether inputs with unknown fields fail"`

	Inputs          jsonList `json:"inputs,omitempty" about:"the inputs"`
	Files           []string `json:"files,omitempty" about:"files of the archive, instead of inputs: each path is one input of the command, which finds that file"`
	Attach          []string `json:"attach,omitempty" about:"members of each input that name a file of the archive, which the command finds for that input"`
	KeepFiles       *bool    `json:"keep_files,omitempty" about:"whether farm keeps the files that the command creates. Without this member it keeps them within half of its space for files"`
	KeepFailedFiles bool     `json:"keep_failed_files,omitempty" about:"like keep_files, but also for failed runs"`
	Reuse           bool     `json:"reuse,omitempty" about:"whether an input gets the result of an earlier run with the same work"`

	From    []string `json:"from,omitempty" about:"earlier jobs: each of their inputs runs as soon as it has succeeded there, with its results and files. If the job has inputs too, it combines each of them with each of those. The field after names jobs that only have to succeed first"`
	FromAll []string `json:"from_all,omitempty" about:"earlier jobs that must succeed first, and whose results and files each run gets together"`
	GroupBy []string `json:"group_by,omitempty" about:"placeholders such as {sample}: the job has one input for each different key among the inputs of from, with the results and files of all its members"`

	PassFiles bool `json:"pass_files,omitempty" about:"whether the command passes on the files of earlier jobs that it has not changed"`

	Speculate *bool `json:"speculate,omitempty" about:"whether a slow input gets a second attempt on an idle worker, as with --speculate"`

	FoldNamespace string `json:"fold_namespace,omitempty" about:"namespace in which farm calls fold_call with each result"`
	FoldCall      string `json:"fold_call,omitempty" about:"function of the fold"`
	FoldAnyOrder  bool   `json:"fold_any_order,omitempty" about:"whether farm folds each result at once, and not in the order of the inputs"`
	FoldContinue  bool   `json:"fold_continue,omitempty" about:"whether the fold keeps the present variables of its namespace"`

	Chunk       int  `json:"chunk,omitempty" about:"number of inputs in each task of call"`
	Concurrency int  `json:"concurrency,omitempty" about:"largest number of inputs that run at the same time; -1 removes the limit of a continued job"`
	StopAfter   int  `json:"stop_after,omitempty" about:"number of failed inputs that stops the job; none: all inputs run; -1 removes the limit of a continued job"`
	MaxFailures *int `json:"max_failures,omitempty" about:"number of inputs that may fail, as in the answer: stop_after minus 1; -1 means any number"`
	taskopts.JSON
}

const (
	// MaxStartTime is the time in which a node hands the inputs of a job to the farm. It can have
	// to wait for a full queue.
	MaxStartTime = 10 * time.Minute
	// tasksPerJob is the number of tasks that a job of a function aims for. With more inputs, each
	// task gets several.
	tasksPerJob = 1024
)

var optionsToMap = taskopts.NewCopier[tasks.Map, taskopts.Values]()

// startJob reads the whole request before it begins. From then on the fate of the connection has no
// effect on the job.
func startJob(c *call) error {
	id, err := c.receiveJob()
	if err != nil {
		return err
	}
	c.w.Header().Set("Location", Prefix+"jobs/"+url.PathEscape(id))
	// The start can have used up the timeout, so the wait gets a new one.
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithTimeout(c.r.Context(), c.wait+farmTimeout)
	defer cancel()
	job, err := c.jobAfterWait(id)
	if err != nil {
		return err
	}
	return writeJSON(c.w, http.StatusCreated, StartedJob{jobAnswer(job), c.warnings})
}

// receiveJob starts the job of the request, and returns its ID.
func (c *call) receiveJob() (string, error) {
	files := &archive{}
	if isArchive(c.r) {
		release, err := c.budgets.uploads.take(c.ctx, c.token, 1)
		if err != nil {
			return "", err
		}
		defer release()
		defer files.close()
		if err := c.readArchive(files); err != nil {
			return "", err
		}
	}
	var request JobStart
	if err := c.decode(&request); err != nil {
		return "", err
	}
	spec, inputs, err := request.toMap(files)
	if err != nil {
		return "", err
	}
	if spec.ID, err = c.chooseID(request.ID); err != nil {
		return "", err
	}
	// Fix the number of inputs in a task, because a repeated request can run beside the first one,
	// and must submit the same tasks.
	if spec.Call != "" {
		inputsPerTask := max(c.countInputs(&spec, inputs)/tasksPerJob, 1)
		spec.Chunk = cmp.Or(spec.Chunk, min(inputsPerTask, tasks.MaxChunk))
	}
	// The sequence stays nil for a stage of a pipeline, whose inputs come from earlier jobs.
	var sequence iter.Seq2[json.RawMessage, error]
	if inputs != nil {
		sequence = inputs.compacted
	}
	run := c.farm.Map(spec, sequence)
	if err := c.verify(run, &spec); err != nil {
		return "", err
	}
	// With the cause ErrDetached, a timeout leaves the job running, so a repetition can continue
	// it.
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(c.ctx), MaxStartTime, tasks.ErrDetached)
	defer cancel()
	done, err := c.compareWithJob(ctx, run, &spec)
	if err != nil || done {
		return run.ID, err
	}
	if c.wait > 0 {
		ctx = taskopts.Awaited(ctx)
	}
	_, err = run.Submit(ctx)
	switch {
	case errors.Is(err, tasks.ErrStopped):
		// The job has stopped at its limit of failures, which its state in the answer shows.
		err = nil
	case err != nil && ctx.Err() != nil:
		err = refuse(http.StatusGatewayTimeout, "job %s has not got all inputs within %v: repeat the request with this ID", run.ID, MaxStartTime)
	}
	// A doubt is a reason why a reused or continued result can be out of date.
	for _, doubt := range run.Doubts() {
		c.warn(warning.Unfollowed, doubt)
	}
	return run.ID, err
}

// countInputs returns the number of a map's inputs.
func (c *call) countInputs(spec *tasks.Map, inputs jsonList) int {
	if len(spec.From) == 0 {
		return inputs.len()
	}
	earlier, err := c.farm.JobHandle(spec.From[0]).Get(c.ctx)
	if err != nil { // the map reports it
		return 0
	}
	return int(earlier.Inputs)
}

// check refuses a request that would do nothing, or in which a field would have no effect. Package
// tasks checks the rest.
func (s *JobStart) check() error {
	switch {
	case s.Call == "" && s.Handler == "" && len(s.Command) == 0:
		return badRequest("the job has nothing to run: it needs call, handler or command")
	case s.Call != "" && s.Source == "" && s.Handler == "" && len(s.Command) == 0:
		return badRequest("the field call needs source, the program that declares the function")
	case (s.FoldNamespace == "") != (s.FoldCall == ""), s.FoldCall == "" && (s.FoldAnyOrder || s.FoldContinue):
		return badRequest("a fold needs both fold_namespace and fold_call")
	case s.Engine != "" && s.Source == "":
		return badRequest("the field engine needs source")
	case s.MaxFailures != nil && s.StopAfter != 0:
		return badRequest("use either stop_after or max_failures")
	case s.MaxFailures != nil && (*s.MaxFailures < tasks.NoLimit || *s.MaxFailures >= tasks.MaxStopAfter):
		return badRequest("max_failures is %d: use 0 to %d, or -1", *s.MaxFailures, tasks.MaxStopAfter-1)
	}
	for field, value := range reflect.ValueOf(s.JSON).Fields() {
		if isOnlyForTasks(field.Name) && !value.IsZero() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			return badRequest("a job cannot have the field %s", name)
		}
	}
	return s.checkInputs()
}

func (s *JobStart) checkInputs() error {
	switch {
	case s.Inputs == nil && s.Files == nil && len(s.From)+len(s.FromAll)+len(s.After) == 0:
		return badRequest("the job has no inputs: it needs inputs, files or from")
	case len(s.From) > 0 && (s.Files != nil || s.Attach != nil):
		return badRequest("the field from gives the job its inputs, so it cannot have files or attach")
	case s.Files != nil && (s.Inputs != nil || s.Attach != nil):
		return badRequest("the field files gives the job its inputs, so it cannot have inputs or attach")
	case len(s.Files)+len(s.Attach) > 0 && len(s.Command) == 0:
		return badRequest("only a command can have files or attach")
	}
	return nil
}

// isOnlyForTasks reports whether a field of taskopts.JSON is an option that no job can have.
func isOnlyForTasks(field string) bool {
	if field == "After" { // for a job, it names jobs
		return false
	}
	// UniqueWhile is a part of the option Unique, and has no row of its own in the table.
	return field == "UniqueWhile" || slices.ContainsFunc(taskopts.Table, func(row taskopts.Option) bool { return row.Name == field && row.NoMap })
}

// stopAfter returns the number of failures that stops the job, from stop_after or max_failures.
func (s *JobStart) stopAfter() int {
	switch {
	case s.MaxFailures == nil:
		return s.StopAfter
	case *s.MaxFailures == tasks.NoLimit:
		return tasks.NoLimit
	}
	return *s.MaxFailures + 1
}

// toMap checks the request, and returns the description of its job and the inputs.
func (s *JobStart) toMap(files *archive) (spec tasks.Map, inputs jsonList, err error) {
	if err := s.check(); err != nil {
		return spec, nil, err
	}
	taskOptions := s.JSON
	taskOptions.After = nil // in a job, it names jobs and not tasks
	options, err := readOptions(&taskOptions)
	if err != nil {
		return spec, nil, err
	}
	if err := options.Check(); err != nil {
		return spec, nil, badRequest("%v", err)
	}
	// IgnoreExported keeps the node's own environment out of the check of a command's variables.
	spec = tasks.Map{Source: s.Source, Call: s.Call, Handler: s.Handler, Command: s.Command, Shell: s.Shell, Bash: s.Bash, Env: s.Env, Grants: s.Uses, Args: s.Args,
		Engine: s.Engine, Strict: s.Strict, KeepFailedFiles: s.KeepFailedFiles, Reuse: s.Reuse,
		From: s.From, FromAll: s.FromAll, After: s.After, GroupBy: s.GroupBy, PassFiles: s.PassFiles,
		Chunk: s.Chunk, Concurrency: s.Concurrency, StopAfter: s.stopAfter(), Speculate: s.Speculate,
		FoldNamespace: s.FoldNamespace, FoldCall: s.FoldCall, FoldAnyOrder: s.FoldAnyOrder, Continue: s.FoldContinue, IgnoreExported: true}
	if s.KeepFiles != nil {
		spec.KeepFiles, spec.DiscardFiles = *s.KeepFiles, !*s.KeepFiles
	}
	optionsToMap.Copy(&spec, options)
	inputs = s.Inputs
	if s.Files != nil {
		inputs, _ = json.Marshal(s.Files) // encoding strings cannot fail
	}
	switch {
	case len(s.Command) == 0:
		spec.Files, err = files.contents()
		return spec, inputs, err
	case len(s.Files) > 0:
		spec.InputFiles = tasks.InputIsPath
	case len(s.Attach) > 0:
		spec.InputFiles = s.attachedFiles
	}
	return spec, inputs, files.supply(&spec, inputs)
}

// attachedFiles returns the paths in the members of an input that Attach names.
func (s *JobStart) attachedFiles(input json.RawMessage) (paths []string, err error) {
	var members map[string]json.RawMessage
	if json.Unmarshal(input, &members) != nil {
		return nil, badRequest("attach needs inputs that are objects, not %.100s", input)
	}
	for _, name := range s.Attach {
		path, err := tasks.InputIsPath(members[name])
		if err != nil {
			return nil, badRequest("the member %.64q of %.100s must be the path of a file", name, input)
		}
		paths = append(paths, path...)
	}
	return paths, nil
}
