package jupyter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// label returns the text before the output of a target.
func (r *run) label(target string) string {
	if isEngineOf(r.name, target) {
		target = strings.TrimPrefix(target, r.name+engineMark)
	}
	return "[" + target + "]"
}

// forEach calls do for all targets concurrently. It returns one error, in which targets with the
// same failure are listed together.
func (r *run) forEach(targets []string, do func(i int) error) error {
	errs := make([]error, len(targets))
	var all sync.WaitGroup
	for i := range targets {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	var texts []string
	labels, failed := map[string][]string{}, 0
	for i, err := range errs {
		if err != nil {
			e := describe(err)
			text := strings.TrimRight(cmp.Or(e.text, e.Error()), "\n")
			if labels[text] == nil {
				texts = append(texts, text)
			}
			labels[text], failed = append(labels[text], r.label(targets[i])), failed+1
		}
	}
	if failed == 0 {
		return nil
	}
	e := &cellError{kind: describe(cmp.Or(errs...)).kind, message: fmt.Sprintf("failed in %d of %d namespaces", failed, len(targets))}
	for _, text := range texts {
		e.text += strings.Join(labels[text], " ") + "\n" + text + "\n"
	}
	e.text += "The cell " + e.message + "."
	return e
}

// forEachTogether is like forEach, for a function that sets a variable in each target. The function
// must get the namespace from setterOf. If a loop runs in the targets, all these changes take
// effect between the same two rounds.
func (r *run) forEachTogether(targets []string, do func(i int) error) error {
	defer r.setters.Clear()
	err := r.conn.View(targets...).Together(r.wait, func(_ context.Context, n *tasks.Namespace) error {
		r.setters.Store(n.Name(), n)
		return do(slices.Index(targets, n.Name()))
	})
	failed, ok := errors.AsType[*tasks.ViewError](err)
	if !ok {
		return err
	}
	errs := map[string]error{}
	for _, f := range failed.Failed {
		errs[f.Namespace] = f.Err
	}
	return r.forEach(targets, func(i int) error { return errs[targets[i]] })
}

// setterOf returns the handle through which a magic sets a variable in a namespace. During
// forEachTogether, that handle belongs to the joint change.
func (r *run) setterOf(name string) *tasks.Namespace {
	if n, ok := r.setters.Load(name); ok {
		return n.(*tasks.Namespace)
	}
	return r.conn.Namespace(name)
}

// showLabelled shows the output and the value of a task after the label of its namespace.
func (r *run) showLabelled(label string, info *tasks.Info) {
	console.Prefixed(r.io.Out, label+" ", info.Stdout)
	console.Prefixed(r.io.Err, label+" ", info.Stderr)
	if warning := console.SlowWarning(info); warning != "" {
		r.io.Message("%s", warning)
	}
	if info.StdoutCut || info.StderrCut {
		r.io.Message("%s printed more than farm keeps", label)
	}
	data := valueBundle(info)
	if data == nil {
		return
	}
	text, _ := data["text/plain"].(string)
	if len(data) == 1 { // the value has only a text form
		console.Prefixed(r.io.Out, label+" ", text)
		return
	}
	fmt.Fprintln(r.io.Out, label)
	r.out.display(data)
}

// scatter runs %scatter. The parts have the type of the list.
func (r *run) scatter(s step) error {
	name := s.args[0]
	targets, choice, err := r.findTargets(r.work, r.conn, s.args[1:])
	if err != nil {
		return err
	}
	scope, err := r.scope(r.name)
	if err != nil {
		return err
	}
	element, err := scope.element(name)
	if err != nil {
		return err
	}
	if err := r.fetch(scope, name); err != nil {
		return err
	}
	parts, err := scope.split(name, len(targets))
	if err != nil {
		return err
	}
	listType := "[]" + scope.source(element)
	if err := r.prepareTargets(s, targets, choice, scope, parts, scope.source(element)); err != nil {
		return err
	}
	isRepeated, err := r.storeInTargets(s, targets, parts, func(i int) error { return r.storeParts(targets[i], name, listType, parts[i:i+1]) })
	if err != nil {
		return err
	}
	if err := r.removeOldParts(targets, name, s.options.onceID, isRepeated); err != nil {
		return err
	}
	return r.changeMemos(r.wait, func(n *memos) { n.Scattered[name] = choice })
}

// gatherTargets returns the namespaces of a %gather.
func (r *run) gatherTargets(s step) ([]string, error) {
	if len(s.args) == 1 {
		return r.findParts(s.args[0])
	}
	targets, choice, err := r.findTargets(r.work, r.conn, s.args[1:])
	if err != nil {
		return nil, err
	}
	return targets, r.recordChoice(choice)
}

// gather runs %gather.
func (r *run) gather(s step) error {
	if s.options.out != "" {
		return r.gatherToFile(s)
	}
	name := s.args[0]
	targets, err := r.gatherTargets(s)
	if err != nil {
		return err
	}
	return r.collect(targets, name, name, func(from *scope) (string, []byte, error) {
		element, err := from.element(name)
		if err != nil { // a single value, or an error that r.wrap reports too
			return r.wrap(from, name)
		}
		if err := r.fetch(from, name); err != nil {
			return "", nil, err
		}
		whole, err := from.split(name, 1) // one part with the whole list
		if err != nil {
			return "", nil, err
		}
		return from.source(element), whole[0], nil
	})
}
