// Command steps measures farm for the benchmarks "contexts", "methods" and "rounds" of tools/peers,
// which compares farm with other systems.
//
//	steps FARM [PACKAGE] < STEPS
//
// It starts a farm in the current folder with the farm command FARM. It reads a JSON list of steps,
// each of which describes one measurement, and prints a JSON list of their times in milliseconds.
// The steps run cells. With the folder of a package, they instead call the methods of its type
// Actor, or run its loops.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/localfarm"
	"farm/tasks"
)

// step is one measurement: a cell or a method that runs repeatedly in some contexts (namespaces).
// Afterwards, the expression Go.Check must be true, or the last call must have returned
// Method.Want.
type step struct {
	Contexts, Runs int // numbers of namespaces, and of timed runs
	Scatter        int // if not 0, each run scatters that many numbers instead
	// Go has the cells that run before the timed runs, in each run, and afterwards.
	Go struct{ Setup, Step, Check string }
	// If Rounds is not 0, each run repeats the cell with its messages that many times. The farm
	// runs this loop, unless Driven is set: then this program submits each round.
	Rounds int
	Driven bool
	Loop   *timedLoop // instead of a cell or a method
	Method struct {
		Setup, Step string // methods of Actor: before the runs, and in each run
		Want        int
		// If Batches is not 0, the namespaces have a deployment. Each run then has AtOnce callers,
		// and each caller calls each namespace Batches times.
		Batches, AtOnce int
	}
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() (err error) {
	if len(os.Args) != 2 && len(os.Args) != 3 {
		return errors.New("usage: steps FARM [PACKAGE] < STEPS")
	}
	var steps []step
	if err := json.NewDecoder(os.Stdin).Decode(&steps); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cluster, err := localfarm.Start(ctx, localfarm.ClusterOptions{Dir: ".farm", Binary: os.Args[1]})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Stop()) }()
	client, err := tasks.Options{Token: cluster.Token()}.Dial(ctx, cluster.Addrs()...)
	if err != nil {
		return err
	}
	defer client.Close()
	measure := func(s step) (float64, error) { return s.measureCell(ctx, client) }
	if len(os.Args) == 3 {
		program, err := client.Build(ctx, os.Args[2], tasks.BuildOptions{})
		if err != nil {
			return err
		}
		measure = func(s step) (float64, error) {
			if s.Loop != nil {
				return s.measureLoop(ctx, client, os.Args[2], program)
			}
			if s.Method.Batches > 0 {
				return s.measureDeployed(ctx, client, program)
			}
			return s.measureMethod(ctx, client, program)
		}
	}
	times := make([]float64, len(steps))
	for i, s := range steps {
		if times[i], err = measure(s); err != nil {
			return fmt.Errorf("%s: %w", cmp.Or(s.Go.Step, s.Method.Step, fmt.Sprint(s.Loop)), err)
		}
	}
	return json.NewEncoder(os.Stdout).Encode(times)
}

// measureCell returns the median time of a step that needs no program, and checks its outcome.
func (s step) measureCell(ctx context.Context, client *tasks.Client) (milliseconds float64, err error) {
	if s.Scatter > 0 {
		return s.measureScatter(ctx, client)
	}
	view := s.view(client, fmt.Sprint("c", s.Contexts))
	if _, err := view.Exec(ctx, s.Go.Setup); err != nil {
		return 0, err
	}
	milliseconds, err = s.medianTime(func() error { return s.runCell(ctx, view) })
	if err != nil {
		return 0, err
	}
	results, err := view.Exec(ctx, s.Go.Check)
	if err != nil {
		return 0, err
	}
	for _, r := range results {
		if string(r.Value) != "true" {
			return 0, fmt.Errorf("%s is %s", s.Go.Check, r.Value)
		}
	}
	return milliseconds, nil
}

// runCell is one timed run of a cell: a single call, or Rounds rounds.
func (s step) runCell(ctx context.Context, view *tasks.View) (err error) {
	switch {
	case s.Rounds == 0:
		_, err = view.Exec(ctx, s.Go.Step)
	case s.Driven:
		for i := 0; i < s.Rounds && err == nil; i++ {
			_, err = view.Exec(ctx, s.Go.Step)
		}
	default:
		_, err = view.Step(ctx, tasks.Task{Source: s.Go.Step}, tasks.StepOptions{Rounds: s.Rounds})
	}
	return err
}

// measureMethod returns the median time of calling a method in all contexts, and checks the results
// of the last call.
func (s step) measureMethod(ctx context.Context, client *tasks.Client, program *tasks.Program) (milliseconds float64, err error) {
	view := s.view(client, s.Method.Step)
	if _, err := view.Run(ctx, program.Method("Actor."+s.Method.Setup)); err != nil {
		return 0, err
	}
	var results []int
	milliseconds, err = s.medianTime(func() (err error) {
		results, err = tasks.CallEach[int](ctx, view, program.Method("Actor."+s.Method.Step))
		return err
	})
	if err != nil {
		return 0, err
	}
	for _, got := range results {
		if got != s.Method.Want {
			return 0, fmt.Errorf("the last call has returned %d, not %d", got, s.Method.Want)
		}
	}
	return milliseconds, nil
}

// measureDeployed is like measureMethod, but deploys the program first, so that the calls name only
// the method. It checks the field "calls", in which each Actor counts its calls.
func (s step) measureDeployed(ctx context.Context, client *tasks.Client, program *tasks.Program) (milliseconds float64, err error) {
	prefix := "deployed-" + tasks.NewID()
	if _, err := client.Deploy(ctx, tasks.Deployment{Pattern: prefix + "-*", Program: program}); err != nil {
		return 0, err
	}
	view := s.view(client, prefix)
	if _, err := view.Run(ctx, tasks.Method("Actor."+s.Method.Setup)); err != nil {
		return 0, err
	}
	milliseconds, err = s.medianTime(func() error {
		var callers errgroup.Group
		for range s.Method.AtOnce {
			callers.Go(func() (err error) {
				for i := 0; i < s.Method.Batches && err == nil; i++ {
					_, err = view.Run(ctx, tasks.Method("Actor."+s.Method.Step))
				}
				return err
			})
		}
		return callers.Wait()
	})
	if err != nil {
		return 0, err
	}
	counts, err := tasks.DeclareVar[int]("calls").Pull(ctx, view)
	if err == nil && slices.ContainsFunc(counts, func(n int) bool { return n != s.Method.Want }) {
		err = fmt.Errorf("the objects have counted %v calls, not %d", counts, s.Method.Want)
	}
	return milliseconds, err
}

// view returns the contexts of the step. Their names begin with the prefix.
func (s step) view(client *tasks.Client, prefix string) *tasks.View {
	names := make([]string, s.Contexts)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%d", prefix, i)
	}
	return client.View(names...)
}

// medianTime calls a function for each run of the step, and returns its median time.
func (s step) medianTime(runOnce func() error) (milliseconds float64, err error) {
	times := make([]float64, s.Runs)
	for i := range times {
		begun := time.Now()
		if err := runOnce(); err != nil {
			return 0, err
		}
		times[i] = time.Since(begun).Seconds() * 1000
	}
	slices.Sort(times)
	return times[s.Runs/2], nil
}
