package check

import (
	"context"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/conn"
)

// RefusalError is the error for a finding that refuses a job. Package tasks returns a Finding in
// its place.
type RefusalError struct{ Finding *api.Finding }

func (r *RefusalError) Error() string { return r.Finding.Message }

// checkCode checks the code of the map, and returns the warnings. A finding is a warning, unless it
// refuses all jobs (Refuses) or new ones (RefusesNew).
func (p *Plan) checkCode(ctx context.Context) ([]*api.Finding, error) {
	if taskopts.IsChecked(ctx) { // the caller has checked the code
		return nil, nil
	}
	findings, err := p.findInCode(ctx)
	if err != nil {
		return nil, err
	}
	var warnings []*api.Finding
	for _, finding := range findings {
		switch {
		case finding.RefusesNew && !p.continuesJob(ctx): // a continued job may keep such code
			return nil, &RefusalError{finding}
		case !finding.Refuses:
			warnings = append(warnings, finding)
		case finding.UnlessDeclared && !p.foldNamespaceStaysEmpty(ctx):
			continue // the fold's namespace may supply the missing declaration
		default:
			return nil, &RefusalError{finding}
		}
	}
	return warnings, nil
}

// findInCode returns the findings about the program and the cell of the map. The farm checks the
// cell, because a client links no compiler.
func (p *Plan) findInCode(ctx context.Context) (findings []*api.Finding, err error) {
	refusal, err := p.Program.CheckVariables(ctx, p.Spec.Call)
	if refusal != nil {
		findings = append(findings, refusal)
	}
	if err != nil || p.Spec.Source == "" {
		return findings, err
	}
	answer, err := p.askAboutCode(ctx)
	return append(findings, answer.GetFindings()...), err
}

// continuesJob reports whether the job of the map exists.
func (p *Plan) continuesJob(ctx context.Context) bool {
	_, err := p.farm.Job(ctx, p.ID)
	return err == nil
}

// askAboutCode returns the answer of the farm about the cell of the map.
func (p *Plan) askAboutCode(ctx context.Context) (*api.Findings, error) {
	if known := p.Findings.Code.Load(); known != nil {
		return known, nil
	}
	spec := p.Spec
	q := &api.CheckCode{Source: spec.Source, Engine: spec.Engine, FoldCall: spec.FoldCall}
	if p.Kind.Has(kinds.Code) {
		q.Call = spec.Call
	}
	r, err := p.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_CheckCode{CheckCode: q}}, conn.LongCall)
	if err != nil {
		return nil, fmt.Errorf("check the code: %w", err)
	}
	p.Findings.Code.Store(r.GetFindings())
	return r.GetFindings(), nil
}

// foldNamespaceStaysEmpty reports whether the namespace of the fold certainly has no declarations,
// and no task that could add one.
func (p *Plan) foldNamespaceStaysEmpty(ctx context.Context) bool {
	name := p.Spec.FoldNamespace
	for _, state := range []string{"queued", "running"} { // in the order in which a task passes them
		r, err := p.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListTasks{ListTasks: &api.ListTasks{Namespace: name, State: state, Limit: 1, Brief: true}}}, conn.ShortCall)
		if err != nil || len(r.GetTasks().GetTasks()) > 0 || r.GetTasks().GetNext() != "" {
			return false
		}
	}
	r, err := p.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: name}}}, conn.ShortCall)
	if err != nil {
		return errors.Is(err, conn.ErrNotFound)
	}
	return r.GetNamespace().GetItems() == 0 && r.GetNamespace().GetQueue() == 0
}
