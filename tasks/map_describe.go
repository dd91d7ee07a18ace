package tasks

import (
	"strings"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/command/shell"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/describe"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// describe translates the map into the description from which the internal job packages check it,
// submit it and read its results.
func (r *MapRun) describe() *describe.Map {
	spec := &r.spec
	m := &describe.Map{
		ID: r.ID, Inputs: r.inputs, Findings: &r.findings, Kind: spec.kind(), Spec: spec.jobSpec(), Task: r.submission, BeginFold: r.beginFold,
		Program: spec.Program.payload(), Command: spec.Command, Shell: spec.Shell, Bash: spec.Bash, Env: spec.Env, Args: spec.Args, Here: spec.Here, Reuse: spec.Reuse,
		Shared: spec.Shared, Files: spec.Files, Grants: spec.Grants, InputFiles: spec.InputFiles, InputDir: spec.InputDir,
		Chunk: spec.Chunk, Concurrency: spec.Concurrency, StopAfter: spec.StopAfter, Speculate: spec.Speculate, IgnoreChanges: spec.IgnoreChanges,
	}
	// State the client's default engine, so that the check of the code uses it too. That cannot
	// conflict with the engine of a namespace: the tasks of a map have none, and Engine applies to
	// the fold only in an empty namespace.
	if m.Spec.Engine == "" && conn.HasCell(m.Spec) {
		m.Spec.Engine = r.c.conn.DefaultEngine
	}
	m.Spec.Spreads = len(spec.From) > 0 && r.inputs != nil
	m.Compared = r.compared
	valuesFromMap.Copy(&m.Options, spec)
	if spec.Supplied != nil {
		m.Supplied = payload.Store{}
		for name, file := range spec.Supplied {
			m.Supplied[name] = payload.SuppliedFile(file)
		}
	}
	return m
}

// jobSpec returns the part of the job's description that the map itself states.
func (m *Map) jobSpec() *api.JobSpec {
	spec := JobSpec{Source: m.Source, Call: m.Call, FoldNamespace: m.FoldNamespace, FoldCall: m.FoldCall, FoldAnyOrder: m.FoldAnyOrder, Strict: m.Strict,
		Files: m.cellFiles(), Engine: m.Engine}.message()
	spec.Kind, spec.Handler = m.kind().Stated(), m.Handler
	spec.KeepFiles, spec.KeepFailedFiles = m.KeepFiles, m.KeepFailedFiles
	spec.From, spec.FromAll, spec.After = m.From, m.FromAll, m.After
	spec.GroupBy, spec.PassFiles = m.GroupBy, m.PassFiles
	if m.kind().Has(kinds.KeptFiles) {
		// The default for created files; with Here they stay in the folder anyway.
		spec.Leftovers = api.LeftoversOf(spec.Kind, !m.DiscardFiles && !m.Here)
		if m.DiscardFiles { // later stages must know that this is the user's choice
			spec.Leftovers = api.Leftovers_LEFTOVERS_DISCARD
		}
	}
	if !spec.GetsProducts() { // the function gets the inputs, and not the results of earlier jobs
		spec.Parameters = m.Program.payload().Parameters(m.Call)
	}
	spec.Argv = m.Command
	if m.Shell {
		spec.Argv = []string{argv.Shell, "-c", strings.Join(m.Command, " ")}
	}
	if m.Bash {
		spec.Argv = shell.BashLine(strings.Join(m.Command, " "))
	}
	return spec
}

// submission returns the submission of a batch.
func (r *MapRun) submission(b describe.Batch) (*api.Submit, error) {
	spec := &r.spec
	t := &Task{
		ID: record.TaskID(r.ID, b.First), Job: r.ID, First: b.First, Call: spec.Call, Inputs: b.Inputs, Command: b.Command, Args: spec.Args,
		WaitForRoom: true, Program: spec.Program, Env: spec.Env, KeepFiles: spec.KeepFiles, KeepFailedFiles: spec.KeepFailedFiles, Grants: spec.Grants,
		IgnoreExported: spec.IgnoreExported,
	}
	if !spec.kind().Has(kinds.Batch) { // a handler or command has one input in each task
		t.Handler, t.Input, t.Inputs = spec.Handler, b.Inputs[0], nil
	}
	taskFromMap.Copy(t, spec)
	return t.request(b.Wait)
}

// kind returns the kind of work of the map's tasks.
func (m *Map) kind() *kinds.Kind { return kindOf(m.Handler, m.Program, m.Command) }

// cellFiles returns the files that the cells of the map can read. The files of a program or command
// travel as attachments instead.
func (m *Map) cellFiles() map[string][]byte {
	if m.kind().Has(kinds.Bundles) {
		return nil
	}
	return m.Files
}
