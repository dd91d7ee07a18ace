package program_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestCacheServesOnlyItsJobAndArguments(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	for seed := range seeds.Range(1, 3) {
		random := rand.New(rand.NewPCG(seed, 0))
		for range 8 {
			rate := fmt.Sprint(random.IntN(3))
			args := map[string]string{"rate": rate}
			if random.IntN(2) == 0 {
				if got := u.texts(tasks.Task{Call: "Cached", Inputs: encode(1), Args: args})[0]; got != " "+rate {
					t.Fatalf("seed %d: a task with rate %s gets %q", seed, rate, got)
				}
				continue
			}
			run, results := u.mapAll(tasks.Map{Call: "Cached", Args: args}, encode(1, 2))
			for _, r := range results {
				if want := fmt.Sprintf("%q", run.ID+" "+rate); string(r.Value) != want {
					t.Fatalf("seed %d: got %s, want %s", seed, r.Value, want)
				}
			}
		}
	}
}

func TestStackFollowsMemory(t *testing.T) {
	tier.Nightly(t)
	u := use(t, sample)
	info := u.run(tasks.Task{Call: "Descend", Inputs: encode(80_000), Memory: 256 << 20})
	if got := fmt.Sprintf("%s", info.Results); got != "[80000]" {
		t.Errorf("%s, %v", got, info.Err())
	}
	u.expectFailure(u.run(tasks.Task{Call: "Descend", Inputs: encode(200_000), Memory: 256 << 20}), "crash", "stack exceeded 128MiB")
}
