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

	earlier earlierJobs // the jobs that a stage of a pipeline follows

	Source      string              // cell of the job, or of its fold
	Template    *argv.Template      // the command line with its placeholders; nil without a command
	Attachments payload.Attachments // the program and the shared files
	Listed      *InputFiles         // all inputs, read in advance; nil without Map.InputFiles
	Attributes  bool                // the files keep their modes and the order of their times
}

// Map checks a map that is about to start.
func Map(ctx context.Context, farm record.Farm, described *describe.Map) (*Plan, error) {
	m, err := Description(ctx, farm, described)
	if err != nil {
		return nil, err
	}
	if err := m.checkRightToQueue(ctx); err != nil {
		return nil, err
	}
	if _, err := m.checkCode(ctx); err != nil {
		return nil, err
	}
	if err := m.checkStage(ctx); err != nil {
		return nil, err
	}
	if err := m.checkSpace(ctx); err != nil {
		return nil, err
	}
	return m, nil
}

// Description is like Map for a map that is only compared with its job. So it neither refuses the
// code nor asks for space.
func Description(ctx context.Context, farm record.Farm, described *describe.Map) (*Plan, error) {
	m := &Plan{Map: described, farm: farm, Source: described.Spec.Source}
	if err := m.checkOptions(); err != nil {
		return nil, err
	}
	if err := m.findEarlier(ctx); err != nil {
		return nil, err
	}
	if err := m.prepareFit(ctx); err != nil {
		return nil, err
	}
	if !m.Kind.Has(kinds.Bundles) { // a cell or handler: no bundles of files travel
		return m, CellFiles(m.Spec.Files)
	}
	return m, m.load(ctx)
}

// load reads what a program or command needs from this machine.
func (m *Plan) load(ctx context.Context) error {
	if _, err := kinds.GrantNeeds(m.Grants); err != nil {
		return conn.Invalid(err)
	}
	if _, err := payload.Environment(m.Env); err != nil {
		return err
	}
	if m.Here {
		return m.loadHere(ctx)
	}
	err := m.Program.CheckCall(ctx, m.Spec.Call)
	if err != nil {
		return err
	}
	if m.Program != nil && m.HasFold() && m.Source == "" {
		if m.Source, err = m.Program.FoldSource(ctx, m.Spec.Call, m.Spec.FoldCall); err != nil {
			return err
		}
	}
	if err := m.followJob(ctx); err != nil {
		return err
	}
	content := payload.Content{Program: m.Program, Shared: m.Shared, Files: m.Files, Grants: m.Grants, Attributes: m.Attributes, Store: m.Supplied}
	if m.Program == nil {
		t, err := m.parseTemplate(&content)
		if err != nil {
			return err
		}
		m.setTemplate(ctx, t)
	}
	if m.Attachments, err = content.Attachments(ctx); err != nil || m.InputFiles == nil {
		return err
	}
	m.Listed, err = m.listFiles(ctx)
	return err
}

// loadHere is the end of load for a map with Here.
func (m *Plan) loadHere(ctx context.Context) error {
	t, err := shell.Template(m.Command, m.Shell, m.Bash)
	if err != nil {
		return conn.Invalid(err)
	}
	m.setTemplate(ctx, t)
	if err := argv.CheckEnv(here.Environment()); err != nil {
		return conn.Invalid(err)
	}
	if m.Reuse {
		err = m.checkDeclared()
	}
	if err == nil && m.InputFiles != nil {
		m.Listed, err = m.listFiles(ctx)
	}
	return err
}

// parseTemplate returns the template of a map's command line. It adds the programs of the line to
// content.
func (m *Plan) parseTemplate(content *payload.Content) (*argv.Template, error) {
	t, err := shell.Template(m.Command, m.Shell, m.Bash)
	if err != nil {
		return nil, conn.Invalid(err)
	}
	content.Command = t.Program()
	if m.mayInherit(content.Command) { // an earlier job of the pipeline can supply the program
		content.Command = ""
	}
	command := m.Command
	if (m.Shell || m.Bash) && m.Supplied == nil {
		// Join the words into one script, and find the programs that must travel with it.
		command = make([]string, 1)
		content.Scripted, command[0] = payload.ScriptPrograms(m.Command)
	}
	if t, err = shell.Template(payload.CommandLine(command, content.Command), m.Shell, m.Bash); err != nil {
		return nil, conn.Invalid(err)
	}
	return t, nil
}

// JobSpec returns the description of the job for the farm. attached is m.Attachments, or a copy
// with the program as an earlier release has built it.
func (m *Plan) JobSpec(attached payload.Attachments) *api.JobSpec {
	spec := proto.CloneOf(m.Spec)
	spec.Source, spec.Attached, spec.FileAttributes = m.Source, attached.Message, m.Attributes
	spec.Signature = m.storedSignature()
	// The function gets the results of earlier jobs, and workers cannot ask the executable for its
	// types.
	if m.Program != nil && spec.GetsProducts() && m.signature.Inputs != nil {
		spec.InputType = m.signature.Inputs.Encode()
	}
	if m.HasFold() {
		spec.FoldArgs = m.Args
	}
	return spec
}

// MaxTaskBytes is the size that the inputs and the arguments of a task can have together.
const MaxTaskBytes = 1<<20 - 8<<10

// Submission returns the submission of some consecutive inputs, or the reason why the first of them
// cannot be submitted.
func (m *Plan) Submission(first uint64, inputs []json.RawMessage, wait bool) (msg *api.Submit, err error) {
	if len(inputs) == 1 && len(inputs[0]) > MaxTaskBytes {
		return nil, fmt.Errorf("%w: input %d has %d bytes as JSON, the limit is %d", conn.ErrLimit, first, len(inputs[0]), MaxTaskBytes)
	}
	b := describe.Batch{First: first, Inputs: inputs, Wait: wait}
	if m.Template != nil {
		if b.Command, err = m.commandLine(inputs[0], first); err != nil {
			return nil, fmt.Errorf("input %d: %w", first, conn.Invalid(err))
		}
	}
	msg, err = m.Task(b)
	if errors.Is(err, conn.ErrLimit) {
		return nil, fmt.Errorf("input %d: %w", first, err)
	}
	if err != nil {
		return nil, err
	}
	if m.anyFitted.Load() && !setFitted(msg.Work, m.fittedBatch(first, inputs)) {
		m.warn(warning.InputJSON, "an input is too large for farm to keep its original too, so stored results show it with the field names of %s", m.Spec.Call)
	}
	// The job's spec says what happens to created files by default.
	msg.Work.KeepFiles, msg.Leftovers = m.Spec.KeepFiles, api.Leftovers_LEFTOVERS_UNSTATED
	msg.Work.Divisible = true // the farm may divide the batch into several tasks
	// The client has chosen the size of the batch, not the user.
	msg.Work.Automatic = m.Chunk == 0 && len(inputs) > 1
	msg.Reuse = m.Reuse
	return msg, nil
}
