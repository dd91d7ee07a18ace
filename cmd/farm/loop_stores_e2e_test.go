package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// Each group has more namespaces than the farm has slots.
func TestStoreEveryOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir, "--slots", "1")
	for _, engine := range []string{"vm", "yaegi"} {
		t.Run(engine, func(t *testing.T) { loopFarm{t, dir}.storesTheRoundBeforeAFailure(engine) })
	}
	t.Run("retry", func(t *testing.T) { loopFarm{t, dir}.repeatsRoundsAtARetry() })
	t.Run("stop", func(t *testing.T) { loopFarm{t, dir}.storesForOthersAndAtAStop() })
	t.Run("methods", func(t *testing.T) { loopFarm{t, dir}.storesMethodsAtAVote() })
	t.Run("refusals", func(t *testing.T) { loopFarm{t, dir}.refusesStoreEvery() })
}

// ringCell passes the number of each round to the next namespace. The last one fails in the round
// bad.
const ringCell = `import "farm"; n, sum, bad := 0, 0, 0; func Add(k int) { sum += k }
func turn() int {
	names, me := farm.Group()
	n++
	if farm.Round() == bad && me == len(names)-1 { panic("broken") }
	farm.Send(names[(me+1)%len(names)], "Add", n)
	return n
}`

// inEach returns the lines of a value that the namespaces PREFIX0 to PREFIX4 share.
func inEach(prefix string, value any) (lines string) {
	for i := range 5 {
		lines += fmt.Sprintf("%s%d: %v\n", prefix, i, value)
	}
	return lines
}

func (f loopFarm) storesTheRoundBeforeAFailure(engine string) {
	id, group := engine, engine+"{0..4}"
	loop := func(rounds string, flags ...string) []string {
		return append(append([]string{"exec", "--id", id}, flags...), "--rounds", rounds, "--store-every", "1h", group, "turn()")
	}
	f.want(0, "", "", "exec", "--engine", engine, group, ringCell)
	f.want(0, "", "", "set", group, "bad", "7")
	said := runProcess(f.T, f.dir, "", loop("9")...).err
	for _, line := range []string{
		engine + "4: panic: broken",
		"has failed in round 7 of 9\n",
		"to continue the loop: farm exec --id " + id + " --resume '{}' --rounds 9 --store-every 1h",
	} {
		if !strings.Contains(said, line) {
			f.Errorf("the failure lacks %q: %s", line, said)
		}
	}
	f.want(0, inEach(engine, 6), "", "get", group, "n")
	f.want(0, "7 6 3600", "", "task", "show", "-o", "{{.failed_round}} {{.done}} {{.store_every}}", id)
	f.want(0, "a task of round 7 has failed", "", "status")
	f.want(0, inEach(engine, 21), "", "get", group, "sum")
	f.want(0, "", "", "set", group, "bad", "0")
	f.want(0, inEach(engine, 9), "ended after round 9", loop("9", "--resume", "{}")...)
	f.want(0, inEach(engine, 45), "", "get", group, "sum")
}

func (f loopFarm) repeatsRoundsAtARetry() {
	f.want(0, "", "", "exec", "t{0..4}", ringCell)
	f.want(0, "", "", "set", "t4", "bad", "4")
	f.want(1, "", "has failed in round 4", "exec", "--id", "t", "--rounds", "5", "--store-every", "1h", "t{0..4}", "turn()")
	failed := f.want(0, "", "", "task", "list", "--state", "failed", "-o", "{{.id}}")
	f.want(0, "", "", "set", "t4", "bad", "0")
	f.want(0, "", "", "task", "retry", failed)
	f.want(0, "", "ended after round 5", "task", "wait", "t")
	f.want(0, inEach("t", 15), "", "get", "t*", "sum")
}

func (f loopFarm) storesForOthersAndAtAStop() {
	f.want(0, "", "", "exec", "s{0..4}", ringCell)
	var said strings.Builder
	cmd := farmProcess(f.Context(), f.dir, "exec", "--id", "s", "--rounds", "1000000", "--store-every", "1h", "s{0..4}", "turn()")
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		f.Fatal(err)
	}
	var done, running int
	look := func() {
		_, _ = fmt.Sscan(runProcess(f.T, f.dir, "", "task", "show", "-o", "{{.done}} {{.running_round}}", "s").out, &done, &running)
	}
	awaitStoreInterval := func() {
		await(f.T, "rounds beyond the stored one", func() bool {
			look()
			return running > done+2
		})
	}
	awaitStoreInterval()
	f.want(0, inEach("s", 1), "", "get", "s*", "n")
	f.want(0, "every 1h0m0s; round 1 was stored at", "", "task", "show", "s")
	f.want(0, "true", "", "exec", "s0", fmt.Sprint("n >= ", running))

	awaitStoreInterval()
	interruptedIn := running
	cmd.Process.Signal(os.Interrupt)
	if err := cmd.Wait(); err == nil || !strings.Contains(said.String(), "loop s has stopped after round") {
		f.Errorf("after Ctrl-C: %v, %s", err, &said)
	}
	look()
	if done < interruptedIn {
		f.Errorf("Ctrl-C came in round %d, but the loop has stored only round %d", interruptedIn, done)
	}
	f.want(0, inEach("s", done*(done+1)/2), "", "get", "s*", "sum")
}

func (f loopFarm) storesMethodsAtAVote() {
	ring, err := filepath.Abs("testdata/ring")
	if err != nil {
		f.Fatal(err)
	}
	const agreed = "after round 4, in which all namespaces voted"
	f.want(0, inEach("m", 4), agreed,
		"submit", "--rounds", "9", "--store-every", "1h", "--ns", "m{0..4}", "--call", "Ring.Pass", "--json-input", "4", ring)
	f.want(0, "m0: 5678\nm1: 1234\nm2: 2345\nm3: 3456\nm4: 4567\n", "", "get", "m*", "Sum")
	f.want(0, "", "", "deploy", "--ns", "d*=Ring", ring)
	f.want(0, "d0: 4\n", agreed, "call", "--rounds", "9", "--store-every", "1h", "d{0..1}", "Pass", "4")
	f.want(0, "d0: 2345\nd1: 1234\n", "", "get", "d*", "Sum")
}

func (f loopFarm) refusesStoreEvery() {
	f.want(2, "", "--store-every needs --rounds", "exec", "--store-every", "1m", "r", "1")
	f.want(2, "", "is not a positive time", "exec", "--rounds", "2", "--store-every", "0", "r", "1")
	f.want(2, "", "is not a positive time", "exec", "--rounds", "2", "--store-every", "100", "r", "1")
	f.want(2, "", "at most 24h", "exec", "--rounds", "2", "--store-every", "2d", "r", "1")
}

// The round never ends here, so only the second Ctrl-C can end the command.
func TestCtrlCWaitsForTheStoreOfALocalFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := loopFarm{t, t.TempDir()}
	f.want(0, "", "", "exec", "c", `import ("farm"; "time"); func turn() { if farm.Round() == 5 { time.Sleep(time.Hour) } }`)
	log := filepath.Join(t.TempDir(), "errors")
	stderr, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	defer stderr.Close()
	hasSaid := func(text string) bool {
		said, _ := os.ReadFile(log) // an error reads as silence
		return strings.Contains(string(said), text)
	}
	cmd := farmProcess(t.Context(), f.dir, "exec", "--id", "night", "--rounds", "9", "--store-every", "1h", "c", "turn()")
	cmd.Stderr = stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, "the farm of the command", func() bool {
		_, err := os.Stat(filepath.Join(f.dir, localDir, "cluster.json"))
		return err == nil
	})
	await(t, "round 5", func() bool {
		return runProcess(t, f.dir, "", "task", "show", "-o", "{{.running_round}}", "night").out == "5\n"
	})
	cmd.Process.Signal(os.Interrupt)
	await(t, "the message", func() bool { return hasSaid("waiting until loop night has stored round 5 or a later one") })
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	await(t, "the end of the command", func() bool {
		cmd.Process.Signal(os.Interrupt) // one that comes too soon counts as a copy of the first
		return len(ended) > 0
	})
	if !hasSaid("drops the rounds after round 1") || hasSaid("will stop after storing") {
		t.Errorf("the messages in %s promise too much, or do not name the stored round", log)
	}
}
