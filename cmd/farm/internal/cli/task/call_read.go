package task

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/tasks"
)

const readHelp = "With --read, the method sees the committed fields, and must not change them. It does not wait for the calls of a small object, " +
	"and does not create a missing one. Its --timeout includes all waits, and is 30s by default."

// readsAtOnce is the number of namespaces of a group that are read at the same time.
const readsAtOnce = 32

// checkReadFlags refuses the flags that only a task can have.
func checkReadFlags(c *cli.Context, taskFlags []cli.Flag) error {
	for _, f := range taskFlags {
		if name := f.Names()[0]; name != "timeout" && c.IsSet(name) {
			return usage.Errorf("call: --read leaves no task, so it cannot have --%s", name)
		}
	}
	return nil
}

// runRead implements "farm call --read": it runs the method in each namespace of a selection,
// without a task. It goes on after the failure of an object, and returns the first such failure.
func (a *actions) runRead(ctx context.Context, o *submitOptions, selection, method string, words []string) error {
	conn, err := a.farm.Connect(ctx, o.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	namespaces, err := selectNamespaces(ctx, conn, selection)
	if err != nil {
		return err
	}
	call, err := parseGroupCall(ctx, conn, namespaces, method, words)
	if err != nil {
		return err
	}
	if len(namespaces) > 1 {
		if err := a.warnOfUnfinished(ctx, conn.View(namespaces...)); err != nil {
			return err
		}
	}
	var inputs []json.RawMessage
	if call.input != nil {
		inputs = append(inputs, call.input)
	}
	var firstErr error
	for batch := range slices.Chunk(namespaces, readsAtOnce) {
		infos, errs := make([]*tasks.Info, len(batch)), make([]error, len(batch))
		var running sync.WaitGroup
		for i, name := range batch {
			t := tasks.Task{Namespace: name, Call: call.method, Inputs: inputs, Timeout: o.Task.Timeout}
			running.Go(func() { infos[i], errs[i] = conn.ReadObject(ctx, t) })
		}
		running.Wait()
		if !tasks.IsSelection(selection) {
			return a.showRead(infos[0], errs[0], "", o.json)
		}
		for i, name := range batch {
			err := a.showRead(infos[i], errs[i], name+": ", o.json)
			if errors.Is(err, tasks.ErrNotFound) {
				a.io.Message("%v", err)
				err = fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
			}
			// The failure of an object has been shown, and is marked with ErrSilent. Any other
			// error concerns the farm, and ends the command.
			if err != nil && !errors.Is(err, cmdline.ErrSilent) {
				return err
			}
			firstErr = cmp.Or(firstErr, err)
		}
	}
	return firstErr
}

// warnOfUnfinished warns, as "farm get" does, if a group is in the middle of a step or loop.
func (a *actions) warnOfUnfinished(ctx context.Context, group *tasks.View) error {
	// Each object is read at another moment, so the rounds can differ.
	if messages, _ := group.Messages(ctx); len(messages.Loops) > 0 {
		a.io.Message("%s", warning.UnfinishedLoop(messages.Loops[0], messages.StoredRounds, ""))
		return nil
	}
	text, err := view.MessageWarning(ctx, group, "farm call")
	if text != "" {
		a.io.Message("%s", text)
	}
	return err
}

// showRead shows the answer of one object. info and err are the results of Client.ReadObject, and
// prefix begins each line.
func (a *actions) showRead(info *tasks.Info, err error, prefix string, asJSON bool) error {
	if info == nil {
		return err
	}
	if asJSON && err == nil {
		answer, err := view.Read(info)
		if err != nil {
			return err
		}
		return a.io.PrintJSON(answer)
	}
	if !asJSON {
		console.Prefixed(a.io.Out, prefix, info.Stdout)
	}
	console.Prefixed(a.io.Err, prefix, info.Stderr)
	if info.StdoutCut || info.StderrCut {
		a.io.Message("%sa read returns only the beginning of long output", prefix)
	}
	return work.ShowValueOrFailure(a.io, work.Source{Name: string(kinds.Program)}, info, err, prefix)
}
