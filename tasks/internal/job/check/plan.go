// Package check is the second stage of a job: it refuses a map that cannot work, before anything
// runs.
//
// A map is one run of a tasks.Map by a client, and its job is the record in the farm. A map with
// the ID of an existing job continues that job. A map with Here runs its commands in the client's
// own folder (--here). Elsewhere in this package, a stage is a stage of a pipeline: a job that
// follows earlier jobs. To fit an input is to convert its JSON to the parameters of the function.
package check

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/command/here"
	"farm/internal/command/shell"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// Plan is a map that has passed the check, with all that the check has found out.
//
// Invariants: the check only reads, on this machine and in the farm. So a map that it refuses has
// no job, has run nothing, and has left the variables of its fold alone. Later stages change only
// the fields for fitted inputs.
type Plan struct {
	*describe.Map
	farm record.Farm

	signature     records.Signature
	fitted        fittedInputs // the converted inputs that are not yet submitted
	anyFitted     atomic.Bool  // fitted has had an entry
	staysUnfitted atomic.Bool  // the continued job has begun with unconverted inputs

	commandLine lineMaker // nil without Template

	earlier  earlierJobs // the jobs that a stage of a pipeline follows
	compared []string    // see ComparedColumns

	Source      string              // cell of the job, or of its fold
	Template    *argv.Template      // the command line with its placeholders; nil without a command
	Attachments payload.Attachments // the program and the shared files
	Listed      *InputFiles         // all inputs, read in advance; nil without Map.InputFiles
	Attributes  bool                // the files keep their modes and the order of their times
}

// Map checks a map that is about to start.
func Map(ctx context.Context, farm record.Farm, described *describe.Map) (*Plan, error) {
	plan, err := Description(ctx, farm, described)
	if err != nil {
		return nil, err
	}
	if err := plan.checkRightToQueue(ctx); err != nil {
		return nil, err
	}
	if _, err := plan.checkCode(ctx); err != nil {
		return nil, err
	}
	if err := plan.checkStage(ctx); err != nil {
		return nil, err
	}
	plan.findComparedColumns()
	if err := plan.checkSpace(ctx); err != nil {
		return nil, err
	}
	return plan, nil
}

// Description is like Map for a map that is only compared with its job. So it neither refuses the
// code nor asks for space.
func Description(ctx context.Context, farm record.Farm, described *describe.Map) (*Plan, error) {
	plan := &Plan{Map: described, farm: farm, Source: described.Spec.Source}
	if err := plan.checkOptions(); err != nil {
		return nil, err
	}
	if err := plan.loadEarlierJobs(ctx); err != nil {
		return nil, err
	}
	if err := plan.findSignature(ctx); err != nil {
		return nil, err
	}
	if plan.Spec.Spreads { // its tasks need the converted arguments
		if err := plan.checkTypes(); err != nil {
			return nil, conn.Invalid(err)
		}
	}
	if !plan.Kind.Has(kinds.Bundles) { // a cell or handler: no bundles of files travel
		return plan, CellFiles(plan.Spec.Files)
	}
	return plan, plan.loadLocalFiles(ctx)
}

// loadLocalFiles reads what a program or command needs from this machine.
func (p *Plan) loadLocalFiles(ctx context.Context) error {
	if _, err := kinds.GrantNeeds(p.Grants); err != nil {
		return conn.Invalid(err)
	}
	if _, err := payload.Environment(p.Env); err != nil {
		return err
	}
	if p.Here {
		return p.loadHere(ctx)
	}
	err := p.Program.CheckCall(ctx, p.Spec.Call)
	if err != nil {
		return err
	}
	if p.Program != nil && p.HasFold() && p.Source == "" {
		if p.Source, err = p.Program.FoldSource(ctx, p.Spec.Call, p.Spec.FoldCall); err != nil {
			return err
		}
	}
	if err := p.adoptFileSettings(ctx); err != nil {
		return err
	}
	content := payload.Content{Program: p.Program, Shared: p.Shared, Files: p.Files, Grants: p.Grants, Attributes: p.Attributes, Store: p.Supplied}
	if p.Program == nil {
		template, err := p.parseTemplate(&content)
		if err != nil {
			return err
		}
		p.setTemplate(ctx, template)
	}
	if p.Attachments, err = content.Attachments(ctx); err != nil {
		return err
	}
	if p.InputFiles != nil {
		p.Listed, err = p.listFiles(ctx)
	}
	return err
}

// loadHere is the part of loadLocalFiles for a map with Here, whose files stay where they are.
func (p *Plan) loadHere(ctx context.Context) error {
	template, err := shell.Template(p.Command, p.Shell, p.Bash)
	if err != nil {
		return conn.Invalid(err)
	}
	p.setTemplate(ctx, template)
	if err := argv.CheckEnv(here.Environment()); err != nil {
		return conn.Invalid(err)
	}
	if p.Reuse {
		if err := p.checkSharedFilesExist(); err != nil {
			return err
		}
	}
	if p.InputFiles != nil {
		p.Listed, err = p.listFiles(ctx)
	}
	return err
}

// parseTemplate returns the template of a map's command line. It adds the programs of the line to
// content.
func (p *Plan) parseTemplate(content *payload.Content) (*argv.Template, error) {
	template, err := shell.Template(p.Command, p.Shell, p.Bash)
	if err != nil {
		return nil, conn.Invalid(err)
	}
	content.Command = template.Program()
	if p.mayInherit(content.Command) { // an earlier job of the pipeline can supply the program
		content.Command = ""
	}
	command := p.Command
	if (p.Shell || p.Bash) && p.Supplied == nil {
		// Join the words into one script, and find the programs that must travel with it.
		var script string
		content.Scripted, script = payload.ScriptPrograms(p.Command)
		command = []string{script}
	}
	// Parse the line again, with the paths that the programs have on the worker.
	if template, err = shell.Template(payload.CommandLine(command, content.Command), p.Shell, p.Bash); err != nil {
		return nil, conn.Invalid(err)
	}
	return template, nil
}

// JobSpec returns the description of the job for the farm. attached is p.Attachments, or a copy
// with the program as an earlier release has built it.
func (p *Plan) JobSpec(attached payload.Attachments) *api.JobSpec {
	spec := proto.CloneOf(p.Spec)
	spec.Source, spec.Attached, spec.FileAttributes = p.Source, attached.Message, p.Attributes
	spec.Signature, spec.ComparedColumns = p.storedSignature(), p.compared
	// The function gets the results of earlier jobs, and workers cannot ask the executable for its
	// types.
	if p.Program != nil && spec.GetsProducts() && p.signature.Inputs != nil {
		spec.InputType = p.signature.Inputs.Encode()
	}
	if p.HasFold() {
		spec.FoldArgs = p.Args
		spec.FoldNeedsKeys = !p.signature.Results.OmitsZeros() // the types fit, so such a missing key is a zero
	}
	return spec
}

// MaxTaskBytes is the size that the inputs and the arguments of a task can have together.
const MaxTaskBytes = 1<<20 - 8<<10

// Submission returns the submission of some consecutive inputs, or the reason why the first of them
// cannot be submitted. With wait, the farm answers the submission with its result.
func (p *Plan) Submission(first uint64, inputs []json.RawMessage, wait bool) (msg *api.Submit, err error) {
	if len(inputs) == 1 && len(inputs[0]) > MaxTaskBytes {
		return nil, fmt.Errorf("%w: input %d has %d bytes as JSON, the limit is %d", conn.ErrLimit, first, len(inputs[0]), MaxTaskBytes)
	}
	batch := describe.Batch{First: first, Inputs: inputs, Wait: wait}
	if p.Template != nil {
		if batch.Command, err = p.commandLine(inputs[0], first); err != nil {
			return nil, fmt.Errorf("input %d: %w", first, conn.Invalid(err))
		}
	}
	msg, err = p.Task(batch)
	if errors.Is(err, conn.ErrLimit) {
		return nil, fmt.Errorf("input %d: %w", first, err)
	}
	if err != nil {
		return nil, err
	}
	if p.anyFitted.Load() && !setFitted(msg.Work, p.fittedBatch(first, inputs)) {
		p.warn(warning.InputJSON, "an input is too large for farm to keep its original too, so stored results show it with the field names of %s", p.Spec.Call)
	}
	msg.Work.KeepFiles = p.Spec.KeepFiles
	msg.Leftovers = api.Leftovers_LEFTOVERS_UNSTATED // the job's spec says what happens to created files by default
	msg.Work.Divisible = true                        // the farm may divide the batch into several tasks
	// The client has chosen the size of the batch, not the user.
	msg.Work.Automatic = p.Chunk == 0 && len(inputs) > 1
	msg.Reuse = p.Reuse
	p.addToStageTask(msg, first)
	return msg, nil
}
