package scheduler

import (
	"flag"
	"os"
	"testing"
)

// init fixes the seed of generated cases, unless RAPID_SEED or -rapid.seed chooses another one.
func init() {
	if os.Getenv("RAPID_SEED") != "" {
		return
	}
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}

// sample returns the number of cases that a test runs: few under -short, and otherwise all.
func sample(few, all int) int {
	if testing.Short() {
		return few
	}
	return all
}
