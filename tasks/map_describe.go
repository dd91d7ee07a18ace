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
	s := &r.spec
	m := &describe.Map{
		ID: r.ID, Inputs: r.inputs, Findings: &r.findings, Kind: s.kind(), Spec: s.jobSpec(), Task: r.submission, BeginFold: r.beginFold,
		Program: s.Program.payload(), Command: s.Command, Shell: s.Shell, Bash: s.Bash, Env: s.Env, Args: s.Args, Here: s.Here, Reuse: s.Reuse,
		Shared: s.Shared, Files: s.Files, Grants: s.Grants, InputFiles: s.InputFiles, InputDir: s.InputDir,
		Chunk: s.Chunk, Concurrency: s.Concurrency, StopAfter: s.StopAfter, Speculate: s.Speculate, IgnoreChanges: s.IgnoreChanges,
	}
	// Engine can simply state the client's default engine: the tasks of a map have no namespace,
	// and Engine applies to the fold only in an empty namespace. The check of the code then uses
	// the default too.
	if m.Spec.Engine == "" && conn.HasCell(m.Spec) {
		m.Spec.Engine = r.c.conn.DefaultEngine
	}
	valuesOfMap.Copy(&m.Options, s)
	if s.Supplied != nil {
		m.Supplied = payload.Store{}
		for name, file := range s.Supplied {
			m.Supplied[name] = payload.SuppliedFile(file)
		}
	}
	return m
}

// jobSpec returns the part of the job's description that the map itself states.
func (s *Map) jobSpec() *api.JobSpec {
	spec := JobSpec{Source: s.Source, Call: s.Call, FoldNamespace: s.FoldNamespace, FoldCall: s.FoldCall, FoldAnyOrder: s.FoldAnyOrder, Strict: s.Strict,
		Files: s.cellFiles(), Engine: s.Engine}.message()
	spec.Kind, spec.Handler, spec.KeepFiles = s.kind().Stated(), s.Handler, s.KeepFiles
	spec.KeepFailedFiles = s.KeepFailedFiles
	spec.From, spec.FromAll, spec.After = s.From, s.FromAll, s.After
	if s.kind().Has(kinds.KeptFiles) {
		// The default for created files; with Here they stay in the folder anyway.
		spec.Leftovers = api.LeftoversOf(spec.Kind, !s.DiscardFiles && !s.Here)
	}
	if !spec.GetsProducts() { // the function gets the inputs, and not the results of earlier jobs
		spec.Parameters = s.Program.payload().Parameters(s.Call)
	}
	spec.Argv = s.Command
	if s.Shell {
		spec.Argv = []string{argv.Shell, "-c", strings.Join(s.Command, " ")}
	}
	if s.Bash {
		spec.Argv = shell.BashLine(strings.Join(s.Command, " "))
	}
	return spec
}

// submission returns the submission of a batch.
func (r *MapRun) submission(b describe.Batch) (*api.Submit, error) {
	s := &r.spec
	t := &Task{
		ID: record.TaskID(r.ID, b.First), Job: r.ID, First: b.First, Call: s.Call, Inputs: b.Inputs, Command: b.Command, Args: s.Args,
		WaitForRoom: true, Program: s.Program, Env: s.Env, KeepFiles: s.KeepFiles, KeepFailedFiles: s.KeepFailedFiles, Grants: s.Grants,
		IgnoreExported: s.IgnoreExported,
	}
	if !s.kind().Has(kinds.Batch) { // a handler or command has one input in each task
		t.Handler, t.Input, t.Inputs = s.Handler, b.Inputs[0], nil
	}
	optionsOfMap.Copy(t, s)
	return t.request(b.Wait)
}

// kind returns the kind of work of the map's tasks.
func (s *Map) kind() *kinds.Kind { return kindOf(s.Handler, s.Program, s.Command) }

// cellFiles returns the files that the cells of the map can read.
func (s *Map) cellFiles() map[string][]byte {
	if s.kind().Has(kinds.Bundles) {
		return nil
	}
	return s.Files
}
