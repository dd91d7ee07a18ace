package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/replica/internal/sim"
)

// endingLoop is the beginning of each transcript. Its first store interval lasts from round 2 to
// round 9.
const endingLoop = `
steps
undisturbed
slots 1 2
task 200ms
0s raise
0s token who=owner
1s step id=plate ns=qrs n=12 who=owner
`

// evictions ends all workers with SIGTERM. It costs the rounds that an earlier event has left
// without a slot.
const evictions = `
3s leave who=w1 for=1s when=$
3s leave who=w2 for=1s when=$
`

// plannedEnds has the rest of each transcript. The sign $ stands for the moment.
var plannedEnds = []struct {
	name, events string
	moments      []string // nil: all
}{
	{name: "urgent job", events: `
		0s open-job id=j
		0s submit id=t1 job=j op=long n=15 priority=5 when=$
		0s submit id=t2 job=j op=long n=15 priority=5 when=$
		0s submit id=t3 job=j op=long n=15 priority=5 when=$
		0s submit id=t4 job=j op=long n=15 priority=5 when=$` + evictions},
	{name: "hiccup", events: `0s pause who=w2 for=2s when=$`},
	// The farm waits for a silent worker only as long as the store interval has run.
	{name: "short silence", moments: lateMoments, events: `
		task 500ms
		0s open-job id=j
		0s submit id=t1 job=j op=long n=25 priority=-1 when=part@4
		0s submit id=t2 job=j op=long n=25 priority=-1 when=part@4
		0s submit id=t3 job=j op=long n=25 priority=-1 when=part@4
		0s pause who=w2 for=4800ms when=$
		7s leave who=w1 for=1s when=$
		7s leave who=w2 for=1s when=$`},
	{name: "drain", events: `0s retire who=w2 for=1s when=$`},
	{name: "drain of all workers", events: `
		0s retire who=w1 for=1s when=$
		0s retire who=w2 for=1s when=$`},
	{name: "stop from afar", events: `0s stop who=w2 when=$`},
	{name: "SIGTERM", events: `0s leave who=w2 for=1s when=$`},
	{name: "SIGTERM to all workers", events: `
		0s leave who=w1 for=1s when=$
		0s leave who=w2 for=1s when=$`},
	{name: "SIGTERM in a slow round", moments: []string{"part@4", "message@4", "answer@4"}, events: `
		task 8s
		0s leave who=w1 for=1s when=$
		0s leave who=w2 for=1s when=$`},
	{name: "lifetime", events: `0s expire who=w2 for=5s when=$`},
	{name: "deployment", moments: slices.Concat(earlyMoments, lateMoments), events: `0s deploy id=code ns=r* when=$`},
	{name: "fold", events: `
		slots 3 3
		0s open-job id=j ns=r
		0s submit id=t1 job=j op=long when=$
		2s seal-job id=j n=1 when=$`},
	{name: "revoked token", events: `0s revoke when=$`},
	{name: "paused queue", events: `
		0s queue id=default op=pause when=$
		15s queue id=default op=resume when=$` + evictions},
	{name: "handover", events: `
		nodes 3
		0s depose when=$`},
	{name: "shutdown of the workers first", events: `
		0s leave who=w1 for=12s when=$
		0s leave who=w2 for=12s when=$
		100ms shutdown for=12s when=$`},
	{name: "shutdown of the nodes first", events: `
		nodes 3
		0s shutdown for=12s when=$
		300ms leave who=w1 for=12s when=$
		300ms leave who=w2 for=12s when=$`},
}

// The moments of the ends. A fast-path run ends in round 6 with undelivered messages, and the next
// one opens on its working copies. Round 9 stores between two supersteps.
var (
	earlyMoments = []string{"opening@2", "sprinted-part@2", "drafted-part@2"}
	lateMoments  = []string{"report@6", "opening@7", "sprinted-part@8", "sprinted-message@8", "sprinted-answer@8",
		"drafted-part@8", "drafted-message@8", "drafted-answer@8", "store@9"}
)

// effectMoment has a loop of methods without an interval, whose timer or request waits for a store.
const effectMoment = "effect@5"

// Each planned end meets each moment of a loop, and no finished round runs again. Even seeds have
// no random delays, so the end reaches the log in the very superstep of its moment.
func TestPlannedEndsCostNoFinishedRound(t *testing.T) {
	for i, end := range plannedEnds {
		moments := end.moments
		if moments == nil {
			moments = slices.Concat(earlyMoments, []string{effectMoment}, lateMoments)
		}
		// A short test has one of the last moments, which have the most rounds to lose.
		shortMoment := moments[len(moments)-1-i%min(len(moments), len(lateMoments))]
		t.Run(end.name, func(t *testing.T) {
			t.Parallel()
			for _, moment := range moments {
				text := endingLoop + strings.ReplaceAll(end.events, "$", moment) + "\n"
				if strings.HasPrefix(moment, "drafted-") { // a limit keeps the rounds in the log
					text += "0s queue id=default op=limit n=1000\n"
				}
				if moment == effectMoment {
					text += "effects\nunflagged\n"
				}
				t.Run(moment, func(t *testing.T) {
					if moment != shortMoment {
						tier.Gate(t)
					}
					runWithSeeds(t, text)
				})
			}
		})
	}
}

// runWithSeeds runs a transcript with some seeds.
func runWithSeeds(t *testing.T, text string) {
	t.Helper()
	for seed := range seeds.Range(1, 8) {
		p, err := sim.Parse(fmt.Sprintf("seed %d\n%s", seed, text))
		if err != nil {
			t.Fatal(err)
		}
		p.Calm = seed%2 == 0
		if sim.Run(p, false).Err != nil {
			t.Fatalf("\n%s", sim.Transcript(p))
		}
	}
}
