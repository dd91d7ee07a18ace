// Command kmeans clusters points that stay in several namespaces. Compiled methods of package model do the work.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"

	"farm/examples/kmeans/model"
	"farm/tasks"
)

var (
	folder = flag.String("model", "examples/kmeans/model", "folder of package model")
	shards = flag.Int("shards", 4, "number of namespaces")
	points = flag.Int("points", 10_000, "number of points in each namespace")
	rounds = flag.Int("rounds", 20, "number of rounds")
)

func main() {
	flag.Parse()
	if err := cluster(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "kmeans:", err)
		os.Exit(1)
	}
}

func cluster(ctx context.Context) error {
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
	err = view.Each(ctx, func(ctx context.Context, n *tasks.Namespace) error {
		seed := slices.Index(view.Names(), n.Name())
		generate := program.Method("Shard.Generate", seed, *points)
		generate.Namespace = n.Name()
		_, err := c.Run(ctx, generate)
		return err
	})
	if err != nil {
		return err
	}
	centres := model.FirstCentres()
	for range *rounds {
		sums, err := tasks.CallEach[model.Sums](ctx, view, program.Method("Shard.Assign", centres))
		if err != nil {
			return err
		}
		centres = model.Means(sums)
	}
	for _, centre := range centres {
		fmt.Printf("centre near %.1f: %v\n", centre[0], centre[:2])
	}
	return nil
}
