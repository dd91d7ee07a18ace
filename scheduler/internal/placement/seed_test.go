package placement

import (
	"flag"
	"os"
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
