package jupyter

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/connect"
	"farm/cmd/farm/internal/console"
	"farm/tasks"
)

const (
	// maxTargets is the greatest number of namespaces of %%px, %scatter and %gather.
	maxTargets = 256
	// defaultTargets is their number until the user chooses.
	defaultTargets = "4"
	// engineMark stands between the notebook's namespace and a number in the name of a numbered namespace.
	// ipyparallel calls such a namespace an engine.
	engineMark = ".px"
)

// isEngineOf reports whether name is one of the numbered namespaces of a notebook's namespace.
func isEngineOf(notebook, name string) bool {
	number, ok := strings.CutPrefix(name, notebook+engineMark)
	_, err := strconv.ParseUint(number, 10, 16)
	return ok && err == nil
}

// findTargets returns the namespaces of a magic. args has their number or selection, or is empty.
func (n *notebook) findTargets(ctx context.Context, conn *connect.Connection, args []string) ([]string, error) {
	selection := cmp.Or(strings.Join(args, ""), n.targets, defaultTargets)
	if count, err := strconv.Atoi(selection); err == nil {
		if count < 1 || count > maxTargets {
			return nil, cmdline.UsageErrorf("the number of namespaces must be 1 to %d", maxTargets)
		}
		selection = fmt.Sprintf("%s%s{0..%d}", n.name, engineMark, count-1)
	}
	targets, _, err := connect.SelectNamespaces(ctx, conn, selection)
	if len(targets) > maxTargets {
		return nil, fmt.Errorf("%w: %s selects %d namespaces, the limit in a notebook is %d", tasks.ErrLimit, selection, len(targets), maxTargets)
	}
	return targets, err
}

// chooseTargets is findTargets that remembers the choice for later magics.
func (r *run) chooseTargets(args []string) ([]string, error) {
	targets, err := r.findTargets(r.work, r.conn, args)
	if err == nil && len(args) > 0 {
		r.targets = args[0]
	}
	return targets, err
}

// label returns the text before the output of a target.
func (r *run) label(target string) string {
	if isEngineOf(r.name, target) {
		target = strings.TrimPrefix(target, r.name+engineMark)
	}
	return "[" + target + "]"
}

// forEach calls do for all targets at once. It returns one error that has each different failure once.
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

// parallel runs %%px. It shows the output of each namespace when that and all earlier ones have finished.
func (r *run) parallel(s step) error {
	targets, err := r.chooseTargets(s.args)
	if err != nil || strings.TrimSpace(s.code) == "" {
		return err
	}
	bar := r.out.progressBar()
	defer bar.remove()
	var finished atomic.Int64
	turns := make([]chan struct{}, len(targets))
	for i := range turns {
		turns[i] = make(chan struct{})
	}
	return r.forEach(targets, func(i int) error {
		defer close(turns[i])
		info, err := r.runTask(targets[i], assist.New(r.conn.Client, targets[i]).Rasterize(r.work, s.code), ignoreEvent)
		if done := finished.Add(1); done < int64(len(targets)) {
			bar.set(done, int64(len(targets)), "")
		}
		if i > 0 {
			<-turns[i-1]
		}
		if info != nil {
			r.showLabelled(r.label(targets[i]), info)
		}
		return r.explain(err, targets[i], s.code)
	})
}

// showLabelled shows the output and the value of a task after the label of its namespace.
func (r *run) showLabelled(label string, info *tasks.Info) {
	console.Prefixed(r.io.Out, label+" ", info.Stdout)
	console.Prefixed(r.io.Err, label+" ", info.Stderr)
	if info.StdoutCut || info.StderrCut {
		r.io.Message("%s printed more than farm keeps", label)
	}
	data := valueBundle(info)
	if data == nil {
		return
	}
	text, _ := data["text/plain"].(string)
	if len(data) == 1 {
		console.Prefixed(r.io.Out, label+" ", text)
		return
	}
	fmt.Fprintln(r.io.Out, label)
	r.out.display(data)
}

// scatter runs %scatter. The parts have the type of the list, so the targets must know that type.
func (r *run) scatter(s step) error {
	name := s.args[0]
	targets, err := r.chooseTargets(s.args[1:])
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
	list, err := r.readList(name)
	if err != nil {
		return err
	}
	listType := "[]" + scope.source(element)
	// As in "farm scatter", the first parts are the longer ones.
	start := func(i int) int { return i*(len(list)/len(targets)) + min(i, len(list)%len(targets)) }
	return r.forEach(targets, func(i int) error { return r.storeList(targets[i], name, listType, list[start(i):start(i+1)]) })
}

// gather runs %gather.
func (r *run) gather(s step) error {
	name := s.args[0]
	targets, err := r.chooseTargets(s.args[1:])
	if err != nil {
		return err
	}
	listTypes := make([]string, len(targets))
	if err := r.forEach(targets, func(i int) error {
		scope, err := r.scope(targets[i])
		if err != nil {
			return err
		}
		element, err := scope.element(name)
		if err == nil {
			listTypes[i] = "[]" + scope.source(element)
		}
		return err
	}); err != nil {
		return err
	}
	if different := slices.Compact(listTypes); len(different) > 1 {
		return fmt.Errorf("%s has the type %s in one namespace, and %s in another", name, different[0], different[1])
	}
	list, err := r.conn.View(targets...).GatherJSON(r.work, name)
	if err != nil {
		return err
	}
	return r.storeList(r.name, name, listTypes[0], list)
}
