// Command steps is farm's side of the case "contexts" of bench/peers. It starts a farm in the current folder with the farm
// command that its argument names. Then it reads a list of steps as JSON, and prints the median milliseconds of each step.
package main

import (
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

	"farm/localfarm"
	"farm/tasks"
)

// step is a cell that runs repeatedly in some contexts. Afterwards, the expression Check must be true.
type step struct {
	Contexts, Runs int
	Go             struct{ Setup, Step, Check string }
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() (err error) {
	if len(os.Args) != 2 {
		return errors.New("usage: steps FARM < STEPS")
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
	medians := make([]float64, len(steps))
	for i, s := range steps {
		if medians[i], err = s.measure(ctx, client); err != nil {
			return fmt.Errorf("%s: %w", s.Go.Step, err)
		}
	}
	return json.NewEncoder(os.Stdout).Encode(medians)
}

func (s step) measure(ctx context.Context, client *tasks.Client) (milliseconds float64, err error) {
	names := make([]string, s.Contexts)
	for i := range names {
		names[i] = fmt.Sprintf("c%d-%d", s.Contexts, i)
	}
	view := client.View(names...)
	if _, err := view.Exec(ctx, s.Go.Setup); err != nil {
		return 0, err
	}
	times := make([]float64, s.Runs)
	for i := range times {
		begun := time.Now()
		if _, err := view.Exec(ctx, s.Go.Step); err != nil {
			return 0, err
		}
		times[i] = time.Since(begun).Seconds() * 1000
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
	slices.Sort(times)
	return times[s.Runs/2], nil
}
