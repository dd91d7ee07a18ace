package shell

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/dev/seeds"
)

// The word "type" makes the functions of a script portable. With another word in its place, the script gets the command line that
// release 0.4 has written for both.
func TestSameCommandAfterAnotherRewriting(t *testing.T) {
	line := func(script, value string) []string {
		t.Helper()
		args, _, err := expand(script, value)
		if err != nil {
			t.Fatalf("%s: %v", script, err)
		}
		return args
	}
	for seed := range seeds.Range(100, 2000) {
		random := rand.New(rand.NewPCG(seed, 5))
		value := generatedValue(random)
		body, _ := generatedCommand(random, 1)
		body = strings.ReplaceAll(body, "printf .", "printf ,") // a single point makes functions portable too
		script := "f() { " + body + "\necho {} $(({#} + 1)) | cat; }; f {}; : "
		stored := line(script+"WORD", value)
		stored[5] = strings.TrimSuffix(stored[5], "WORD") + "type"
		asked := line(script+"type", value)
		if slices.Equal(stored, asked) || !SameCommand(stored, asked) {
			t.Fatalf("%q and %q must be two forms of one command", stored, asked)
		}
		for _, other := range [][]string{line(script+"type", value+"x"), line(script+"type x", value), line("x"+script+"type", value)} {
			if SameCommand(stored, other) {
				t.Fatalf("%q and %q count as the same", stored, other)
			}
		}
	}
}

func TestSameCommand(t *testing.T) {
	released := func(script string) []string { return append(BashLine(`farm_1=${1}; set --; `+script), "bash", "a") }
	guarded := released(stageFunction + stageStart + `yes "${farm_1}" ` + stageEnd + " head & kill %1")
	for _, c := range []struct {
		stored []string
		script string
		want   bool
	}{
		{guarded, "yes {} | head & kill %1", true},
		{guarded, "yes {} | tail & kill %1", false},
		{[]string{"bash", "-c", "true"}, "true {}", false},
		{append(BashLine("true"), "bash"), "true {}", false},
		// The stored function has lost its value in the other shell, so its results are wrong.
		{released(`f() { echo "${farm_1}"; }; export -f f`), "f() { echo {}; }; export -f f", false},
	} {
		asked, _, err := expand(c.script, "a")
		if err != nil || SameCommand(c.stored, asked) != c.want {
			t.Errorf("%q and %q: want %v: %v", c.stored, asked, c.want, err)
		}
	}
}
