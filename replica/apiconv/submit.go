package apiconv

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/names"
	"farm/internal/work/taskopts"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file converts a submission into the command Submit, and the options of a task back into a
// submission. The command has the work as an encoded body, which the scheduler does not decode.

// errNoWork means that a submission contains neither a cell nor a handler.
var errNoWork = errors.New("the task has no work: give it source code or a handler")

// Submit returns the command that submits a task for a client, another task or a schedule. An error
// describes a mistake in the request. Package validate checks the options.
func Submit(req *api.Submit) (*record.Submit, error) {
	if req.GetWork() == nil {
		return nil, errNoWork
	}
	req = asDeployedCall(req)
	req = withEngineNeed(req)
	if err := checkKind(req); err != nil {
		return nil, err
	}
	if req.AfterWhen != "" && !slices.Contains(conditionNames, req.AfterWhen) {
		return nil, fmt.Errorf("unknown condition %s for the dependencies: use all, any or finished", names.Quote(req.AfterWhen))
	}
	if req.Leftovers != api.Leftovers_LEFTOVERS_UNSTATED { // whether the created files are kept
		req.Work.Leftovers = req.Leftovers
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(req.Work) // deterministic, because the scheduler compares bodies
	if err != nil {
		return nil, fmt.Errorf("cannot encode the task: %w", err)
	}
	if callsMethod(req) { // the scheduler reads the name of the method from the start of the body
		body = kinds.WithCallFirst(body, req.Work.Call)
	}
	cmd := &record.Submit{ID: req.Id, Namespace: req.Namespace, Job: req.Job, Kind: record.Run, Body: body, Options: optionsOf(req)}
	toCommand.Copy(cmd, req)
	if attachedParts(req.Attached) != 0 {
		// cmd.Options is not nil: checkKind accepts attachments only with a stated kind or with the
		// need of a feature level, and both are options.
		if cmd.Options.Attached, err = attachmentsOf(req.Attached); err != nil {
			return nil, err
		}
	}
	if req.Job != "" {
		cmd.Inputs = uint64(max(mapjob.InputCount(req.Work), 1)) // a task without a list of inputs counts as one
	}
	return cmd, nil
}

// AddMapSpan adds the positions of the task's inputs to the command, if the task belongs to a map,
// or if its job folds results in the order of the inputs.
func AddMapSpan(s *scheduler.State, cmd *record.Submit, work *api.Work) {
	job := s.Job(cmd.Job)
	inputCount := max(len(mapInputs(work)), mapjob.InputCount(work))
	// The IDs of a map's tasks begin with the ID of the job.
	hasPositions := job != nil && (job.Ordered || strings.HasPrefix(cmd.ID, cmd.Job))
	if !hasPositions || inputCount == 0 {
		return
	}
	if cmd.Options == nil {
		cmd.Options = &record.TaskOptions{}
	}
	cmd.Options.Span = record.Span{First: work.First, Count: uint64(inputCount)}
	// A stage that takes the results of earlier jobs needs a worker that knows pipelines. Nodes
	// cannot refuse a handler worker of release 0.11, which would run the task with its bare inputs.
	takesResults := job.Stage != nil && job.Stage.Earlier[0].Use != record.AfterAll // AfterAll comes last
	if takesResults {
		cmd.Options.Needs = kinds.WithLevel(cmd.Options.Needs, kinds.ProductsLevel)
	}
	// A worker of release 0.12 would lack the passed files of the earlier jobs.
	if takesResults && s.Level >= since.PassedFiles && cmd.Options.WorkKind().Has(kinds.Bundles) {
		cmd.Options.Needs = kinds.WithLevel(cmd.Options.Needs, kinds.GroupsLevel)
	}
}

// A copier copies the options of taskopts.Table between two structs, from its second type to its
// first, except for the named options. The scheduler has some options as fields of its commands and
// records, and the others in TaskOptions. It has Unique and AfterWhen in other forms than the API.
var (
	toCommand   = taskopts.NewCopier[record.Submit, api.Submit]()
	toOptions   = taskopts.NewCopier[record.TaskOptions, api.Submit]("Unique", "AfterWhen")
	fromCommand = taskopts.NewCopier[api.Submit, record.Submit]()
	fromRecord  = taskopts.NewCopier[api.Submit, record.Task]()
	fromOptions = taskopts.NewCopier[api.Submit, record.TaskOptions]("Unique", "AfterWhen", "After", "At", "Deadline")
)

// requestOf returns a submission with the given options, which can be nil. It omits dates and
// dependencies: a schedule has none, and Task shows them in fields of their own.
func requestOf(opts *record.TaskOptions) *api.Submit {
	req := &api.Submit{}
	if opts != nil {
		fromOptions.Copy(req, opts)
		req.Kind, req.Needs = opts.Work, opts.Needs
		req.Unique = describeUniqueKey(opts.Unique)
		req.Members = describeMembers(opts.Members())
		addRequirements(req, opts.Requires)
	}
	return req
}

// optionsOf returns the options of a submission, or nil if it uses none.
func optionsOf(req *api.Submit) *record.TaskOptions {
	opts := &record.TaskOptions{Needs: req.Needs, Requires: requirementsOf(req)}
	toOptions.Copy(opts, req)
	opts.AfterWhen = conditionOf(req)
	addKind(opts, req)
	opts.Sharing = sharingOf(req.Work.Source) // the namespaces that a cell imports
	if req.Queue == record.DefaultQueue {
		opts.Queue = ""
	}
	if u := req.Unique; u != nil {
		opts.Unique = &record.UniqueKey{Key: u.Key, While: uniqueScopes[u.While], Period: u.Period}
		if u.Period > 0 && u.While == "" {
			opts.Unique.While = record.WhilePeriod
		}
	}
	if opts.None() {
		return nil
	}
	return new(*opts) // opts itself stays on the stack, so a task without options allocates none
}

// uniqueScopes has the values of Unique.While in the API, which tell how long a task holds its
// unique key.
var uniqueScopes = map[string]record.While{"queued": record.WhileQueued, "running": record.WhileRunning}

// describeUniqueKey returns the unique key of a task as in its request.
func describeUniqueKey(u *record.UniqueKey) *api.Unique {
	if u == nil {
		return nil
	}
	desc := &api.Unique{Key: u.Key, Period: u.Period}
	for name, scope := range uniqueScopes {
		if scope == u.While {
			desc.While = name
		}
	}
	return desc
}

// conditionNames contains the values of Submit.AfterWhen in the API.
var conditionNames = []string{record.AllSucceeded: "all", record.AnySucceeded: "any", record.AllFinished: "finished"}

// conditionOf returns the condition on the dependencies of a submission, or 0 if it has none.
func conditionOf(req *api.Submit) record.When {
	if len(req.After) > 0 && req.AfterWhen == "" {
		return record.AllSucceeded
	}
	return record.When(slices.Index(conditionNames, req.AfterWhen)) // without a name, this finds the unused index 0
}
