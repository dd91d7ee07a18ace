package main

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// These constants describe testdata/rare.
const (
	rareChance  = 1.0 / 16 // of the event in one round
	quietRounds = 3        // before the first draw
)

// falseAlarm limits the probability of each of the twelve tails in which a correct farm fails the
// test.
const falseAlarm = 5e-8

// A loop that repeated a round because of its effect would draw that round again, and the event
// would come late. The number of draws up to the first event must have the geometric distribution,
// with a mean of 16. The test accepts a mean from about 6 to 33 for each kind of event, and from 11
// to 23 for all.
func TestRareEventsOfLoopsKeepTheirDistribution(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const samples = 40
	f := startEffectFarm(t, localfarm.ClusterOptions{})
	program, err := f.client.Build(t.Context(), "testdata/rare", tasks.BuildOptions{})
	mustNot(t, err)
	var allDraws, allSamples int
	for _, event := range []string{"timer", "request", "removal", "removal-amid-messages", "failure"} {
		t.Run(event, func(t *testing.T) {
			draws := 0
			for sample := range samples {
				round := program.Method("Dice.Round")
				round.ID = fmt.Sprint(event, sample)
				round.Args = map[string]string{"event": event, "in": []string{"part", "message"}[sample%2]}
				draws += roundOfEvent(t, f.client, round) - quietRounds
			}
			wantGeometric(t, samples, draws)
			allDraws, allSamples = allDraws+draws, allSamples+samples
		})
	}
	wantGeometric(t, allSamples, allDraws)
}

// roundOfEvent runs a loop, and returns the round of its event.
func roundOfEvent(t *testing.T, client *tasks.Client, round tasks.Task) int {
	event := round.Args["event"]
	names := []string{event + "-dice", event + "-witness"}
	_, stepErr := client.View(names...).Step(t.Context(), round, tasks.StepOptions{Rounds: 1_000_000})
	loop, err := client.Loop(t.Context(), round.ID)
	mustNot(t, err)
	number := func(namespace, variable string) (n int) {
		mustNot(t, client.Namespace(namespace).Get(t.Context(), variable, &n))
		return n
	}
	if event != "failure" {
		mustNot(t, stepErr)
		await(t, "the report of the event", func() bool { return number(names[1], "Event") == loop.Done })
		return loop.Done
	}
	match := regexp.MustCompile(`event in round (\d+)\.`).FindStringSubmatch(fmt.Sprint(stepErr))
	if match == nil {
		t.Fatalf("loop %s has ended with %v", round.ID, stepErr)
	}
	failed, _ := strconv.Atoi(match[1]) // it has only digits
	if loop.FailedRound != failed {
		t.Errorf("loop %s has failed in round %d, but with the error of round %d", round.ID, loop.FailedRound, failed)
	}
	for _, name := range names {
		// An ordinary round keeps the parts that have succeeded.
		if shown := number(name, "Rounds"); loop.Done != failed-1 || (shown != failed-1 && shown != failed) {
			t.Errorf("loop %s has failed in round %d, but has done %d, and %s shows round %d", round.ID, failed, loop.Done, name, shown)
		}
	}
	mustNot(t, client.DropLoop(t.Context(), round.ID))
	return failed
}

// wantGeometric checks that it is plausible to need so many draws for a number of events.
func wantGeometric(t *testing.T, events, draws int) {
	t.Helper()
	t.Logf("%d events have needed %.1f draws on average", events, float64(draws)/float64(events))
	atLeastSoMany := chanceOfFewerEvents(events, draws-1)
	atMostSoMany := 1 - chanceOfFewerEvents(events, draws)
	if chance := min(atLeastSoMany, atMostSoMany); chance < falseAlarm {
		t.Errorf("such a mean has a probability of %.1g if each round is drawn once", chance)
	}
}

// chanceOfFewerEvents returns the lower tail of the binomial distribution.
func chanceOfFewerEvents(events, draws int) (chance float64) {
	logFactorial := func(n int) float64 {
		value, _ := math.Lgamma(float64(n + 1))
		return value
	}
	for k := range min(events, draws+1) {
		choices := logFactorial(draws) - logFactorial(k) - logFactorial(draws-k)
		chance += math.Exp(choices + float64(k)*math.Log(rareChance) + float64(draws-k)*math.Log1p(-rareChance))
	}
	return chance
}
