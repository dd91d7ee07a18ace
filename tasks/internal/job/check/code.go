package check

import (
	"context"
	"errors"
	"fmt"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks/internal/conn"
)

// RefusalError is the error for a finding that refuses a job. Package tasks returns a Finding in
// its place.
type RefusalError struct{ Finding *api.Finding }

func (r *RefusalError) Error() string { return r.Finding.Message }

// checkCode checks the code of the map, and returns the warnings.
func (m *Plan) checkCode(ctx context.Context) ([]*api.Finding, error) {
	if taskopts.IsChecked(ctx) { // the caller has checked the code
		return nil, nil
	}
	findings, err := m.findInCode(ctx)
	if err != nil {
		return nil, err
	}
	var warnings []*api.Finding
	for _, f := range findings {
		switch {
		case f.RefusesNew && !m.continuesJob(ctx): // a continued job may keep such code
			return nil, &RefusalError{f}
		case !f.Refuses:
			warnings = append(warnings, f)
		case f.Code == warning.FoldTypes && m.continuesJob(ctx):
			// A job of release 0.11 can have such a fold.
		// A finding with UnlessDeclared refuses the code only if the fold's namespace cannot supply
		// the missing declaration.
		case !f.UnlessDeclared || m.foldNamespaceStaysEmpty(ctx):
			return nil, &RefusalError{f}
		}
	}
	return warnings, nil
}

// findInCode returns the findings about the program and the cell of the map. The farm checks the
// cell, because a client links no compiler.
func (m *Plan) findInCode(ctx context.Context) (findings []*api.Finding, err error) {
	refusal, err := m.Program.CheckVariables(ctx, m.Spec.Call)
	if refusal != nil {
		findings = append(findings, refusal)
	}
	if err != nil || m.Spec.Source == "" {
		return findings, err
	}
	answer, err := m.askAboutCode(ctx)
	return append(findings, answer.GetFindings()...), err
}

// continuesJob reports whether the job of the map exists.
func (m *Plan) continuesJob(ctx context.Context) bool {
	_, err := m.farm.Job(ctx, m.ID)
	return err == nil
}

// askAboutCode returns the answer of the farm about the cell of the map.
func (m *Plan) askAboutCode(ctx context.Context) (*api.Findings, error) {
	if known := m.Findings.Code.Load(); known != nil {
		return known, nil
	}
	s := m.Spec
	q := &api.CheckCode{Source: s.Source, Engine: s.Engine, FoldCall: s.FoldCall}
	if m.Kind.Has(kinds.Code) {
		q.Call = s.Call
	}
	r, err := m.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_CheckCode{CheckCode: q}}, true)
	if err != nil {
		return nil, fmt.Errorf("check the code: %w", err)
	}
	m.Findings.Code.Store(r.GetFindings())
	return r.GetFindings(), nil
}

// foldNamespaceStaysEmpty reports whether the namespace of the fold certainly has no declarations,
// and no task that could add one.
func (m *Plan) foldNamespaceStaysEmpty(ctx context.Context) bool {
	name := m.Spec.FoldNamespace
	for _, state := range []string{"queued", "running"} { // in the order in which a task passes them
		r, err := m.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_ListTasks{ListTasks: &api.ListTasks{Namespace: name, State: state, Limit: 1, Brief: true}}}, false)
		if err != nil || len(r.GetTasks().GetTasks()) > 0 || r.GetTasks().GetNext() != "" {
			return false
		}
	}
	r, err := m.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: name}}}, false)
	if err != nil {
		return errors.Is(err, conn.ErrNotFound)
	}
	return r.GetNamespace().GetItems() == 0 && r.GetNamespace().GetQueue() == 0
}
