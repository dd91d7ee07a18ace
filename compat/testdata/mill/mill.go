// Mill uses the parts of farm's library that were new in release 0959399. Never change it.
//
// It needs a secured farm that allows programs and commands, and offers 2 CPUs, 4 GiB, one gpu and the
// grant read:shelf. It writes into the current folder.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

// stone is the program that mill compiles.
const stone = `package main

import (
	"bytes"
	"fmt"
	"os"
)

func Grind(path string) (int, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	brand, _ := os.ReadFile("brand")
	return len(bytes.Fields(text)), os.WriteFile(path+".flour", append(brand, bytes.ToUpper(text)...), 0o666)
}

var total int

func Add(n int) int { total += n; return total }

func main() {
	fmt.Print(grade, os.Args[1:])
	os.WriteFile("receipt", []byte("paid"), 0o666)
}
`

var files = map[string]string{
	"stone/stone.go": stone, "stone/fine.go": "//go:build fine\n\npackage main\n\nconst grade = \"fine\"\n",
	"sacks/a": "rye oat", "sacks/b": "wheat", "brand.txt": "mill: ",
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func read(path string) string { return string(must(os.ReadFile(path))) }

func main() {
	for name, text := range files {
		must(0, os.MkdirAll(filepath.Dir(name), 0o700))
		must(0, os.WriteFile(name, []byte(text), 0o600))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	defer cancel()
	c := must(tasks.Dial(ctx, os.Getenv("FARM_ADDR")))
	defer c.Close()
	fmt.Println("limits:", tasks.MaxFileInputs >= 1_000_000, tasks.MaxBundle >= 1<<30, tasks.MaxCheckpoint > 0)
	for _, part := range []func(context.Context, *tasks.Client){programs, commands, handlers, jobs, retries, rights, status} {
		part(ctx, c)
	}
}

func programs(ctx context.Context, c *tasks.Client) {
	program := must(c.Build(ctx, "stone", tasks.BuildOptions{Archs: []string{runtime.GOARCH}, Tags: []string{"fine"}}))
	fmt.Println("build:", slices.Equal(program.Archs(), []string{runtime.GOARCH}), program.Size() > 0)

	run := c.Map(tasks.Map{ID: "grind", Program: program, Call: "Grind", Shared: map[string]string{"brand": "brand.txt"}, KeepFiles: true,
		InputFiles: tasks.InputIsPath, InputDir: "sacks", FoldNamespace: "sum", FoldCall: "Add",
		CPUs: 1, Memory: 1 << 30, Resources: map[string]int{"gpu": 1}, Duration: time.Minute}, tasks.Values([]string{"a", "b"}))
	for r, err := range run.ResultsWith(ctx, tasks.ResultOptions{OutDir: "out"}) {
		must(0, errors.Join(err, r.Err()))
		fmt.Printf("call: %s %s\n", r.Input, r.Value)
	}
	fmt.Printf("files and fold: %q %q %s\n", read("out/a.flour"), read("out/b.flour"), must(run.Fold(ctx)).Value)
	j := must(c.WaitJob(ctx, "grind"))
	fmt.Println("job:", j.State, j.Kind, j.Call, j.KeepFiles, j.ProgramBytes > 0, j.SharedBytes > 0, j.PeakMemory > 0 || j.CPUSeconds > 0)
	o := must(c.MapOptions(ctx, "grind"))
	fmt.Println("options:", o.CPUs, o.Memory, o.Resources, o.Duration)
	for _, err := range c.JobResultsWith(ctx, "grind", tasks.ResultOptions{OutDir: "again"}) {
		must(0, err)
	}
	moved := c.Transfers()
	fmt.Println("transfers:", read("again/b.flour"), moved.SavedFiles, moved.SavedBytes, moved.Sent > 0, moved.Sent == moved.ToSend)

	i := must(c.Run(ctx, tasks.Task{ID: "main", Program: program, Argv: []string{"x", "y"}, KeepFiles: true}))
	must(0, c.SaveFiles(ctx, "main", "out"))
	input := must(c.TaskInput(ctx, "main"))
	fmt.Println("main:", i.Kind, i.Stdout, i.CreatedBytes > 0, i.Usage.PeakMemory > 0 || i.Usage.CPU > 0, read("out/receipt"), input.Argv, input.KeepFiles, len(input.Archs))
	fmt.Println("discarded:", must(c.Run(ctx, tasks.Task{Program: program})).Discarded)
}

func commands(ctx context.Context, c *tasks.Client) {
	i := must(c.Run(ctx, tasks.Task{ID: "shell", Command: []string{"sh", "-c", `test -d shelf && cat brand && printf "$CORN\377"`},
		Env: map[string]string{"CORN": "spelt"}, Shared: map[string]string{"brand": "brand.txt"}, Grants: []string{"read:shelf"}}))
	input := must(c.TaskInput(ctx, "shell"))
	fmt.Printf("command: %s %q %v %v %v\n", i.Kind, must(tasks.CommandOutput(i.Value)), must(c.Get(ctx, "shell")).Grants, input.Command[:2], input.Env)

	run := c.Map(tasks.Map{ID: "lines", Command: []string{"echo $UNIT {} >&2; test {} != 2 && printf %s {}"}, Shell: true,
		Env: map[string]string{"UNIT": "sack"}}, tasks.Values([]int{1, 2}))
	for r, err := range run.ResultsWith(ctx, tasks.ResultOptions{}) {
		must(0, err)
		fmt.Printf("line: %d %s %q %v %v\n", r.Position, r.Value, r.Stderr, r.StderrCut, r.Err() != nil)
	}
	j := must(c.WaitJob(ctx, "lines"))
	fmt.Println("job:", j.State, j.Kind, strings.Contains(j.Command, "{}"))
}

// weigh fails once after a checkpoint, and then describes its attempt.
func weigh(ctx context.Context, n int) (string, error) {
	a := tasks.FromContext(ctx)
	var saved int
	found, err := a.LoadCheckpoint(ctx, &saved)
	if !found {
		return "", errors.Join(err, a.SaveCheckpoint(ctx, 10*n), errors.New("once"))
	}
	return fmt.Sprint(saved, a.CPUs, a.Memory, a.Resources), err
}

func handlers(ctx context.Context, c *tasks.Client) {
	mux := tasks.NewMux()
	tasks.Handle(mux, "weigh", weigh)
	serving, stop := context.WithCancel(ctx)
	served := make(chan error)
	go func() {
		served <- c.Serve(serving, mux, tasks.WorkerOptions{Name: "scales", Patience: time.Minute, CPUs: 2, Memory: 1 << 30,
			Resources: map[string][]string{"pan": {"left"}}})
	}()
	run := c.Map(tasks.Map{Handler: "weigh", Retries: 1, Backoff: -1, CPUs: 2, Memory: 1 << 28, Resources: map[string]int{"pan": 1}}, tasks.Values([]int{1, 2}))
	for value, err := range run.Results(ctx) {
		fmt.Printf("handler: %s\n", must(value, err))
	}
	for _, w := range must(c.Status(ctx)).Workers {
		if w.ID == "scales" {
			fmt.Println("offer:", w.Offers.CPUs, w.Offers.Memory, w.Offers.Counted, w.By != "", w.Ends.IsZero())
		}
	}
	stop()
	must(0, <-served)
}

func jobs(ctx context.Context, c *tasks.Client) {
	must(0, c.PauseQueue(ctx, "night"))
	spec := tasks.Map{ID: "night", Queue: "night", Source: "func F(n int) int { return -n }", Call: "F", Chunk: 1}
	must(c.Map(spec, tasks.Values([]int{1, 2})).Submit(ctx))
	must(c.CancelJob(ctx, "night"))
	j := must(c.WaitJob(ctx, "night"))
	fmt.Println("cancelled:", j.State, j.Cancelled, j.FoldCancelled, j.Incomplete == "")
	must(0, c.ResumeQueue(ctx, "night"))
	must(c.ResumeJob(ctx, "night"))
	j = must(c.WaitJob(ctx, "night"))
	fmt.Println("resumed:", j.State, j.Done)

	open := must(c.OpenJob(ctx, tasks.JobSpec{}))
	must(c.CancelJob(ctx, open))
	_, err := c.RetryJob(ctx, open)
	fmt.Println("incomplete:", errors.Is(err, tasks.ErrIncomplete), must(c.Job(ctx, open)).Incomplete != "")
}

func retries(ctx context.Context, c *tasks.Client) {
	const picky = `import "farm"
func F(n int) int { return n / farm.CPUs() }`
	must(c.Map(tasks.Map{ID: "picky", Source: picky, Call: "F"}, tasks.Values([]int{8})).Submit(ctx))
	fmt.Println("without CPUs:", must(c.WaitJob(ctx, "picky")).State)
	must(c.RetryJobWith(ctx, "picky", tasks.RetryOptions{CPUs: 2, Memory: 1 << 30}))
	must(c.WaitJob(ctx, "picky"))
	for r, err := range c.JobResultsWith(ctx, "picky", tasks.ResultOptions{}) {
		fmt.Printf("with CPUs: %s %v\n", r.Value, err)
	}

	must(c.Submit(ctx, tasks.Task{ID: "again:1", Source: `import "farm"; farm.SaveCheckpoint(1); panic("jammed")`, Retries: 1, Backoff: time.Hour, BackoffMax: time.Hour}))
	for len(must(c.List(ctx, tasks.Filter{State: tasks.Retrying}))) == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	i := must(c.Get(ctx, "again:1"))
	fmt.Println("retrying:", i.State, i.Options.Retries, i.Options.Backoff, i.CheckpointBytes > 0, !i.CheckpointSaved.IsZero(), must(c.Overview(ctx)).RetryingTasks)

	ns := c.Namespace("stock")
	must(0, ns.SetJSONOnce(ctx, "first", "n", json.RawMessage("1")))
	must(0, ns.Set(ctx, "n", 2))
	must(0, ns.SetJSONOnce(ctx, "first", "n", json.RawMessage("1")))
	fmt.Printf("set once: %s\n", must(ns.Exec(ctx, "n")).Value)
}

func rights(ctx context.Context, c *tasks.Client) {
	_, hand, err := c.CreateToken(ctx, tasks.TokenOptions{Name: "hand", Role: tasks.RoleWorker})
	fmt.Println("worker token:", must(hand, err).Role)
	_, miller, err := c.CreateToken(ctx, tasks.TokenOptions{Name: "miller", Role: tasks.RoleRun, Allow: []string{"command"}, Lifetime: time.Hour})
	fmt.Println("allowance:", must(miller, err).Allow)
	must(c.Schedule(ctx, tasks.Schedule{Name: "sweep", Spec: "0 0 29 2 *", Task: tasks.Task{Command: []string{"true"}, Shared: map[string]string{"brand": "brand.txt"}}}))
	s := must(c.HandOverSchedule(ctx, "sweep", "miller"))
	fmt.Println("hand over:", s.Kind, s.By == miller.ID, !s.TokenExpires.IsZero(), must(c.GetSchedule(ctx, "sweep")).SharedBytes > 0)
	fmt.Println("backup:", c.ConfirmBackup(ctx, time.Now()))
}

func status(ctx context.Context, c *tasks.Client) {
	s := must(c.Status(ctx))
	i := slices.IndexFunc(s.Workers, func(w tasks.WorkerStatus) bool { return w.Node != "" })
	w := s.Workers[i]
	fmt.Println("node:", w.Allows, w.Arch == runtime.GOARCH, w.Grants, w.Offers)
	described := !slices.ContainsFunc(s.Problems, func(p tasks.Problem) bool { return p.Kind == "" || p.Message == "" })
	fmt.Println("status:", s.Level >= 3, s.Examined, s.FileRoom > 0, described)
}
