package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The folder n1 of the archive of release 0.10 and its backup contain the same farm. Its queues
// "later", "never" and "parts" are paused, and its node was killed in a store interval of a loop.
// The archive also has a small farm from a paused restore: the folder paused and its backup, and
// the folder resumed, whose log ends the pause.
const (
	storedIntervalsFolder = "testdata/stored/0.10-wal.tar.gz"
	storedIntervalsBackup = "testdata/stored/0.10-plain.backup"
)

// The current farm opens the data folders of release 0.10, and continues their loops, scripts,
// steps and jobs.
func TestStoredIntervals(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackWithSecret(t, storedIntervalsFolder)
	for _, data := range []string{"n1", "paused", "resumed"} {
		farm.mustRun(t, "verify", data)
	}
	farm.follow(t, []step{
		prints("backup of the stopped node", "[]", "backup", "--data", "n1", "-o", "[{{.doubt}}]", "stopped.backup"),
	})
	t.Run("after a pause", func(t *testing.T) {
		farm.startFolder(t, "resumed").follow(t, []step{
			prints("queue", anything, "queue", "resume", "later"),
			prints("tasks from before and after the pause", "111", "exec", "till", "n"),
		})
	})
	checkStoredPause(t, farm)
	checkStoredLab(t, farm)
}

// The current farm does the same with the backups of that release.
func TestStoredIntervalsInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackWithSecret(t, storedIntervalsFolder) // it has the secret and the backup of the paused farm
	farm.restoreOver(t, "n1", storedIntervalsBackup)
	farm.restoreOver(t, "paused", filepath.Join(farm.dir, "paused.backup"))
	checkStoredPause(t, farm)
	checkStoredLab(t, farm)
}

// unpackWithSecret is like unpackSecured for an archive that has the secret beside its data
// folders.
func unpackWithSecret(t *testing.T, archive string) *dev {
	farm := unpackSecured(t, archive, 15*time.Minute)
	farm.env = append(farm.env, "FARM_TOKEN_FILE=secret")
	return farm
}

// startFolder runs a node with one of the unpacked data folders until the test ends.
func (d *dev) startFolder(t *testing.T, data string, flags ...string) *dev {
	farm := startNode(t, d.dir, d.env, append(flags, "--data", data, "--slots", "2")...)
	if data != "paused" { // it can come from a backup
		farm.mustRun(t, "restore", "--unpause")
	}
	return farm
}

func checkStoredPause(t *testing.T, stopped *dev) {
	t.Run("in a pause", func(t *testing.T) {
		stopped.startFolder(t, "paused").follow(t, []step{
			prints("new work", denied, "submit", "-c", "1"),
			hasState("waiting task", "queued", "due"),
			prints("its variable", "1", "get", "till", "n"),
			prints("end of the pause", anything, "restore", "--unpause"),
			prints("variable after the task", "11", "exec", "till", "n"),
		})
	})
}

// checkStoredLab starts the node n1 twice, and moves its clock in between.
func checkStoredLab(t *testing.T, stopped *dev) {
	t.Run("on the same day", func(t *testing.T) {
		farm := stopped.startFolder(t, "n1")
		checkStoredIntervals(t, farm)
		checkStoredLoopHistories(t, farm)
		checkStoredValuesOfAToken(t, farm)
		checkRetryOfAForeignLoop(t, farm)
		checkStoredScript(t, farm)
		checkStoredRepairs(t, farm)
		checkStoredDeferredTasks(t, farm)
		checkStoredKeptFailures(t, farm)
		checkStoredParts(t, farm)
		checkStoredCautions(t, farm)
		checkStoredEngines(t, farm)
		farm.mustRun(t, "backup", "new.backup")
	})
	stopped.moveClock(t, 9*day)
	t.Run("nine days later", func(t *testing.T) { checkLabAfterItsRetention(t, stopped.startFolder(t, "n1")) })
}

// shows returns a step that checks fields of a task or loop.
func shows(what, want, template, id string) step {
	return prints(what, want, "task", "show", "-o", template, id)
}

// hasValues returns a step that checks a variable in each namespace of a group.
func hasValues(what, want, group, variable string) step {
	return prints(what, strings.ReplaceAll(want, " ", "\n"), "get", "-o", "{{.value}}", group, variable)
}

// eachRound formats the number of each round of a stored loop with the value of its first part.
func eachRound(format string, rounds int) (text string) {
	for round := 1; round <= rounds; round++ {
		text += fmt.Sprintf(format, round, valuesAfter(round - 1)[0]+round)
	}
	return text
}

// hasSeries returns a step that checks the kept values of a stored loop after its six rounds.
func hasSeries(id string) step {
	return shows("values of all rounds", eachRound("%d:%d ", 6), seriesTemplate, id)
}

// checkStoredIntervals checks the loops with --store-every that wait for no paused queue.
func checkStoredIntervals(t *testing.T, farm *dev) {
	checkLoopEnds(t, farm, "killed", "succeeded", 6)
	checkLoopEnds(t, farm, "stopped", "cancelled", 3)
	checkLoopEnds(t, farm, "finished", "succeeded", 6)
	farm.follow(t, []step{
		shows("interval and losses of a killed loop", "3600 1", "{{.store_every}} {{.losses}}", "killed"),
		hasSeries("killed"),
		shows("loop that waits in round 3", "running true", `{{.state}} {{lt (print .done) "3"}}`, "waiting"),
		shows("loop that has dropped its stretch", "failed 3 1 2", "{{.state}} {{.failed_round}} {{.losses}} {{.done}}", "dropped"),
		hasRounds("its values", 2, "dropped"),
		prints("queue that holds back a store", anything, "queue", "set", "--rate", "none", "metered"),
	})
	checkLoopEnds(t, farm, "storing", "succeeded", 6)
}

// checkPrintedRounds checks what the first part of a stored loop has printed in each round.
func checkPrintedRounds(t *testing.T, farm *dev, id string, rounds int) {
	t.Helper()
	const printed = "{{if not (or .stderr .note)}}{{.round}}:{{.text}}{{end}}"
	got := strings.Fields(farm.mustRun(t, "logs", "-o", printed, id))
	if want := eachRound(" %d:has %d", rounds); " "+strings.Join(got, " ") != want {
		t.Errorf("the loop %s has printed %q, not %q", id, got, want)
	}
}

// checkStoredLoopHistories checks what loops have kept of their rounds, and then continues one.
func checkStoredLoopHistories(t *testing.T, farm *dev) {
	checkPrintedRounds(t, farm, "finished", 6)
	farm.mustMention(t, args{"logs", "-o", "{{.note}}", "dropped"}, "true")
	farm.mustMention(t, args{"task", "show", "-o", "{{.warnings}}", "finished"}, "round 2, finished2", "too warm")
	farm.follow(t, []step{
		hasSeries("finished"),
		shows("newest value", fmt.Sprint("6:", valuesAfter(5)[0]+6), "{{.value_round}}:{{.value}}", "finished"),
		prints("finished loop with more rounds", anything, loopCommand("finished", 8, "--store-every", "1m")...),
		hasRounds("its values", 8, "finished"),
		prints("its undo", anything, "ns", "undo", "--id", "finished", "finished{0..2}"),
		hasRounds("its values", 0, "finished"),
	})
	farm.mustRun(t, "task", "wait", "--out-dir", "frames", "film")
	frames := map[string]string{
		"reel0/frame-2.txt": "3", "reel0/frame-4.txt": "10", "reel0/latest.txt": "15",
		"reel1/frame-2.txt": "6", "reel1/frame-4.txt": "20", "reel1/latest.txt": "30",
	}
	for name, want := range frames {
		if got := readText(t, farm.dir, "frames/"+name); got != want {
			t.Errorf("the file %s of a loop has %q, not %q", name, got, want)
		}
	}
}

// addToken creates a token for the field step.token.
func (d *dev) addToken(t *testing.T, name, role, namespaces string) {
	token, err := d.command(t, "token", "create", "--role", role, "--ns", namespaces, name).Output()
	if err != nil {
		t.Fatal(err)
	}
	d.writeFile(t, name+".token", string(token))
}

// checkStoredValuesOfAToken reads a series without scopes with a token that has patterns.
func checkStoredValuesOfAToken(t *testing.T, farm *dev) {
	farm.addToken(t, "intern", "read", "stopped*")
	const rounds = "{{range .series}}{{.round}} {{end}}"
	whole := shows("values without an import", "1 2 3 ", rounds, "stopped")
	newest := shows("values beside a forbidden import", "3 ", rounds, "stopped")
	whole.token, newest.token = "intern", "intern"
	farm.follow(t, []step{
		whole,
		prints("other namespace", anything, "exec", "payroll", "Salary := 7"),
		prints("its import", "7", "exec", "stopped0", `import "ns/payroll"; payroll.Salary`),
		newest,
	})
}

// checkRetryOfAForeignLoop checks the exit code for a token that does not own a stopped loop.
func checkRetryOfAForeignLoop(t *testing.T, farm *dev) {
	farm.addToken(t, "owner", "run", "*")
	farm.addToken(t, "colleague", "run", "*")
	farm.follow(t, []step{
		{"loop of a token", "owner", args{"exec", "--detach", "--id", "owned", "--rounds", "1000000", "owned", "1"}, anything},
		{"its stop", "owner", args{"task", "cancel", "owned"}, anything},
		{"its retry by another token", "colleague", args{"task", "retry", "owned"}, denied},
	})
}

// checkStoredScript repeats a script whose setup is older than the retention of ordinary tasks.
// Neither the setup nor the loop may run again.
func checkStoredScript(t *testing.T, farm *dev) {
	const (
		group = "lab{0..1}"
		code  = "var (sum, factor int; part []int); func add() { for _, n := range part { sum += n * factor } }"
	)
	farm.writeFile(t, "parts.json", "[1, 2, 3, 4]")
	farm.follow(t, []step{
		prints("declarations", anything, "exec", "--id", "lab-code", group, code),
		prints("first set", anything, "set", "--id", "lab-data", group, "sum", "100"),
		prints("second set", anything, "set", "--id", "lab-data", group, "factor", "2"),
		prints("scatter", anything, "scatter", "--id", "lab-data", group, "part", "parts.json"),
		prints("loop", anything, "exec", "--id", "lab", "--rounds", "5", group, "add()"),
		hasValues("its sums", "130 170", group, "sum"),
		prints("set with another value", denied, "set", "--id", "lab-data", group, "factor", "3"),
	})
}

// checkStoredRepairs checks loops that were repaired, and loops whose variables other work has
// changed.
func checkStoredRepairs(t *testing.T, farm *dev) {
	checkLoopEnds(t, farm, "repaired", "succeeded", 6)
	checkLoopEnds(t, farm, "skipped", "succeeded", 6)
	message := farm.mustRun(t, "task", "list", "--ns", "blocked0", "--state", "failed", "-o", "{{.id}}")
	farm.follow(t, []step{
		prints("undo of a repaired loop", anything, "ns", "undo", "--id", "repaired", "repaired{0..2}"),
		hasRounds("its values", 0, "repaired"),
		prints("its undone repair", `"cell"`, "get", "repaired1", "plan"),
		prints("removal of a loop's failed message", anything, "task", "remove", "--force", message),
	})
	checkLoopEnds(t, farm, "blocked", "succeeded", 6)
	farm.mustMention(t, loopCommand("reset", 6), "is skipped")   // the step wipe has an ID, and follows the loop
	farm.mustMention(t, loopCommand("touched", 6), "is skipped") // the receipt of the task meddle follows that of the loop
}

// checkStoredDeferredTasks undoes a step whose messages have left its group. Then it resumes the
// queue for which loops, buffered messages and an interrupted step wait.
func checkStoredDeferredTasks(t *testing.T, farm *dev) {
	message := farm.mustRun(t, "task", "list", "--ns", "lent1", "--queue", "later", "-o", "{{.id}}")
	farm.follow(t, []step{
		shows("retries that a loop has lent", "2 7s", "{{.retries}} {{.backoff}}", message),

		prints("undo that keeps the messages of a bank", anything, "ns", "undo", "--id", "order", "shop{0..1}"),
		prints("repair of their receiver", anything, "set", "payee", "open", "true"),
		prints("their retry", anything, "task", "retry", "--ns", "payee", "--state", "failed"),
		prints("cell behind them", "60", "exec", "payee", "total"),
		hasValues("money of the senders", "0 0 -60", "shop{0..1},bank", "total"),

		prints("queue", anything, "queue", "resume", "later"),
		prints("cell behind two withheld messages", "[100,200]", "task", "wait", "reader"),
		prints("interrupted step", anything, "exec", "--id", "cut", "--queue", "later", "cut{0..1}", "total += 7"),
		hasValues("its effect", "7 7", "cut{0..1}", "total"),
	})
	checkLoopEnds(t, farm, "waiting", "succeeded", 6)
	checkLoopEnds(t, farm, "lent", "succeeded", 6)
}

// squaredInputs is the number of inputs of the stored jobs, which square the numbers from 1 on.
const squaredInputs = 200

// checkSquares checks the results of a stored job, in which the given inputs have failed.
func checkSquares(t *testing.T, farm *dev, job string, failed ...int) {
	t.Helper()
	var want strings.Builder
	for n := 1; n <= squaredInputs; n++ {
		if slices.Contains(failed, n) {
			fmt.Fprintln(&want, "null")
		} else {
			fmt.Fprintln(&want, n*n)
		}
	}
	got, err := farm.command(t, "job", "results", "--max-failures", "-1", job).Output()
	if string(got) != want.String() || (err != nil) != (len(failed) > 0) {
		t.Errorf("the job %s has the results %q, not %q (%v)", job, got, &want, err)
	}
}

// checkStoredKeptFailures checks three jobs with the same failures. A retry has replaced those of
// "mended", a user has removed those of "hidden", and both has happened to "tidied".
func checkStoredKeptFailures(t *testing.T, farm *dev) {
	failed := farm.mustRun(t, "task", "list", "--source", "job", "--state", "failed", "-o", "{{.job}}")
	if failed == "" || strings.TrimSpace(strings.ReplaceAll(failed, "mended", "")) != "" {
		t.Errorf("the listed failures must be those of the job mended, but are of %q", failed)
	}
	for _, queue := range []string{"mended", "tidied", "hidden"} {
		farm.follow(t, []step{prints("parked failures", "0", "queue", "show", "-o", "{{or .parked 0}}", queue)})
	}
	checkSquares(t, farm, "mended")
	checkSquares(t, farm, "tidied")
	checkSquares(t, farm, "hidden", 50, 100, 150, 200)
	farm.mustRun(t, "job", "retry", "hidden")
	checkSquares(t, farm, "hidden")
}

// checkStoredParts checks the waiting parts of a batch, and a task whose ID only looks like a
// part's.
func checkStoredParts(t *testing.T, farm *dev) {
	priorities := farm.mustRun(t, "task", "list", "--job", "parts", "--state", "queued", "-o", "{{.priority}}")
	if priorities == "" || strings.Trim(priorities, "0\n") != "" {
		t.Errorf("the waiting parts must have the priority 0 of their batch, but have %q", priorities)
	}
	farm.follow(t, []step{
		prints("queue", anything, "queue", "resume", "parts"),
		prints("job with waiting parts", anything, "job", "wait", "parts"),
		prints("its fold", fmt.Sprint(foldedSquares(squaredInputs)), "get", "parts", "total"),
		prints("removal of a job", anything, "job", "remove", "sim"),
		prints("subtask of another task", "11", "task", "wait", "sim.1/1"),
	})
}

// checkStoredCautions checks a task for each caution, which is also its ID.
func checkStoredCautions(t *testing.T, farm *dev) {
	for _, id := range []string{"seen", "unique", "once", "no-namespace", "late", "refused", "early"} {
		farm.follow(t, []step{shows("cautions", id, `{{join "," .cautions}}`, id)})
	}
	farm.follow(t, []step{
		prints("retry without cautions", "plain", "task", "retry", "--queue", "doubts", "--without-cautions", "-o", "{{.id}}"),
	})
}

// checkStoredEngines checks the work that has got its engine from FARM_ENGINE.
func checkStoredEngines(t *testing.T, farm *dev) {
	farm.mustRun(t, "task", "wait", "by-cell")
	farm.mustRun(t, "task", "wait", farm.mustRun(t, "cron", "run-now", "-o", "{{.id}}", "yearly"))
	for _, namespace := range []string{"by-set", "by-cell", "by-schedule"} {
		farm.follow(t, []step{prints("engine", "yaegi", "ns", "show", "-o", "{{.engine}}", namespace)})
	}
}

// checkLabAfterItsRetention checks what must outlast the retention of ordinary tasks.
func checkLabAfterItsRetention(t *testing.T, farm *dev) {
	checkStoredScript(t, farm)
	farm.mustRun(t, "task", "retry", "stopped")
	checkLoopEnds(t, farm, "stopped", "succeeded", 6)
	farm.mustRun(t, "set", "dropped1", "plan", `""`)
	farm.mustRun(t, "task", "retry", "dropped")
	checkLoopEnds(t, farm, "dropped", "succeeded", 6)
	farm.follow(t, []step{hasSeries("dropped")})
}
