package main

import (
	"strings"
	"testing"
)

// A waiting pipeline has one problem, that of its first stage. A failed one has one failure, that
// of its bad input.
func (f commandFarm) testShownStages(t *testing.T) {
	f.run(t, "", "queue pause shown").has(t, 0)
	f.run(t, "1\n0\n2\n", "run --detach --id shown-a --queue shown -- expr 6 / {}").has(t, 0)
	f.run(t, "", "run --detach --id shown-b --from shown-a -- cat").has(t, 0)
	f.run(t, "", "run --detach --id shown-c --from-all shown-b -- cat").has(t, 0)

	const waiting = "shown-a\trunning\t0/3 done, waits for its queue, which is paused\t\texpr 6 / '{}'\n" +
		"shown-b\trunning\t0/3 done, waits for job shown-a\tfrom shown-a\tcat\n" +
		"shown-c\trunning\t0/1 done, waits for job shown-b\tfrom all of shown-b\tcat\n"
	for _, command := range []string{"status", "job show shown-a", "job show shown-c"} {
		f.run(t, "", command).printsPart(t, waiting)
	}
	f.run(t, "", "job list").printsPart(t, "\twaits for job shown-a; from shown-a\n")
	f.run(t, "", "job show -o {{.waiting.cause}} shown-b").prints(t, "earlier-job\n")
	if problems := f.run(t, "", "status -o {{.problems}}").out; strings.Contains(problems, "job shown-") {
		t.Errorf("the wait for a stage is a problem: %s", problems)
	}
	const progress = "farm: shown-a: 0/3 done, waits for its queue, which is paused | shown-b: 0/3 done, waits for job shown-a | shown-c: 0/1 done, waits for job shown-b"
	if got := f.firstMessageWith(t, " | ", "job", "wait", "shown-c"); got != progress {
		t.Errorf("job wait says %q", got)
	}

	f.run(t, "", "queue resume shown").has(t, 0)
	f.run(t, "", "job wait shown-c").has(t, 1, "1 input skipped", "input 1", "has failed in job shown-a")
	f.run(t, "", "job show shown-b").printsPart(t, "shown-a\tfailed\t2/3 done, 1 failed\t", "shown-b\tfailed\t2/3 done, 1 skipped\t", "shown-c\tfailed\t0/1 done, 1 skipped\t")
	f.run(t, "", "job show -o {{.failed}}/{{.skipped}}/{{.from}} shown-b").prints(t, "0/1/[shown-a]\n")
	f.run(t, "", "job failures -o {{.position}}/{{.error.kind}} shown-b").prints(t, "1/skipped\n")
	f.run(t, "", "task list --state failed --job shown-b -o {{.id}}").prints(t, "shown-b.1\n")
	if failed := f.run(t, "", "task list --state failed -o {{.id}}").out; strings.Count(failed, "shown-") != 1 || !strings.Contains(failed, "shown-a.1") {
		t.Errorf("the failed tasks are %q", failed)
	}
	f.run(t, "1", "submit --after shown-c -").has(t, 1, "shown-c is a job", `"farm job wait shown-c"`)
	f.run(t, "", "job remove shown-a shown-b").has(t, exitRefused, `"farm job remove shown-c"`)

	f.run(t, "", "queue pause shown").has(t, 0)
	f.run(t, "", "job retry shown-a").has(t, 0)
	f.run(t, "", "run --detach --id shown-d --from shown-a -- cat").has(t, 0)
	if status := f.run(t, "", "status").out; strings.Count(status, "shown-a\trunning") != 1 || !strings.Contains(status, "shown-d\trunning") {
		t.Errorf("the branches are not one pipeline: %s", status)
	}
	f.run(t, "", "job remove --cancel shown-a shown-d shown-b shown-c").has(t, 0)
}
