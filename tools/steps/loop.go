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
	// warmRounds spread the contexts (namespaces) over the workers before the measurement. They
	// include rounds on the fast path, which need no tasks in the log.
	warmRounds = 3
	// maxDeviation allows for the rounding of floating-point numbers.
	maxDeviation = 1e-9
)

// timedLoop is a loop of the package cmd/farm/internal/bench/testdata/rounds.
type timedLoop struct {
	Type    string // of the receiver
	Cell    string // a file of the package that replaces the methods of Type, or empty
	Size    int    // the argument of Fill, which prepares each context
	Seconds int    // after this time the loop is stopped

	StoresEachTask bool // as with --store-every 1ms
}

// measureLoop returns the mean milliseconds of a round. The time includes the first round, which is
// stored, and the final store.
func (s step) measureLoop(ctx context.Context, client *tasks.Client, folder string, program *tasks.Program) (float64, error) {
	l, id := s.Loop, tasks.NewID()
	view := s.view(client, "loop-"+id)
	call := func(function string, args ...any) tasks.Task {
		if l.Cell != "" {
			return tasks.Task{Source: fmt.Sprintf("%s(%s)", function, fmt.Sprint(args...))}
		}
		return program.Method(l.Type+"."+function, args...)
	}
	if l.Cell != "" {
		source, err := os.ReadFile(filepath.Join(folder, l.Cell))
		if err != nil {
			return 0, err
		}
		if _, err := view.Exec(ctx, string(source)); err != nil {
			return 0, err
		}
	}
	if _, err := view.Run(ctx, call("Fill", l.Size)); err != nil {
		return 0, err
	}
	round := call("Advance")
	if err := l.repeat(ctx, view, round, tasks.StepOptions{Rounds: warmRounds}); err != nil {
		return 0, err
	}
	round.ID = id
	rounds, took, err := l.run(ctx, client, view, round)
	if err != nil {
		return 0, err
	}
	// Deviation returns the numerical error of a context after that many rounds.
	deviations, err := tasks.CallEach[float64](ctx, view, call("Deviation", warmRounds+rounds))
	if err == nil && !(slices.Max(deviations) <= maxDeviation) { // also for NaN
		err = fmt.Errorf("after %d rounds, the contexts have the errors %v", rounds, deviations)
	}
	return took.Seconds() * 1000 / float64(rounds), err
}

// repeat runs the loop. Unless StoresEachTask is set, it stores at the default interval.
func (l *timedLoop) repeat(ctx context.Context, view *tasks.View, round tasks.Task, o tasks.StepOptions) error {
	if l.StoresEachTask {
		o.StoreEvery = time.Millisecond
	}
	_, err := view.Step(ctx, round, o)
	return err
}

// run starts the loop, stops it after its time, and returns its rounds and their duration.
func (l *timedLoop) run(ctx context.Context, client *tasks.Client, view *tasks.View, round tasks.Task) (int, time.Duration, error) {
	if err := l.repeat(ctx, view, round, tasks.StepOptions{Rounds: 1_000_000, Detach: true}); err != nil {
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
	end, err := client.WaitLoop(ctx, round.ID, nil)
	if end == nil || end.State != tasks.Cancelled {
		return 0, 0, fmt.Errorf("the loop has not stopped: %w", err)
	}
	return end.Done, time.Since(begun), nil
}
