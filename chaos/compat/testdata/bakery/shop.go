package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"farm/tasks"
	"farm/tasks/export"
)

// scripts starts one script twice, changes a variable, and goes on after the refusal.
func scripts(ctx context.Context, c *tasks.Client) {
	view := c.View("oven0", "oven1")
	heat := tasks.Task{ID: "heat", Source: "Money += 2"}
	for range 2 {
		must(0, Money.Push(ctx, view.WithID("setup"), 10))
		report := must(view.Step(ctx, heat, tasks.StepOptions{Rounds: 4}))
		fmt.Println("script:", must(Money.Pull(ctx, view)), len(report.Notices) > 0)
	}
	must(0, Money.Push(ctx, view, 100))
	_, err := view.Step(ctx, heat, tasks.StepOptions{Rounds: 6})
	_, refused := errors.AsType[*tasks.ReplayError](err)
	must(view.Step(ctx, heat, tasks.StepOptions{Rounds: 6, Resume: c.View()}))
	must(view.WithoutMessages().Exec(ctx, "Money++"))
	fmt.Println("steered:", refused, must(Money.Pull(ctx, view)))
}

func pipelines(ctx context.Context, c *tasks.Client) {
	const source = `import "errors"
		func Knead(n int) (int, error) { if n < 0 { return 0, errors.New("no flour") }; return n * n, nil }
		func Bake(dough int) int { return dough + 1 }
		func Pack(all []int) (sum int) { for _, n := range all { sum += n }; return sum }`
	for _, day := range []struct {
		name   string
		inputs []int
	}{{"good", []int{1, 2, 3}}, {"bad", []int{1, -1}}} {
		knead, bake, pack := day.name+"-knead", day.name+"-bake", day.name+"-pack"
		must(c.Map(tasks.Map{ID: knead, Source: source, Call: "Knead"}, tasks.Values(day.inputs)).Submit(ctx))
		must(c.Map(tasks.Map{ID: bake, Source: source, Call: "Bake", From: []string{knead}}, nil).Submit(ctx))
		must(c.Map(tasks.Map{ID: pack, Source: source, Call: "Pack", FromAll: []string{bake}}, nil).Submit(ctx))
		_, fromAll, _ := must(c.JobHandle(pack).Get(ctx)).Earlier()
		for result, err := range c.JobHandle(pack).Results(ctx) {
			fmt.Printf("pipeline: %q %v %v\n", string(result), errors.Is(err, tasks.ErrSkipped), fromAll)
		}
	}
	for result, err := range c.Map(tasks.Map{Command: []string{"echo", "fresh", "{}"}}, tasks.Values([]string{"rolls"})).Results(ctx) {
		fmt.Print("command: ", string(must(tasks.CommandOutput(must(result, err)))))
	}
}

// failures removes a failed message, which would stay for ever.
func failures(ctx context.Context, c *tasks.Client) {
	must(c.Namespace("bin").Exec(ctx, `func Burn() { panic("burnt") }`))
	must(c.Namespace("cook").Exec(ctx, `import "farm"; farm.Submit(farm.Task{ID: "burn", Namespace: "bin", Source: "Burn()"})`))
	c.Wait(ctx, "burn")
	for id, err := range c.DropAll(ctx, tasks.Filter{Namespace: "bin"}) {
		fmt.Println("removed:", must(id, err))
	}
}

// tables writes variables to files, and reads an array back.
func tables(ctx context.Context, c *tasks.Client) {
	ovens, shelves := must(c.Select(ctx, "oven*")), c.View("shelf0", "shelf1")
	var sum int
	must(0, ovens.Scan(ctx, tasks.ScanOptions{Variables: []string{"Money"}}, func(s *tasks.Scan) error {
		sum = 0
		for row, err := range s.Rows(ctx) {
			var money int
			if err == nil {
				err = row.Get(ctx, 0, &money)
			}
			if err != nil {
				return err
			}
			sum += money
		}
		return nil
	}))
	must(export.Get(ovens, "Money").Save(ctx, "money.csv"))
	fmt.Println("table:", ovens.Names(), sum, strings.Fields(string(must(os.ReadFile("money.csv")))))

	must(0, shelves.ScatterArray(ctx, "weights", []float32{0.5, 1.5, 2.5, 0.1}))
	must(export.Gather(shelves, "weights").Save(ctx, "weights.npy"))
	array := must(tasks.ReadArray(must(os.Open("weights.npy"))))
	must(0, shelves.SetArray(ctx, "all", array))
	fmt.Printf("array: %T %v\n", array, must(tasks.DeclareVar[[]float32]("all").Pull(ctx, shelves)))

	var exact point
	must(0, must(c.Run(ctx, tasks.Task{Source: "type point struct{ x, y float64 }; point{1.5, 2}"})).Decode(&exact))
	fmt.Println("exact:", exact)
}
