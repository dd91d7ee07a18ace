package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// loopFarm runs commands on a real farm.
type loopFarm struct {
	*testing.T
	dir string
}

// want checks the exit code of a command, and a part of each of its streams.
func (f loopFarm) want(code int, out, said string, args ...string) string {
	f.Helper()
	r := runProcess(f.T, f.dir, "", args...)
	if r.code != code || !strings.Contains(r.out, out) || !strings.Contains(r.err, said) {
		f.Errorf("%q: got %+v, want %d, %q and %q", args, r, code, out, said)
	}
	return strings.TrimSpace(r.out)
}

func TestLoopsOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	t.Run("failure", func(t *testing.T) { loopFarm{t, dir}.failsAndResumes() })
	t.Run("stop", func(t *testing.T) { loopFarm{t, dir}.stopsAndContinues() })
	t.Run("stall", func(t *testing.T) { loopFarm{t, dir}.explainsItsWait() })
	t.Run("methods", func(t *testing.T) { loopFarm{t, dir}.callsMethods() })
	t.Run("output", func(t *testing.T) { loopFarm{t, dir}.showsItsRounds() })
	t.Run("follow", func(t *testing.T) { loopFarm{t, dir}.isFollowed() })
	t.Run("notice", func(t *testing.T) { loopFarm{t, dir}.saysAtOnceThatItContinues() })
	t.Run("files", func(t *testing.T) { loopFarm{t, dir}.deliversItsFiles() })
	t.Run("steps", func(t *testing.T) { loopFarm{t, dir}.warnsAndBroadcasts() })
}

func (f loopFarm) failsAndResumes() {
	f.want(0, "", "", "exec", "--engine", "yaegi", "a{0..1}", `import "farm"; n, bad := 0, 0; func Add(k int) { n += k }
func turn() int {
	names, me := farm.Group()
	if farm.Round() == bad { panic("broken") }
	n *= 10
	farm.Send(names[1-me], "Add", farm.Round()+me)
	return n
}`)
	f.want(2, "", "number of rounds", "exec", "--rounds", "0", "a*", "turn()")
	f.want(1, "", "undefined: tum", "exec", "--rounds", "3", "--id", "a", "a*", "tum()")
	f.want(0, "", "", "set", "a1", "bad", "2")
	earlier := []string{"exec", "--rounds", "1", "--id", "earlier", "a*", "n"}
	f.want(0, "", "", earlier...)
	for range 2 {
		f.want(1, "", "farm: loop a has failed in round 2 of 3\n"+
			"farm: to continue the loop: farm exec --id a --resume '{}' --rounds 3 'a{0..1}' 'turn()'\n",
			"exec", "--rounds", "3", "--id", "a", "a*", "turn()")
	}
	f.want(4, "", "repeat its command with --id a", "exec", "--rounds", "3", "a*", "turn()")
	f.want(0, "", "does not run again", earlier...)
	f.want(0, "problem: loop a", "", "status")
	f.want(0, `"loops":[{"id":"a","state":"failed","namespaces":"a{0..1}","work":"turn()","rounds":3,"done":1,`, "", "status", "--json")
	f.want(0, "broken", "", "task", "show", "a")
	f.want(1, "", "broken", "task", "wait", "a")
	f.want(0, "a0: 2\na1: 1\n", "loop a has", "get", "a*", "n")
	f.want(0, "", "", "set", "a1", "bad", "0")
	if n := f.quiet("exec", "a0", "n"); n != "2\n" { // nothing of round 2 is left to warn of
		f.Errorf("a0 shows %q", n)
	}
	for range 2 {
		f.want(0, "a0: 230\na1: 120\n", "ended after round 3 of 3", "exec", "--id", "a", "--resume", "{}", "--rounds", "3", "a*", "turn()")
	}
	f.want(0, "a0: 234\na1: 123\n", "", "get", "a*", "n")
	f.want(0, `"state":"succeeded"`, "", "task", "wait", "--json", "a")
	f.want(4, "", "--force", "task", "remove", "a")
}

func (f loopFarm) stopsAndContinues() {
	f.want(0, "", "", "exec", "b{0..1}", "n := 0")
	loop := []string{"--id", "b", "--rounds", "1000000", "b{0..1}", "n++"}
	done := "0"
	awaitProgress := func() {
		await(f.T, "a further round", func() bool {
			r := runProcess(f.T, f.dir, "", "task", "show", "-o", "{{.done}}", "b")
			return r.code == 0 && strings.TrimSpace(r.out) != done
		})
	}
	wantStopped := func() {
		done = f.want(1, "", "", "task", "wait", "-o", "{{.done}}", "b")
		f.want(0, fmt.Sprintf("b0: %s\nb1: %[1]s\n", done), "", "get", "b*", "n")
	}
	var said strings.Builder
	cmd := farmProcess(f.Context(), f.dir, append([]string{"exec"}, loop...)...)
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		f.Fatal(err)
	}
	awaitProgress()
	cmd.Process.Signal(os.Interrupt)
	const advice = "to continue the loop: farm exec --id b --rounds 1000000 'b{0..1}' n++"
	if err := cmd.Wait(); err == nil || !strings.Contains(said.String(), advice) {
		f.Errorf("after Ctrl-C: %v, %s", err, &said)
	}
	wantStopped()

	f.want(0, "b\n", "", append([]string{"exec", "--detach"}, loop...)...)
	awaitProgress()
	f.want(0, "1000000\tb{0..1}", "", "status")
	f.want(0, "", "", "exec", "b*", "n")
	f.want(4, "", "ID of a loop", "exec", "--id", "b", "b0", "n++")
	f.want(0, "", "loop b ", "task", "cancel", "b")
	wantStopped()
	f.want(0, "", "", "task", "remove", "b")
	f.want(1, "", "not found", "task", "show", "b")
}

func (f loopFarm) explainsItsWait() {
	f.want(0, "", "", "exec", "w{0..1}", `import "farm"; n := 0; func Add() { n++ }`)
	const code = `farm.Wait(n > 0 || farm.Namespace() == "w1"); farm.Send("w0", "Add")`
	f.want(0, "", "", "exec", "--detach", "--id", "w", "--rounds", "2", "--cpus", "999", "w*", code)
	f.want(0, "999 CPUs", "", "task", "show", "w")
	f.want(0, "", "", "task", "cancel", "--ns", "w*")
	f.want(0, "(and further tasks in w1)", "", "task", "show", "w")
	f.want(0, "", "", "exec", "--detach", "--id", "w", "--rounds", "2", "--resume", "{}", "w*", code)
	await(f.T, "the problem in the status", func() bool {
		return strings.Contains(runProcess(f.T, f.dir, "", "status").out, "waits in farm.Wait")
	})
	f.want(0, "", "", "task", "cancel", "--ns", "w*")
	f.want(0, "", "", "exec", "--id", "w", "--rounds", "2", "--resume", "{}", "w*", `farm.Send("w0", "Add")`)
	f.want(0, "4", "", "get", "w0", "n")
}

func (f loopFarm) callsMethods() {
	ring, err := filepath.Abs("testdata/ring")
	if err != nil {
		f.Fatal(err)
	}
	const agreed = "after round 3, in which all namespaces voted"
	f.want(0, "m0: 3\n", agreed, "submit", "--rounds", "9", "--ns", "m{0..2}", "--call", "Ring.Pass", "--json-input", "3", ring)
	f.want(0, "m0: 345\nm1: 123\nm2: 234\n", "", "get", "m*", "Sum")
	f.want(0, "", "", "deploy", "--ns", "d*=Ring", ring)
	f.want(0, "d0: 3\n", agreed, "call", "--rounds", "9", "d{0..2}", "Pass", "3")
	f.want(0, "d0: 1\n", "", "call", "--messages", "d1,d0", "Pass", "0")
	f.want(0, "d0: 3451\nd1: 1232\nd2: 234\n", "", "get", "d*", "Sum")
	f.want(1, "", "not part of a step", "call", "d0", "Pass", "0")
}

func (f loopFarm) warnsAndBroadcasts() {
	setup := []string{"exec", "--id", "setup", "s{0..1}", `import "farm"; n, xs := 0, []int{1}; func Add() { n++ }`}
	f.want(0, "", "", setup...)
	f.want(0, "", "setup", setup...)
	f.want(0, "", "", "exec", "--detach", "s*", `import "time"; time.Sleep(time.Hour)`)
	f.want(0, "[1,1]", "a step is unfinished in 2 of 2 namespaces", "gather", "s*", "xs")
	f.want(0, "", "", "task", "cancel", "--ns", "s*")
	f.want(0, "", "", "exec", "--messages", "s0", `for range 600 { farm.Send("s1", "Add") }`)
	f.want(0, "600", "", "get", "s1", "n")
}
