package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// taskTime is the length of one measurement of tasks.
const taskTime = 2 * time.Second

// taskFigures has the names of "farm bench --json". Only the servers count for the processor time.
type taskFigures struct {
	Case      string  `json:"case"`
	PerSecond float64 `json:"per_second"`
	Median    float64 `json:"p50_ms"`
	CPU       float64 `json:"cpu_seconds_per_10000"`
}

// compareTasks measures tasks that do nothing.
func (s *settings) compareTasks(ctx context.Context) error {
	for _, inFlight := range s.inFlight {
		tables := map[string]*table{}
		for _, kind := range []string{"handler", "cell"} {
			tables[kind] = newTable(fmt.Sprintf("%ss, %d in flight", kind, inFlight), "per second", "median ms", "processor seconds for 10,000")
		}
		farms := slices.Clone(s.farms)
		for range s.rounds {
			for _, farm := range farms {
				results, err := measureFarm(ctx, s.dir, farm, inFlight)
				if err != nil {
					return err
				}
				for _, f := range results {
					tables[f.Case].add(farm.name, f.PerSecond, f.Median, f.CPU)
				}
			}
			slices.Reverse(farms) // so that each farm follows NATS as often
			f, err := measureNATS(ctx, s.dir, inFlight)
			if err != nil {
				return fmt.Errorf("NATS: %w", err)
			}
			for _, t := range tables {
				t.add("NATS", f.PerSecond, f.Median, f.CPU)
			}
		}
		if err := errors.Join(tables["handler"].print(), tables["cell"].print()); err != nil {
			return err
		}
	}
	return nil
}

func measureFarm(ctx context.Context, dir string, farm build, inFlight int) ([]taskFigures, error) {
	out, err := output(command(ctx, dir, farm.path, "bench", "--json", "--only", "handler,cell", "--runs", "1",
		"--seconds", fmt.Sprint(taskTime.Seconds()), "--in-flight", fmt.Sprint(inFlight)))
	if err != nil {
		return nil, err
	}
	var report struct{ Results []taskFigures }
	err = json.Unmarshal(out, &report)
	return report.Results, err
}
