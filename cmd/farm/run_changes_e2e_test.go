package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each refusal names the changed file, and each of its ways on works.
func (f commandFarm) testReuseAfterEditedModule(t *testing.T) {
	f.dir = filepath.Join(f.dir, "edited-module")
	write := func(name, text string) { writeTree(t, f.dir, map[string]string{name: text}) }
	run := func(flags string) commandResult { return f.run(t, "1\n2\n", "run --here "+flags+" -- sh fit.sh {}") }
	const script = `. lib/model.sh; echo $(($1 * K))`
	write("fit.sh", script)
	write("lib/model.sh", "K=2")
	run("--id module").prints(t, "2\n4\n")

	write("lib/model.sh", "K=3")
	for _, flags := range []string{"--reuse", "--id module"} {
		r := run(flags)
		r.has(t, exitRefused, `"lib/model.sh" has changed`, "--ignore-changes lib/model.sh")
		if r.out != "" {
			t.Errorf("%s has printed %q", flags, r.out)
		}
	}
	f.run(t, "5\n", "run --here --reuse -- sh fit.sh {}").prints(t, "15\n") // it reuses nothing
	run("--reuse --ignore-changes **/*.sh").prints(t, "2\n4\n")
	run("--reuse").prints(t, "2\n4\n")

	write("lib/model.sh", "K=4")
	run("--reuse").has(t, exitRefused, "lib/model.sh")
	run("").prints(t, "4\n8\n")
	run("--reuse").has(t, 0, "computed 0")

	write("lib/model.sh", "K=5")
	write("fit.sh", script+"\n")
	run("--reuse").prints(t, "5\n10\n")
	write("lib/model.sh", "K=6")
	run("--reuse --file lib").prints(t, "6\n12\n")
}

func (f commandFarm) testRepeatedCommandContinuesItsJob(t *testing.T) {
	f.dir = filepath.Join(f.dir, "repeated")
	const script = "echo $1 >>started; until [ -e open ]; do sleep 0.05; done; echo $1"
	writeTree(t, f.dir, map[string]string{"wait.sh": script})
	run := func(inputs, flags string) commandResult {
		return f.run(t, inputs, "run --here "+flags+" -- sh wait.sh {}")
	}
	first := run("a\n", "--detach")
	await(t, "the input has started", func() bool { return fileExists(filepath.Join(f.dir, "started")) })
	run("a\n", "--detach").prints(t, first.out)

	writeTree(t, f.dir, map[string]string{"wait.sh": script + " "})
	run("a\n", "").has(t, exitRefused, `"wait.sh" has changed`, "farm job cancel "+strings.TrimSpace(first.out), "--ignore-changes wait.sh")
	run("a\n", "--detach --ignore-changes wait.sh").prints(t, first.out)
	run("a\n", "--detach").prints(t, first.out)

	others := []commandResult{run("a\nb\n", "--detach"), run("a\n", "--detach --env K=1")}
	if err := os.WriteFile(filepath.Join(f.dir, "open"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, job := range append(others, first) {
		f.run(t, "", "job wait "+strings.TrimSpace(job.out)).has(t, 0)
	}
	if started := readFileIn(t, f.dir, "started"); strings.Count(started, "a") != 3 || strings.Count(started, "b") != 1 {
		t.Errorf("the three jobs have started %q", started)
	}
}
