// Command simulate searches for a history in which farm breaks a promise, in simulated time.
// It prints the seed first. If it finds such a history, it prints a shortened transcript and
// exits with 1. With transcripts as arguments it runs only these and prints their events. See
// package sim.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"farm/replica/internal/sim"
)

func main() {
	seconds := flag.Int("seconds", 60, "search for this many `SECONDS`")
	seed := flag.Uint64("seed", 0, "`SEED` of the first history; 0 means a random one")
	limit := flag.Int("histories", 0, "stop after this `NUMBER` of histories; 0 means no limit")
	parallel := flag.Int("parallel", 1, "run this `NUMBER` of histories at once")
	shrink := flag.Int("shrink", 60, "spend at most this many `SECONDS` on shortening a failing history")
	keep := flag.String("keep", "", "write the transcript of a failing history to `FILE`")
	objects := flag.Bool("objects", false, "simulate deployed objects instead of tasks and jobs")
	steps := flag.Bool("steps", false, "simulate steps and loops instead of tasks and jobs")
	pipelines := flag.Bool("pipelines", false, "simulate pipelines instead of tasks and jobs")
	flag.Parse()
	if flag.NArg() > 0 {
		os.Exit(runTranscripts(flag.Args()))
	}
	debug.SetGCPercent(400) // each history uses little memory, so less frequent collections are faster
	if *seed == 0 {
		*seed = uint64(time.Now().UnixNano()) % 1_000_000_000
	}
	fmt.Printf("seed %d\n", *seed)
	search := sim.Search{
		Seed: *seed, Objects: *objects, Steps: *steps, Pipelines: *pipelines,
		For: time.Duration(*seconds) * time.Second, Limit: *limit, Parallel: *parallel,
		Shrink: time.Duration(*shrink) * time.Second,
	}
	result := search.Run()
	result.Report(os.Stdout)
	if result.Failed == nil {
		return
	}
	if *keep != "" {
		if err := os.WriteFile(*keep, []byte(sim.Transcript(result.Failed)), 0o600); err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
	}
	os.Exit(1)
}

// runTranscripts runs the transcripts in the files, and returns the exit code: 1 if a history
// breaks a promise, and 2 if a file cannot be read or parsed.
func runTranscripts(files []string) int {
	code := 0
	for _, name := range files {
		b, err := os.ReadFile(name)
		var plan *sim.Plan
		if err == nil {
			plan, err = sim.Parse(string(b))
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 2
		}
		const withTrace = true
		history := sim.Run(plan, withTrace)
		fmt.Printf("%s\n%s\n", name, strings.Join(history.Trace, "\n"))
		if history.Err != nil {
			code = 1
		}
	}
	return code
}
