// Command sweep computes the bifurcation diagram of the logistic map x → r·x·(1-x). For
// each r, the diagram shows the values at which x settles. Several namespaces compute them
// at the same time.
//
// The program contains its own farm, whose data is in a folder. If the folder already
// contains the results, the program only draws them.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"

	"farm/embedded"
	"farm/tasks"
)

func main() {
	embedded.Main() // first: cells run in child processes of this program
	o := options{}
	flag.StringVar(&o.dir, "dir", "sweep.farm", "folder with the data of the farm")
	flag.StringVar(&o.out, "out", "sweep.svg", "file for the diagram; its extension determines the format")
	flag.IntVar(&o.steps, "steps", 200, "number of values of r between 2.8 and 4")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := sweep(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "sweep:", err)
		os.Exit(1)
	}
}

type options struct {
	dir, out string
	steps    int
}

// orbit contains the values at which x settles for one r.
type orbit struct {
	R  float64
	Xs []float64
}

// The variables that this program reads and writes.
var (
	rsVar     = tasks.DeclareVar[[]float64]("rs")
	orbitsVar = tasks.DeclareVar[[]orbit]("orbits")
	stepsVar  = tasks.DeclareVar[int]("steps")
)

// program declares the function and the results in each namespace. It is Go source code for
// the farm, so it cannot use declarations of this file.
const program = `
type Orbit struct {
	R  float64
	Xs []float64
}

var orbits []Orbit

// settle iterates until x has settled, and returns the next values of x.
func settle(r float64) Orbit {
	x := 0.5
	for i := 0; i < 500; i++ {
		x = r * x * (1 - x)
	}
	o := Orbit{R: r}
	for i := 0; i < 60; i++ {
		x = r * x * (1 - x)
		o.Xs = append(o.Xs, x)
	}
	return o
}
`

// compute runs settle for the values in rs, which are different in each namespace.
const compute = `
orbits = nil
for _, r := range rs {
	orbits = append(orbits, settle(r))
}
`

func sweep(ctx context.Context, o options) (err error) {
	farm, err := embedded.Open(ctx, o.dir, embedded.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, farm.Close()) }()

	client := farm.Client()
	view := client.View("sweep0", "sweep1", "sweep2", "sweep3")
	orbits, err := computed(ctx, client, view, o.steps)
	if err != nil {
		return err
	}
	fmt.Printf("%d values of r, %d points\n", len(orbits), points(orbits))
	for _, r := range []float64{3.2, 3.5, 3.83} {
		fmt.Printf("at r = %.2f x takes %d values\n", r, distinct(nearest(orbits, r)))
	}
	return draw(orbits, o.out)
}

// computed returns the orbits. It uses the results of an earlier run with the same number
// of steps, if they exist.
func computed(ctx context.Context, client *tasks.Client, view *tasks.View, steps int) ([]orbit, error) {
	had, err := stepsVar.Get(ctx, client.Namespace("sweep"))
	if err == nil && had == steps {
		fmt.Println("computed before")
		return orbitsVar.Gather(ctx, view)
	}
	if err != nil && !errors.Is(err, tasks.ErrNotFound) {
		return nil, err
	}
	rs := make([]float64, steps)
	for i := range rs {
		rs[i] = 2.8 + 1.2*float64(i)/float64(max(steps-1, 1))
	}
	if _, err := view.Exec(ctx, program); err != nil {
		return nil, err
	}
	if err := rsVar.Scatter(ctx, view, rs); err != nil {
		return nil, err
	}
	if _, err := view.Exec(ctx, compute); err != nil {
		return nil, err
	}
	orbits, err := orbitsVar.Gather(ctx, view)
	if err != nil {
		return nil, err
	}
	return orbits, stepsVar.Set(ctx, client.Namespace("sweep"), steps)
}
