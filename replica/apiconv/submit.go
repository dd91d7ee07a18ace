package apiconv

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/work/taskopts"
	"farm/scheduler"
	"farm/scheduler/record"
)

// errNoWork means that a submission contains neither a cell nor a handler.
var errNoWork = errors.New("the task has no work: give it source code or a handler")

// Submit returns the command that submits a task for a client, another task or a schedule. An error
// describes a mistake in the request. Package validate checks the options.
func Submit(s *api.Submit) (*record.Submit, error) {
	if s.GetWork() == nil {
		return nil, errNoWork
	}
	s = withEngineNeed(asDeployedCall(s))
	if err := checkKind(s); err != nil {
		return nil, err
	}
	if s.AfterWhen != "" && !slices.Contains(conditionNames, s.AfterWhen) {
		return nil, fmt.Errorf("unknown condition %s for the dependencies: use all, any or finished", names.Quote(s.AfterWhen))
	}
	if s.Leftovers != api.Leftovers_LEFTOVERS_UNSTATED {
		s.Work.Leftovers = s.Leftovers
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(s.Work) // deterministic, because the scheduler compares bodies
	if err != nil {
		return nil, fmt.Errorf("cannot encode the task: %w", err)
	}
	if callsMethod(s) {
		body = kinds.WithCallFirst(body, s.Work.Call)
	}
	c := &record.Submit{ID: s.Id, Namespace: s.Namespace, Job: s.Job, Kind: record.Run, Body: body, Options: optionsOf(s)}
	toCommand.Copy(c, s)
	// c.Options is not nil here: a submission with attachments states its kind, or needs the
	// feature level for large messages.
	if attachedParts(s.Attached) != 0 {
		if c.Options.Attached, err = attachmentsOf(s.Attached); err != nil {
			return nil, err
		}
	}
	if s.Job != "" {
		c.Inputs = uint64(max(len(s.Work.Inputs), 1))
	}
	return c, nil
}

// AddMapSpan adds the positions of the task's inputs to the command, if the task belongs to a map,
// or if its job folds results in the order of the inputs.
func AddMapSpan(s *scheduler.State, c *record.Submit, work *api.Work) {
	j, n := s.Job(c.Job), len(mapInputs(work))
	// The IDs of a map's tasks begin with the ID of the job.
	hasPositions := j != nil && (j.Ordered || strings.HasPrefix(c.ID, c.Job))
	if !hasPositions || n == 0 {
		return
	}
	if c.Options == nil {
		c.Options = &record.TaskOptions{}
	}
	c.Options.Span = record.Span{First: work.First, Count: uint64(n)}
	// A stage that takes the results of earlier jobs needs a worker that knows pipelines. An older
	// worker would run the task with its bare inputs.
	if j.Stage != nil && j.Stage.Earlier[0].Use != record.AfterAll {
		c.Options.Needs = kinds.WithLevel(c.Options.Needs, kinds.ProductsLevel)
	}
}

// The scheduler has some options in its commands and records, and the others in TaskOptions. It has
// Unique and AfterWhen in other forms than the API.
var (
	toCommand   = taskopts.NewCopier[record.Submit, api.Submit]()
	toOptions   = taskopts.NewCopier[record.TaskOptions, api.Submit]("Unique", "AfterWhen")
	fromCommand = taskopts.NewCopier[api.Submit, record.Submit]()
	fromRecord  = taskopts.NewCopier[api.Submit, record.Task]()
	fromOptions = taskopts.NewCopier[api.Submit, record.TaskOptions]("Unique", "AfterWhen", "After", "At", "Deadline")
)

// requestOf returns a submission with the options in o, which can be nil. It omits dates and
// dependencies: a schedule has none, and Task shows them in fields of their own.
func requestOf(o *record.TaskOptions) *api.Submit {
	s := &api.Submit{}
	if o != nil {
		fromOptions.Copy(s, o)
		s.Kind, s.Needs, s.Unique = o.Work, o.Needs, uniqueKey(o.Unique)
		showRequirements(s, o.Requires)
	}
	return s
}

// optionsOf returns the options of a submission, or nil if it uses none.
func optionsOf(s *api.Submit) *record.TaskOptions {
	o := &record.TaskOptions{Needs: s.Needs, Requires: requirementsOf(s)}
	toOptions.Copy(o, s)
	o.AfterWhen = conditionOf(s)
	addKind(o, s)
	o.Sharing = sharingOf(s.Work.Source)
	if s.Queue == record.DefaultQueue {
		o.Queue = ""
	}
	if u := s.Unique; u != nil {
		o.Unique = &record.UniqueKey{Key: u.Key, While: uniqueScopes[u.While], Period: u.Period}
		if u.Period > 0 && u.While == "" {
			o.Unique.While = record.WhilePeriod
		}
	}
	if o.None() {
		return nil
	}
	return new(*o) // o itself stays on the stack, so a task without options allocates none
}

// uniqueScopes contains the values of Unique.While in the API.
var uniqueScopes = map[string]record.While{"queued": record.WhileQueued, "running": record.WhileRunning}

// uniqueKey returns the unique key of a task as in its request.
func uniqueKey(u *record.UniqueKey) *api.Unique {
	if u == nil {
		return nil
	}
	v := &api.Unique{Key: u.Key, Period: u.Period}
	for name, w := range uniqueScopes {
		if w == u.While {
			v.While = name
		}
	}
	return v
}

// conditionNames contains the values of Submit.AfterWhen in the API.
var conditionNames = []string{record.AllSucceeded: "all", record.AnySucceeded: "any", record.AllFinished: "finished"}

// conditionOf returns the condition on the dependencies of a submission, or 0 if it has none.
func conditionOf(s *api.Submit) record.When {
	if len(s.After) > 0 && s.AfterWhen == "" {
		return record.AllSucceeded
	}
	return record.When(slices.Index(conditionNames, s.AfterWhen)) // the name "" has the index 0
}
