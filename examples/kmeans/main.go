// Command kmeans clusters points that stay in several namespaces. Compiled methods of package model do the work.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"

	"farm/examples/kmeans/model"
	"farm/tasks"
)

var (
	folder = flag.String("model", "examples/kmeans/model", "folder of package model")
	shards = flag.Int("shards", 4, "number of namespaces")
	points = flag.Int("points", 10_000, "number of points in each namespace")
	rounds = flag.Int("rounds", 20, "number of rounds")
	id     = flag.String("id", "", "ID of the loop; the same command with the same ID continues it")
)

func main() {
	flag.Parse()
	if err := cluster(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "kmeans:", err)
		os.Exit(1)
	}
}

func cluster(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	c, err := tasks.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	program, err := c.Build(ctx, *folder, tasks.BuildOptions{})
	if err != nil {
		return err
	}
	view, err := c.Select(ctx, fmt.Sprintf("kmeans{0..%d}", *shards-1))
	if err != nil {
		return err
	}
	start, step := program.Method("Shard.Start", *points), program.Method("Shard.Step")
	if *id != "" { // the setup needs an ID too, so that a second run skips it
		start.ID, step.ID = *id+"-setup", *id
	}
	if _, err := view.Step(ctx, start, tasks.StepOptions{}); err != nil {
		return err
	}
	if *rounds > 0 {
		if _, err := view.Step(ctx, step, tasks.StepOptions{Rounds: *rounds, Cancel: true}); err != nil {
			return err
		}
	}
	var centres [model.Clusters]model.Point
	if err := c.Namespace("kmeans0").Get(ctx, "Centres", &centres); err != nil {
		return err
	}
	for _, centre := range centres {
		fmt.Printf("centre near %.1f: %v\n", centre[0], centre[:2])
	}
	return nil
}
