// Uses runs generated uses of values and of subtasks, and writes their outcomes as JSON. TestGeneratedUses adds the
// ways of ../roads and the file with the cases. The library of the last release must compile it too.
//
// No outcome may depend on timing, on a generated ID or on the text of a message.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"os"
	"sync"
	"time"

	"farm/tasks"
)

var (
	seed   = flag.Uint64("seed", 1, "chooses the chains, and the pairs of a way in and a way out")
	chains = flag.Int("chains", 0, "number of chains")
	model  = flag.String("model", "", "folder with the methods of the trials")
	output = flag.String("out", "", "file for the outcomes")
)

var (
	mu       sync.Mutex
	outcomes = map[string]string{}
	refusals int
	worked   = map[string]bool{} // for each part of a use, such as a way: whether any use with it was not refused
)

// record notes the outcome of a use that has the given parts.
func record(name, outcome string, err error, parts ...string) {
	mu.Lock()
	defer mu.Unlock()
	if err != nil {
		outcome = fmt.Sprintf("refused: %q", err)
		refusals++
	}
	outcomes[name] = outcome
	for _, part := range parts {
		worked[part] = worked[part] || err == nil
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func main() {
	flag.Parse()
	slog.SetLogLoggerLevel(slog.LevelError) // a warning is no part of an outcome
	for _, name := range []string{"visit", "fetch"} {
		tasks.Declare[int, struct{}](name, tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (struct{}, error) {
			return struct{}{}, runStep(ctx)
		})
	}
	connect()
	program = must(client.Build(ctx, *model, tasks.BuildOptions{}))

	began := time.Now()
	useValues()
	fmt.Printf("%d uses of %d types, with %d refusals, in %s\n", len(outcomes), len(subjects), refusals, time.Since(began))
	began = time.Now()
	useChains()
	fmt.Printf("%d chains in %s\n", *chains, time.Since(began))

	must(0, os.WriteFile(*output, must(json.MarshalIndent(outcomes, "", "")), 0o600))
	// Two versions that both refuse everything would look like a successful comparison.
	for part, ok := range worked {
		if !ok {
			log.Fatalf("farm has refused each use with %q", part)
		}
	}
}
