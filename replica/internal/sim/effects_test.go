package sim_test

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// busyLoop is the beginning of the transcripts of this file.
const busyLoop = `
steps
slots 1 2
task 100ms
0s raise
1s step id=plate ns=pqrs n=23
`

// kindsOfRounds completes busyLoop.
var kindsOfRounds = map[string]string{
	"sprints":                "",
	"tasks":                  "0s queue id=default op=limit n=1000\n",
	"sprints without a flag": "unflagged\n",
	"tasks without a flag":   "unflagged\n0s queue id=default op=limit n=1000\n",
}

// inEachKindOfRound runs some transcripts, each of which continues busyLoop. A short test has only
// one kind.
func inEachKindOfRound(t *testing.T, transcripts map[string]string) {
	t.Helper()
	for name, text := range transcripts {
		for kind, rounds := range kindsOfRounds {
			t.Run(name+"/"+kind, func(t *testing.T) {
				if kind != "sprints without a flag" {
					tier.Gate(t)
				}
				t.Parallel()
				runWithSeeds(t, busyLoop+rounds+text)
			})
		}
	}
}

func TestEffectsRepeatNoCall(t *testing.T) {
	inEachKindOfRound(t, map[string]string{"alone": "undisturbed\neffects\n"})
}

// The crashes come between a report with an effect and the end of its store.
func TestEffectsHappenOnceDespiteCrashes(t *testing.T) {
	const crashes = `
		effects
		0s CRASH when=effect@3
		5ms CRASH when=effect@8
		0s CRASH when=store@13
		2ms CRASH when=store@17
		30s read id=none`
	inEachKindOfRound(t, map[string]string{
		"worker": strings.ReplaceAll(crashes, "CRASH", "kill who=w2 for=100ms"),
		"node":   strings.ReplaceAll(crashes, "CRASH", "crash who=n1 for=100ms"),
		"stream": strings.ReplaceAll(crashes, "CRASH", "cut who=w2 for=100ms"),
	})
}

// The end of all faults resumes a loop that has failed.
func TestFailureShowsTheRoundBefore(t *testing.T) {
	transcripts := map[string]string{}
	for _, moment := range []string{"part@8", "message@8", "answer@8"} {
		for name, failure := range map[string]string{"for good": "n=1 op=permanent", "once": "n=1", "also in its retry": "n=2"} {
			transcripts[moment+" "+name] = "undisturbed\n0s fail " + failure + " when=" + moment + "\n"
		}
	}
	const final = "undisturbed\n0s fail n=1 op=permanent when=part@8\n"
	transcripts["SIGTERM while it catches up"] = final + "600ms leave who=w2 for=1s when=part@8\n"
	transcripts["crash while it catches up"] = final + "600ms kill who=w2 for=1s when=part@8\n"
	transcripts["among effects"] = "undisturbed\neffects\n0s fail n=1 op=permanent when=effect@5\n"
	inEachKindOfRound(t, transcripts)
}
