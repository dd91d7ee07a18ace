// Command peers measures farm in turn with NATS JetStream, Python, ipyparallel, Ray, Restate and
// GNU parallel, and optionally with an older farm. It checks all results, and prints medians,
// ranges and ratios. "make bench-peers" runs it.
//
// It is a module of its own, so that farm does not depend on NATS and Restate.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// settings are the flags of the command.
type settings struct {
	farms    []build
	rounds   int
	inFlight []int
	python   string
	restate  string
	dir      string // temporary

	loopSeconds, rayActors int // for the case "rounds"
}

// build is a farm command.
type build struct{ name, path string }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	var s settings
	flag.Func("farm", "`path` of the farm command", func(path string) error { return s.addFarm("farm", path) })
	flag.Func("old", "`path` of an older farm command, for comparison", func(path string) error { return s.addFarm("old farm", path) })
	flag.IntVar(&s.rounds, "rounds", 3, "number of measurements of each contender")
	flag.StringVar(&s.python, "python", "python3", "`command` of a Python with NumPy, ipyparallel and Ray")
	flag.Func("restate", "`path` of restate-server", func(path string) (err error) {
		s.restate, err = filepath.Abs(path)
		return err
	})
	flag.IntVar(&s.loopSeconds, "loop-seconds", 10, "duration of a loop in the case rounds; heat takes three times as long, and shuffle-64 five times")
	flag.IntVar(&s.rayActors, "ray-actors", 8, "leave Ray out of loops with more contexts, for each of which it starts a process")
	only := flag.String("only", "tasks,contexts,map,fold,records,program,commands,here,small,large,files,start",
		"cases to measure; the further cases methods, rounds, objects and reads need root")
	inFlight := flag.String("in-flight", "1,16,256,4096", "numbers of simultaneous tasks")
	flag.Parse()
	if len(s.farms) == 0 || s.rounds < 1 || s.loopSeconds < 1 {
		return errors.New("-farm is required, and -rounds and -loop-seconds must be positive")
	}
	for text := range strings.SplitSeq(*inFlight, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return fmt.Errorf("-in-flight: %q is not a positive number", text)
		}
		s.inFlight = append(s.inFlight, n)
	}
	for name := range strings.SplitSeq(*only, ",") {
		if err := s.measure(ctx, name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (s *settings) addFarm(name, path string) error {
	path, err := filepath.Abs(path)
	s.farms = append(s.farms, build{name, path})
	return err
}

// measure runs a case in a new folder, and prints its figures.
func (s *settings) measure(ctx context.Context, name string) (err error) {
	if s.dir, err = os.MkdirTemp("", "farm-peers-"); err != nil {
		return err
	}
	defer os.RemoveAll(s.dir)
	switch name {
	case "tasks":
		return s.compareTasks(ctx)
	case "contexts":
		return s.compareContexts(ctx)
	case "objects":
		return s.compareObjects(ctx)
	case "reads":
		return s.compareReads(ctx)
	case "methods":
		return s.compareMethods(ctx)
	case "rounds":
		return s.compareRounds(ctx)
	}
	j, ok := jobs[name]
	if !ok {
		return errors.New("there is no such case")
	}
	return s.compareJob(ctx, j)
}
