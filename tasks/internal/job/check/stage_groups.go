package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/command/groups"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// A stage with From groups the inputs of its earlier jobs if it has GroupBy, and spreads them if it has
// inputs of its own. Each of its inputs then has a task, which names its members in those jobs.

// makeGroups gives such a stage its inputs.
func (p *Plan) makeGroups(ctx context.Context) (err error) {
	var jobs []groups.Job
	for _, job := range p.earlier.from {
		jobs = append(jobs, groups.Job{ID: job.Id, Inputs: p.inputsOf(ctx, job, nil)})
	}
	if len(p.Spec.GroupBy) == 0 {
		jobs[0].Inputs = p.joinedInputs(ctx)
	}
	p.earlier.groups, err = groups.New(jobs, p.Spec.GroupBy, p.Inputs)
	if errors.Is(err, groups.ErrLimit) {
		return fmt.Errorf("%w: %w", conn.ErrLimit, err)
	}
	if _, isMistake := errors.AsType[*groups.Error](err); isMistake {
		return conn.Invalid(err)
	}
	p.Inputs = p.earlier.groups.Inputs
	return err
}

// checkLines returns an error if an input of such a stage has no command line.
func (p *Plan) checkLines() error {
	if p.Template == nil {
		return nil
	}
	var position uint64
	for input, err := range p.earlier.groups.Inputs {
		if err != nil {
			return err
		}
		if _, err := p.commandLine(input, position); err != nil {
			return fmt.Errorf("input %d: %w", position, conn.Invalid(err))
		}
		position++
	}
	return nil
}

// countOwnArguments returns the number of arguments that the stage's own inputs give to its function.
func (p *Plan) countOwnArguments() int {
	if p.earlier.groups == nil || len(p.earlier.groups.Own()) == 0 {
		return 0
	}
	return len(p.earlier.groups.Own()[0])
}

// setOwnArguments converts each of the stage's own inputs to arguments for the given parameters, which
// find their values by name. Without parameters, the values keep their order.
func (p *Plan) setOwnArguments(parameters []records.Field) error {
	if p.countOwnArguments() == 0 {
		return nil
	}
	fitter := records.NewValues(records.ValueOptions{Strict: p.Spec.Strict})
	p.earlier.ownArguments = nil
	for _, columns := range p.earlier.groups.Own() {
		var arguments [][]byte
		for _, parameter := range parameters {
			i := slices.IndexFunc(columns, func(c argv.Column) bool { return strings.EqualFold(c.Name, parameter.Name) })
			if i < 0 || len(columns) != len(parameters) {
				return fmt.Errorf("the parameters of %s must have the names in %.200s, but one is called %s", p.Spec.Call, argv.Object(columns), parameter.Name)
			}
			value := columns[i].Value
			// A list such as 1,2 has become numbers, although the function takes texts.
			if isNumberOrBool := !strings.ContainsAny(string(value[:1]), `"[{n`); isNumberOrBool && parameter.Type.Kind == records.String {
				value = json.RawMessage(strconv.Quote(string(value)))
			}
			if _, err := fitter.Fit(value, parameter.Type); err != nil {
				return fmt.Errorf("the value for the parameter %s of %s %w", parameter.Name, p.Spec.Call, err)
			}
			arguments = append(arguments, value)
		}
		for i := 0; parameters == nil && i < len(columns); i++ {
			arguments = append(arguments, columns[i].Value)
		}
		p.earlier.ownArguments = append(p.earlier.ownArguments, arguments)
	}
	return nil
}

// addToStageTask completes the submission of a stage's task that begins at a position.
func (p *Plan) addToStageTask(msg *api.Submit, position uint64) {
	if p.earlier.groups != nil {
		msg.Members = p.earlier.groups.Members(position)
	}
	if own := p.earlier.ownArguments; own != nil {
		msg.Work.OwnArguments = own[position%uint64(len(own))]
	}
	if p.Spec.HasMembers() {
		msg.Needs = kinds.WithLevel(msg.Needs, kinds.GroupsLevel)
	}
}

// ComparedColumns returns the columns of the inputs on which the results of a command depend, or nil
// for all. Those of a stage include the columns on which its earlier jobs depend.
func (p *Plan) ComparedColumns() []string { return p.compared }

// findComparedColumns sets the result of ComparedColumns for a stage that has the inputs of earlier
// jobs. Any other map has Map.Compared.
func (p *Plan) findComparedColumns() {
	p.compared = p.Compared
	if len(p.earlier.from) == 0 {
		return
	}
	p.compared = nil
	comparesAll := func(job record.Job) bool { return len(job.Spec.GetComparedColumns()) == 0 }
	if p.Template == nil || p.Template.TakesWholeInput() || len(p.Spec.GroupBy) > 0 || slices.ContainsFunc(p.earlier.from, comparesAll) {
		return
	}
	for _, job := range p.earlier.from {
		p.compared = append(p.compared, job.Spec.ComparedColumns...)
	}
	for input, err := range p.Inputs { // the rows of a table have the same columns
		columns, _, _ := argv.ColumnsOf(input)
		for i, column := range columns {
			if isOwn := i >= len(columns)-p.countOwnArguments(); isOwn || p.Template.Mentions(column.Name) {
				p.compared = append(p.compared, column.Name)
			}
		}
		if err != nil || !argv.IsFailing(input) {
			break
		}
	}
	p.compared = slices.Compact(slices.Sorted(slices.Values(p.compared)))
}
