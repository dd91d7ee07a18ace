package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"farm/internal/base/clock"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// restartFarm is a real farm whose clock can move.
type restartFarm struct {
	loopFarm
	nodes  *localfarm.Cluster
	client *tasks.Client
}

func newRestartFarm(t *testing.T) restartFarm {
	dir := t.TempDir()
	env := []string{farmEnv + "=1", clock.Variable + "=" + filepath.Join(dir, "clock")}
	nodes, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, localDir), Env: env})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nodes.Stop() })
	client, err := nodes.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return restartFarm{loopFarm{t, dir}, nodes, client}
}

// goToDay moves the clock at least a week ahead, and waits until ordinary tasks have expired.
func (f restartFarm) goToDay(day int) {
	f.want(0, "", "", "exec", "--id", "witness", "other", "1")
	if err := os.WriteFile(filepath.Join(f.dir, "clock"), fmt.Appendf(nil, "%dh %[1]dh", 24*day), 0o600); err != nil {
		f.Fatal(err)
	}
	await(f.T, "the expiry of tasks", func() bool {
		_ = f.client.Namespace("other").Set(f.Context(), "n", 1) // the next try shows a farm that does not answer
		_, err := f.client.Get(f.Context(), "witness")
		return errors.Is(err, tasks.ErrNotFound)
	})
}

func (f restartFarm) awaitRound(loop string) {
	await(f.T, "a round of "+loop, func() bool {
		l, _ := f.client.Loop(f.Context(), loop)
		return l != nil && l.Done > 0
	})
}

// guideScript is the example of a loop in docs/loops.md, with names of its own.
type guideScript struct {
	restartFarm
	prefix   string
	commands []string
	output   string
}

const loopLine = 1 // of the script's commands

func (f restartFarm) script(prefix string) guideScript {
	page, err := os.ReadFile("../../docs/loops.md")
	if err != nil {
		f.Fatal(err)
	}
	example := regexp.MustCompile("(?s)```sh\n(farm exec --id [^\n]*<<'END'\n.*?\nEND)\n(.*?)\n```\n\n```text\n(.*?)```").FindStringSubmatch(string(page))
	if example == nil {
		f.Fatal("the guide has no script whose setup has an ID")
	}
	rename := strings.NewReplacer("rod", prefix+"rod", "heat", prefix+"heat").Replace
	commands := append([]string{rename(example[1])}, strings.Split(rename(example[2]), "\n")...)
	return guideScript{restartFarm: f, prefix: prefix, commands: commands, output: rename(example[3])}
}

// command returns a line of the script as a process that becomes farm itself, and so gets the
// signals.
func (s guideScript) command(line int) *exec.Cmd {
	farm := farmProcess(s.Context(), s.dir)
	cmd := exec.CommandContext(s.Context(), "sh", "-c", `farm() { exec "$0" "$@"; }; `+s.commands[line], farm.Path)
	cmd.Dir, cmd.Env = farm.Dir, farm.Env
	return cmd
}

// run runs the first lines, and returns their output.
func (s guideScript) run(lines int) string {
	var out strings.Builder
	for line := range lines {
		var said strings.Builder
		cmd := s.command(line)
		cmd.Stdout, cmd.Stderr = &out, &said
		if err := cmd.Run(); err != nil {
			s.Errorf("%s, line %d: %v, %s", s.prefix, line, err, &said)
		}
	}
	return out.String()
}

// interrupt runs the script up to a line, and signals that line after a call of wait. It returns
// the line's standard error.
func (s guideScript) interrupt(line int, signal syscall.Signal, wait func()) string {
	s.run(line)
	var said strings.Builder
	cmd := s.command(line)
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		s.Fatal(err)
	}
	wait()
	_ = cmd.Process.Signal(signal) // the line may have ended
	_ = cmd.Wait()
	return said.String()
}

func (s guideScript) wantUnbrokenResult() {
	if got := s.run(len(s.commands)); got != s.output {
		s.Errorf("%s prints %q, want %q", s.prefix, got, s.output)
	}
}

func TestScriptStartsAgain(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := newRestartFarm(t)
	s := f.script("a")
	s.interrupt(loopLine, syscall.SIGINT, func() { f.awaitRound("aheat") })
	s.wantUnbrokenResult()
	s.wantUnbrokenResult()

	s.commands[0] = regexp.MustCompile(`--id \S+`).ReplaceAllString(s.commands[0], "")
	s.run(1)
	f.want(4, "", "to begin anew: farm ns remove 'arod{0..3}', and start the script again", "exec", "--id", "aheat", "--rounds", "10000", "arod{0..3}", "relax()")

	f.setsOnce()
	f.outlivesSIGTERM()
	f.skipsARemovedLoop()
	f.repeatsAnInterruptedCell()
}

func (f restartFarm) skipsARemovedLoop() {
	s := f.script("b")
	s.wantUnbrokenResult()
	f.want(0, "", "", "task", "remove", "--force", "bheat")
	s.wantUnbrokenResult()
}

func (f restartFarm) repeatsAnInterruptedCell() {
	f.want(0, "", "", "exec", "alone", `import "farm"; n := 0`)
	s := guideScript{restartFarm: f, commands: []string{"farm exec --id alone alone 'farm.Wait(n > 0); n + 1'"}, output: "2\n"}
	s.interrupt(0, syscall.SIGINT, func() {
		await(f.T, "the cell", func() bool {
			i, _ := f.client.Get(f.Context(), "alone")
			return i != nil && i.Blocked
		})
	})
	f.want(0, "", "", "set", "alone", "n", "1")
	s.wantUnbrokenResult()
}

func (f restartFarm) setsOnce() {
	if err := os.WriteFile(filepath.Join(f.dir, "xs.json"), []byte("[1,2]"), 0o600); err != nil {
		f.Fatal(err)
	}
	loop := func(rounds string) []string {
		return []string{"exec", "--id", "s", "--rounds", rounds, "s{0..1}", "n += xs[0]; xs[0] *= 10"}
	}
	for _, rounds := range []string{"1", "2"} {
		f.want(0, "", "", "set", "--id", "start", "s{0..1}", "n", "5")
		f.want(0, "", "", "scatter", "--id", "start", "s{0..1}", "xs", "xs.json")
		f.want(0, "", "", loop(rounds)...)
	}
	f.want(0, "s0: 16\ns1: 27\n", "", "get", "s*", "n")
	f.want(4, "", "has already set n in s0 to another value\nfarm: to begin anew: farm ns remove s0,", "set", "--id", "start", "s0", "n", "6")
	f.want(0, "", "", "set", "s1", "n", "0")
	f.want(4, "", "has changed n in s1 since loop s ran", loop("3")...)
	f.want(0, `{"Shown":1,"hidden":2}`, "", "exec", "s*", "struct{ Shown, hidden int }{1, 2}")
}

// outlivesSIGTERM also checks that those who read the loop's namespaces get no warning.
func (f restartFarm) outlivesSIGTERM() {
	f.want(0, "", "", "exec", "t{0..1}", `import "farm"; n, xs := 0, []int{1}`)
	var said strings.Builder
	cmd := farmProcess(f.Context(), f.dir, "exec", "--id", "t", "--rounds", "3", "t{0..1}", "farm.Wait(farm.Round() == 1 || n > 0)")
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		f.Fatal(err)
	}
	f.awaitRound("t")
	if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err == nil || !strings.Contains(said.String(), "it continues without this command") {
		f.Errorf("after SIGTERM: %v, %s", err, &said)
	}
	f.want(0, "", "", "backup", "nightly")
	for _, line := range []string{"ns fork t0 copy", "ns export t0 t0.farmns", "restore --ns t0 --as restored nightly", "gather t* xs"} {
		if r := runProcess(f.T, f.dir, "", strings.Fields(line)...); r.code != 0 || strings.Contains(r.err, "loop t") {
			f.Errorf("%s: %+v", line, r)
		}
	}
	f.want(0, "", "", "set", "t{0..1}", "n", "1")
	f.want(0, "", "after round 3 of 3", "task", "wait", "t")
}

// restartCase is a computation that was interrupted. It starts again, and checks its result.
type restartCase func()

// restartAtOnceAndLater calls interrupt twice, and starts its second cases only after a month.
func (f restartFarm) restartAtOnceAndLater(interrupt func(prefix string, then func(restartCase))) {
	var all []restartCase
	interrupt("now", func(again restartCase) {
		again()
		all = append(all, again)
	})
	interrupt("late", func(again restartCase) { all = append(all, again) })
	f.goToDay(30)
	for _, again := range all {
		again()
	}
}

func TestScriptSurvivesEachInterruption(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := newRestartFarm(t)
	f.restartAtOnceAndLater(func(prefix string, then func(restartCase)) {
		signals := []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL}
		for i, signal := range signals {
			if !seeds.IsTurnOf(i, len(signals)) {
				continue
			}
			for line := range f.script("").commands {
				s := f.script(fmt.Sprintf("%s%d-%d", prefix, signal, line))
				s.interrupt(line, signal, func() {
					await(t, "the first cell", func() bool {
						_, err := f.client.Get(t.Context(), s.prefix+"heat-setup-0")
						return err == nil
					})
				})
				then(s.wantUnbrokenResult)
			}
			s := f.script(fmt.Sprintf("%s%d-in", prefix, signal))
			s.interrupt(loopLine, signal, func() { f.awaitRound(s.prefix + "heat") })
			then(s.wantUnbrokenResult)
		}
	})
}

// drive is a program in Go with a setup and a loop. It calls reached before each of its calls, and
// in the loop.
func drive(ctx context.Context, c *tasks.Client, name string, reached func(place string)) ([]int, error) {
	xs, rate := tasks.DeclareVar[[]int]("xs"), tasks.DeclareVar[int]("rate")
	view := c.View(name+"-a", name+"-b")
	setup := view.WithID(name + "-setup")
	step := func(v *tasks.View, t tasks.Task, o tasks.StepOptions) error {
		o.Cancel = true
		_, err := v.Step(ctx, t, o)
		return err
	}
	watch := func(l *tasks.Loop) {
		if l.Done > 0 {
			reached("round")
		}
	}
	for i, call := range []func() error{
		func() error { return xs.Scatter(ctx, setup, []int{1, 2}) },
		func() error { return rate.Push(ctx, setup, 3) },
		func() error {
			return step(setup, tasks.Task{Source: "xs[0] *= 1000"}, tasks.StepOptions{Progress: func(int, int, int, int) { reached("cells") }})
		},
		func() error {
			return step(view, tasks.Task{ID: name, Source: "xs[0] += rate"}, tasks.StepOptions{Rounds: 40, Watch: watch})
		},
	} {
		reached(fmt.Sprint("call", i))
		if err := call(); err != nil {
			return nil, err
		}
	}
	reached("result")
	return xs.Gather(ctx, view)
}

func TestDriverSurvivesEachInterruption(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := newRestartFarm(t)
	f.restartAtOnceAndLater(func(prefix string, then func(restartCase)) {
		for _, way := range []string{"int", "term", "kill"} {
			for _, place := range []string{"call1", "call2", "cells", "call3", "round", "result"} {
				name := prefix + way + place
				f.interruptDriver(name, way, place)
				then(func() {
					if got, err := drive(t.Context(), f.client, name, func(string) {}); !slices.Equal(got, []int{1120, 2120}) {
						t.Errorf("%s: got %v and %v", name, got, err)
					}
				})
			}
		}
	})
}

// interruptDriver ends a driver as a signal would: by its context, or by the loss of its
// connection.
func (f restartFarm) interruptDriver(name, way, place string) {
	c, err := f.nodes.Dial(f.Context())
	if err != nil {
		f.Fatal(err)
	}
	defer c.Close()
	ctx, end := context.WithCancelCause(f.Context())
	defer end(nil)
	_, _ = drive(ctx, c, name, func(reached string) { // the next run shows the outcome
		switch {
		case reached != place:
		case way == "kill":
			_ = c.Close()
		case way == "term":
			end(tasks.ErrDetached)
		default:
			end(nil)
		}
	})
}
