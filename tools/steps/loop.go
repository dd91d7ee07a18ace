package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"farm/tasks"
)

const (
	// warmUpRounds spread the contexts (namespaces) over the workers before the measurement. They
	// include rounds on the fast path, which need no tasks in the log.
	warmUpRounds = 3
	// maxDeviation allows for the rounding of floating-point numbers.
	maxDeviation = 1e-9
	// endlessRounds is more than a loop completes before runTimed stops it.
	endlessRounds = 1_000_000
)

// timedLoop is a simulation of the package cmd/farm/internal/bench/testdata/rounds that runs for a
// fixed time. It has three methods, or functions of a cell: Fill prepares a context, Advance is one
// round, and Deviation returns the numerical error of a context after a number of rounds.
type timedLoop struct {
	Type    string // of the receiver
	Cell    string // a file of the package that replaces the methods of Type, or empty
	Size    int    // the argument of Fill
	Seconds int    // after this time the loop is stopped

	StoresEachTask bool // as with --store-every 1ms
}

// measureLoop returns the mean milliseconds of a round. The time includes the first round, which is
// stored, and the final store.
func (s step) measureLoop(ctx context.Context, client *tasks.Client, folder string, program *tasks.Program) (float64, error) {
	loop := s.Loop
	id := tasks.NewID()
	view := s.view(client, "loop-"+id)
	newCall := func(function string, args ...any) tasks.Task {
		if loop.Cell != "" {
			return tasks.Task{Source: fmt.Sprintf("%s(%s)", function, fmt.Sprint(args...))}
		}
		return program.Method(loop.Type+"."+function, args...)
	}
	if loop.Cell != "" {
		source, err := os.ReadFile(filepath.Join(folder, loop.Cell))
		if err != nil {
			return 0, err
		}
		if _, err := view.Exec(ctx, string(source)); err != nil {
			return 0, err
		}
	}
	if _, err := view.Run(ctx, newCall("Fill", loop.Size)); err != nil {
		return 0, err
	}
	round := newCall("Advance")
	if err := loop.submit(ctx, view, round, tasks.StepOptions{Rounds: warmUpRounds}); err != nil {
		return 0, err
	}
	round.ID = id
	rounds, took, err := loop.runTimed(ctx, client, view, round)
	if err != nil {
		return 0, err
	}
	deviations, err := tasks.CallEach[float64](ctx, view, newCall("Deviation", warmUpRounds+rounds))
	if err == nil && !(slices.Max(deviations) <= maxDeviation) { // unlike >, this also catches NaN
		err = fmt.Errorf("after %d rounds, the contexts have the errors %v", rounds, deviations)
	}
	return took.Seconds() * 1000 / float64(rounds), err
}

// submit starts the loop, and waits for its end unless opts.Detach is set. Without StoresEachTask,
// the loop stores at the default interval.
func (l *timedLoop) submit(ctx context.Context, view *tasks.View, round tasks.Task, opts tasks.StepOptions) error {
	if l.StoresEachTask {
		opts.StoreEvery = time.Millisecond
	}
	_, err := view.Step(ctx, round, opts)
	return err
}

// runTimed starts the loop, stops it after its time, and returns its rounds and their duration.
func (l *timedLoop) runTimed(ctx context.Context, client *tasks.Client, view *tasks.View, round tasks.Task) (rounds int, took time.Duration, err error) {
	if err := l.submit(ctx, view, round, tasks.StepOptions{Rounds: endlessRounds, Detach: true}); err != nil {
		return 0, 0, err
	}
	begun := time.Now()
	select {
	case <-time.After(time.Duration(l.Seconds) * time.Second):
	case <-ctx.Done():
	}
	if _, err := client.StopLoop(ctx, round.ID); err != nil {
		return 0, 0, err
	}
	// A stopped loop counts as cancelled, so only its state tells whether err is a failure.
	end, err := client.WaitLoop(ctx, round.ID, nil)
	if end == nil || end.State != tasks.Cancelled {
		return 0, 0, fmt.Errorf("the loop has not stopped: %w", err)
	}
	return end.Done, time.Since(begun), nil
}
