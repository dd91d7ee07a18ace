package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/sys/clock"
	"farm/internal/dev/tier"
	"farm/tasks"
)

// ordinaryScript is a script whose commands all have IDs. In its lines, "|" separates the arguments,
// "@" is the prefix of its namespaces, "#" is the prefix of its IDs, and "$P" is its parameter.
// The last line prints the result.
type ordinaryScript struct {
	name  string
	lines []string
	loop  string // its last loop
	// The results for the parameters 1 and 2, and that for 2 on day 10. Release 0.10 has the same,
	// but refuses each further start of the script that hands on its samples.
	first, edited, onDay10 string
}

var ordinaryScripts = []ordinaryScript{{
	name: "parameter", loop: "grow", first: "103", edited: "106", onDay10: "106",
	lines: []string{
		"set|--id|#capital|@{0..1}|money|100",
		"set|--id|#rate|@{0..1}|rate|$P",
		"exec|--id|#grow|--rounds|3|@{0..1}|money += rate",
		"get|@0|money",
	},
}, {
	name: "collector", loop: "walk", first: "6", edited: "12", onDay10: "0",
	lines: []string{
		"exec|--id|#tally|@tally|samples := 0; func Add(n int) { samples += n }",
		`exec|--id|#walkers|@{0..1}|import "farm"; steps, stride := 0, $P`,
		`exec|--id|#walk|--rounds|3|@{0..1}|steps++; _ = farm.Send("@tally", "Add", stride)`,
		"get|@tally|samples",
	},
}, {
	name: "loops", loop: "measure", first: "15", edited: "30", onDay10: "30",
	lines: []string{
		"exec|--id|#declare|@{0..1}|var heat, sum, beta int",
		"set|--id|#beta|@{0..1}|beta|$P",
		"exec|--id|#warm|--rounds|3|@{0..1}|heat += beta; sum += heat",
		"exec|--id|#reset|@{0..1}|sum = 0",
		"exec|--id|#measure|--rounds|3|@{0..1}|heat += beta; sum += heat",
		"get|@0|sum",
	},
}, {
	name: "total", loop: "throw", first: "6", edited: "12", onDay10: "24",
	lines: []string{
		`exec|--id|#setup|@{0..1}|import "farm"; hits, total := 0, 0; func Add(n int) { total += n }`,
		"scatter|--id|#weights|@{0..1}|weights|weights$P.json",
		"exec|--id|#throw|--rounds|3|@{0..1}|hits += weights[0]",
		`exec|--id|#reduce|--messages|@{0..1}|_ = farm.Send("@0", "Add", hits)`,
		"get|@0|total",
	},
}, {
	name: "samples", loop: "draw", first: "[1,2,3]", edited: "[2,4,6]", onDay10: "[2,4,6]",
	lines: []string{
		"submit|--id|#store|--keep|90d|--ns|@store|-c|var all []int; func Take(more []int) { all = append(all, more...) }",
		`exec|--id|#dice|@0|import "farm"; var samples []int; const seed = $P`,
		"exec|--id|#draw|--rounds|3|@0|samples = append(samples, seed*farm.Round())",
		`exec|--id|#hand|--keep|90d|--messages|@0|farm.Send("@store", "Take", samples); samples = nil`,
		"get|@store|all",
	},
}}

// scriptRun is the outcome of a script, which ends at its first failure.
type scriptRun struct {
	code   int
	result string
	said   []string // for each line that has run
}

func (r scriptRun) says(pattern string) bool {
	return slices.ContainsFunc(r.said, regexp.MustCompile(pattern).MatchString)
}

// alarm matches the words that a correct script must not hear.
const alarm = `warning|wrong|start over`

// runToday runs a command that has the date of the farm, whose certificates last only for weeks.
func (f restartFarm) runToday(args []string) commandResult {
	var out, said strings.Builder
	cmd := farmProcess(f.Context(), f.dir, args...)
	cmd.Env = append(cmd.Env, clock.Variable+"="+filepath.Join(f.dir, "clock"))
	cmd.Stdout, cmd.Stderr = &out, &said
	if err := cmd.Run(); cmd.ProcessState == nil {
		f.Fatal(err)
	}
	return commandResult{code: cmd.ProcessState.ExitCode(), out: out.String(), err: said.String()}
}

// start runs a script in the namespaces with a prefix. run is a part of its IDs.
func (f restartFarm) start(s ordinaryScript, prefix, run, parameter string) (r scriptRun) {
	fill := strings.NewReplacer("@", prefix+s.name, "#", prefix+s.name+run+"-", "$P", parameter)
	for _, line := range s.lines {
		p := f.runToday(strings.Split(fill.Replace(line), "|"))
		r = scriptRun{code: p.code, result: strings.TrimSpace(p.out), said: append(r.said, p.err)}
		if p.code != 0 {
			break
		}
	}
	return r
}

func (f restartFarm) wantQuietResult(what string, r scriptRun, want string) {
	f.Helper()
	if r.code != 0 || r.result != want || r.says(alarm) {
		f.Errorf("%s: got %+v, want %s without an alarm", what, r, want)
	}
}

// startsTwiceAndIsEdited follows farm's advice after the edit, which leaves the script in its run "2".
func (f restartFarm) startsTwiceAndIsEdited(s ordinaryScript) {
	first := f.start(s, "", "1", "1")
	f.wantQuietResult("first start", first, s.first)
	if first.says("skipped") {
		f.Errorf("the first start skips something: %+v", first)
	}

	again := f.start(s, "", "1", "1")
	f.wantQuietResult("second start", again, s.first)
	for i, said := range again.said[:len(again.said)-1] {
		id := s.name + "1-" + strings.Split(s.lines[i], "|")[2][1:]
		skip := regexp.MustCompile(`(?m)^farm: .*\b` + id + ` has already .* on \d{4}-\d\d-\d\d .*skipped`)
		if len(skip.FindAllString(said, -1)) != 1 {
			f.Errorf("%s does not say once that it is skipped: %q", id, said)
		}
	}

	edited := f.start(s, "", "1", "2")
	said := edited.said[len(edited.said)-1]
	isPlain := strings.Count(said, "conflict") == 1 && !regexp.MustCompile(`[0-9a-f]{12}|skipped`).MatchString(said)
	if edited.code != 4 || !isPlain || !edited.says(s.name+"1-"+s.loop+": to start over, use new IDs for .* all other commands") {
		f.Errorf("after the edit: %+v", edited)
	}
	for range 2 {
		f.wantQuietResult("new IDs", f.start(s, "", "2", "2"), s.edited)
	}
}

// renamesOnlyTheEditedLine ignores the advice, and gets the old result together with the reason.
func (f restartFarm) renamesOnlyTheEditedLine() {
	s := ordinaryScripts[0]
	f.start(s, "half", "", "1")
	s.lines = slices.Clone(s.lines)
	s.lines[1] = strings.Replace(s.lines[1], "#rate", "#rate2", 1)
	const change = `other work has changed .*rate in halfparameter0 by a set or scatter with an ID \(also in halfparameter1\)`
	r := f.start(s, "half", "", "2")
	f.wantQuietResult("ended loop", r, s.first)
	if !r.says("has already ended .*" + change) {
		f.Errorf("the loop that has ended says %q", r.said)
	}
	s.lines[2] = strings.Replace(s.lines[2], "|3|", "|4|", 1)
	if r := f.start(s, "half", "", "2"); r.result != "105" || !r.says("warning: "+change) {
		f.Errorf("with a further round: %+v", r)
	}
}

// fetchesItsSamples has a setup without an ID, and runs it again only at the end.
func (f restartFarm) fetchesItsSamples() {
	setup := []string{"exec", "die{0..1}", `import "farm"; var samples []int; seed := 1`}
	draw := func(rounds string) []string {
		return []string{"exec", "--id", "draw", "--rounds", rounds, "die{0..1}", "samples = append(samples, seed*farm.Round())"}
	}
	f.want(0, "", "", setup...)
	for _, rounds := range []string{"1", "2"} {
		f.want(0, "", "", draw(rounds)...)
		f.want(0, "["+rounds+"]", "", "get", "die0", "samples")
		f.want(0, "", "", "exec", "die{0..1}", "samples = nil")
	}
	f.want(0, "", "", draw("3")...)
	f.want(0, "", "", "exec", "die0", setup[2])
	f.want(0, "", "warning: other work has changed variables of loop draw", draw("3")...)
	f.want(0, "", "", setup...)
	f.want(4, "", "has put the variables of loop draw back", draw("4")...)
}

// losesTheEffectOfAStep repeats a set without an ID, and then a removal, before a named step.
func (f restartFarm) losesTheEffectOfAStep() {
	step := []string{"exec", "--id", "raise", "lost{0..1}", "n := 1"}
	f.want(0, "", "", step...)
	f.want(0, "", "", "set", "lost1", "n", "0")
	f.want(0, "", "warning: a set, restore or removal has changed lost1 since step raise", step...)
	f.want(0, "", "", "ns", "remove", "lost{0..1}")
	f.want(0, "", "warning: a set, restore or removal has changed lost0, lost1 since step raise", step...)
}

// stopsInItsSecondLoop returns the command of the first loop.
func (f restartFarm) stopsInItsSecondLoop() []string {
	first := []string{"exec", "--id", "early", "--rounds", "1", "halt", "n++"}
	setup := []string{"exec", "--id", "halt-setup", "halt", "n := 0"}
	f.want(0, "", "", setup...)
	f.want(0, "", "", first...)
	f.want(0, "", "", "exec", "--id", "late", "--detach", "--rounds", "1000000", "halt", "n++")
	for _, skipped := range [][]string{setup, first} { // the script starts again while that loop runs
		if p := f.runToday(skipped); !strings.Contains(p.err, "skipped") || regexp.MustCompile(alarm).MatchString(p.err) {
			f.Errorf("%q beside a running loop: %+v", skipped, p)
		}
	}
	f.want(0, "", "", "task", "cancel", "late")
	f.want(1, "", "", "task", "wait", "late")
	return first
}

// awaitOblivion waits until the farm has forgotten the loops and the tasks of the scripts.
func (f restartFarm) awaitOblivion() {
	await(f.T, "the expiry of loops and setups", func() bool {
		_ = f.client.Namespace("other").Set(f.Context(), "n", 1) // each entry removes a portion
		for _, s := range ordinaryScripts {
			_, err := f.client.Loop(f.Context(), s.name+"2-"+s.loop)
			kept, _ := f.client.List(f.Context(), tasks.Filter{Namespace: s.name + "*"})
			if !errors.Is(err, tasks.ErrNotFound) || len(kept) > 0 {
				return false
			}
		}
		_, err := f.client.Loop(f.Context(), "early")
		return errors.Is(err, tasks.ErrNotFound)
	})
}

// Each start of an ordinary script gives the right result, or says why it may not.
func TestOrdinaryScriptsStartAgain(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := newRestartFarm(t)
	for name, list := range map[string]string{"weights1.json": "[1,1]", "weights2.json": "[2,2]"} {
		if err := os.WriteFile(filepath.Join(f.dir, name), []byte(list), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range ordinaryScripts {
		f.startsTwiceAndIsEdited(s)
	}
	f.renamesOnlyTheEditedLine()
	f.fetchesItsSamples()
	f.losesTheEffectOfAStep()
	firstLoop := f.stopsInItsSecondLoop()

	f.goToDay(10)
	for _, s := range ordinaryScripts {
		r := f.start(s, "", "2", "2")
		isWarned := r.says("warning: loop " + s.name + "2-" + s.loop + " began on .*--keep")
		if r.code != 0 || r.result != s.onDay10 || !isWarned || r.says("wrong|start over") || !strings.Contains(r.said[1], "skipped") {
			t.Errorf("%s on day 10: %+v", s.name, r)
		}
	}

	f.goToDay(100)
	f.awaitOblivion()
	for _, s := range ordinaryScripts {
		f.wantQuietResult("day 100", f.start(s, "", "2", "2"), s.edited)
	}
	f.runToday(firstLoop).has(t, 0, "warning: loop early begins at round 1, but halt has the variables of loop late")
}
