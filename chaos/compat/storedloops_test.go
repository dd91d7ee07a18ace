package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The data folder and the backup of release 0.9 contain the same farm. Its queues "later", "never"
// and "slow" are paused, and its node was killed while a part of a loop ran. Its deployment has
// one executable, whose source is in the folder club of the archive.
const (
	storedLoopsFolder = "testdata/stored/0.9-wal.tar.gz"
	storedLoopsBackup = "testdata/stored/0.9-plain.backup"
)

// The current farm opens the data folder of release 0.9, continues its steps, loops, timers and
// batches, and deploys over its executable.
func TestStoredLoops(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackDeployment(t, storedLoopsFolder)
	farm.takeChunksFrom(t, ".farm/n1", storedLoopsBackup)
	farm.mustRun(t, "verify", ".farm/n1")
	checkStoredClub(t, farm, ".farm/n1")
}

// The current farm does the same with the backup of that release.
func TestStoredLoopsInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackDeployment(t, storedLoopsFolder) // it has the tokens and the source
	farm.replaceByBackup(t, storedLoopsBackup)
	checkStoredClub(t, farm, "restored")
}

// takeChunksFrom completes an unpacked node whose archive lacks the files of its chunks, so that
// the repository has the executable only once. The name of such a file is the hash of its
// content, so the node gets exactly the files that the release has written.
func (d *dev) takeChunksFrom(t *testing.T, data, backup string) {
	t.Helper()
	d.restoreOver(t, "with-chunks", backup)
	chunks := os.DirFS(filepath.Join(d.dir, "with-chunks", "chunks"))
	if err := os.CopyFS(filepath.Join(d.dir, data, "chunks"), chunks); err != nil {
		t.Fatal(err)
	}
}

// checkStoredClub starts the node with a data folder twice, and moves its clock in between.
func checkStoredClub(t *testing.T, stopped *dev, data string) {
	start := func(t *testing.T) *dev {
		return startNode(t, stopped.dir, stopped.env, append(allowAll(t), "--data", data, "--slots", "2")...)
	}
	t.Run("on the same day", func(t *testing.T) {
		farm := start(t)
		checkStoredReads(t, farm)
		checkStoredSources(t, farm)
		checkStoredFarTimers(t, farm)
		checkStoredStepRecords(t, farm)
		checkStoredEndedLoops(t, farm)
		checkStoredPausedSteps(t, farm)
		checkStoredYields(t, farm)
		farm.mustRun(t, "backup", "new.backup")
		checkDeployingOverClub(t, farm)
	})
	stopped.moveClock(t, 9*day)
	t.Run("nine days later", func(t *testing.T) { checkClubAfterItsRetention(t, start(t)) })
}

// reports returns a step that reads the report of a deployed object. That of a member of the club
// begins with the number of the executable, which is 1 for the stored one.
func reports(what, want, member string) step {
	return prints(what, `"`+want+`"`, "call", "--read", member, "Report")
}

// checkStoredReads checks the marks of the stored executable, and runs its reads.
func checkStoredReads(t *testing.T, farm *dev) {
	farm.follow(t, []step{
		prints("marked methods", "[Member.Report Member.Times]", "deployment", "show", "-o", "{{.reads}}", "m-*"),
		reports("read", "1 2 7 []", "m-ann"),
		printsForWeb("read of the role call", "42", "call", "--read", "m-ann", "Times", "6"),
		printsForWeb("read beyond the token", denied, "call", "--read", "m-ann", "Report"),
		prints("read without the mark", denied, "call", "--read", "m-ann", "Pay", "1"),
	})
}

// checkStoredSources checks why each task exists, how it has failed, and who has heard of that.
func checkStoredSources(t *testing.T, farm *dev) {
	sources := map[string]string{
		"waited": "client", "delayed": "delayed", "parent/1": "subtask", "parent/2": "message", "fee.run-7": "call",
		"far/1": "timer", "unnamed/1": "timer", "open/1": "request", "open/2": "reply",
	}
	kinds := map[string]string{
		"panicked": "call", "unanswered": "error", "expired": "expired", "dependent": "dependency", "refused": "conflict",
	}
	for field, values := range map[string]map[string]string{"source": sources, "error.kind": kinds} {
		for id, want := range values {
			farm.follow(t, []step{prints(field, want, "task", "show", "-o", "{{."+field+"}}", id)})
		}
	}
	farm.awaitListed(t, "id", "delayed detached parent/1 parent/2 unknown", "--queue", "sorts", "--state", "unheard")
	farm.awaitListed(t, "id", "heard panicked unanswered waited", "--queue", "sorts", "--state", "unconfirmed")
	farm.awaitListed(t, "source", "schedule", "--queue", "runs", "--state", "unheard")
	farm.awaitListed(t, "job", "left", "--source", "job", "--state", "unheard")
	farm.mustFail(t, "on purpose", "task", "wait", "detached")
	farm.awaitListed(t, "id", "unknown", "--queue", "sorts", "--state", "unheard", "--source", "client")
	farm.follow(t, []step{
		prints("answer", "failed declined", "task", "show", "-o", "{{.state}} {{.error.message}}", "fee.run-7"),
		prints("skips of a schedule", readText(t, farm.dir, "skipped.txt"), "cron", "show", "-o", "{{.skipped}}", "tick"),
	})
}

// checkStoredFarTimers checks the start times of timers, of which one was cancelled.
func checkStoredFarTimers(t *testing.T, farm *dev) {
	farm.mustRun(t, "task", "retry", "mistake/1")
	for id, days := range map[string]int{"far/1": 18262, "unnamed/1": 3650, "mistake/1": 5} {
		due, err := time.Parse(time.RFC3339Nano, farm.mustRun(t, "task", "show", "-o", "{{.not_before}}", id))
		if err != nil || due.Sub(madeAt(t, farm.dir)).Round(day) != time.Duration(days)*day {
			t.Errorf("timer %s is due at %v, not after %d days (%v)", id, due, days, err)
		}
	}
	farm.mustMention(t, args{"ns", "fork", "m-open", "m-copy"}, "open/1") // the open request
}

// checkStoredStepRecords repeats, undoes and resumes recorded steps.
func checkStoredStepRecords(t *testing.T, farm *dev) {
	const rightBytes = "right := 0; for i, b := range big { if b == byte(i%251) { right++ } }; right"
	undo := func(what, want, id, group string) step {
		return prints(what, want, "ns", "undo", "--id", id, group+"{0..2}")
	}
	farm.awaitListed(t, "id", "gone-0/1 gone-1/1 gone-2/1", "--ns", "gone0", "--state", "failed")
	farm.follow(t, []step{
		prints("repeated step", anything, "exec", "--id", "third", "trail{0..2}", "total *= 5; extra := 1"),
		hasTotals("three steps", "105 30 30", "trail"),
		undo("undo out of order", denied, "first", "trail"),
		undo("undo of the last step", anything, "third", "trail"),
		hasTotals("its effect", "21 6 6", "trail"),
		undo("undo of a step with messages", anything, "second", "trail"),
		hasTotals("its effect", "2 2 2", "trail"),
		undo("undo of the first step", anything, "first", "trail"),
		hasTotals("its effect", "1 1 1", "trail"),
		prints("restored large value", "2097152", "exec", "trail0", rightBytes),
		// The release has kept no trace of the messages that the undone step may have sent.
		prints("repetition of an undone step", denied, "exec", "--id", "undone", "undone{0..2}", "total = 7"),
		prints("its acceptance", anything, "exec", "--id", "undone", "--resume", "{}", "undone{0..2}", "total = 7"),
		hasTotals("the values from before it", "1 1 1", "undone"),

		prints("resumed step", anything, "exec", "--id", "half", "--resume", "half{1..2}", "half{0..2}", "total -= 100"),
		hasTotals("its effect", "-9 -99 -99", "half"),
		prints("repair of a receiver", "", "set", "lost0", "open", "true"),
		prints("resumed messages", anything,
			"exec", "--messages", "--id", "lost", "--resume", "{}", "lost{0..2}", `total++; _ = farm.Send("lost0", "Add", -5)`),
		hasTotals("their effect", "-13 2 2", "lost"),
		undo("undo of a step with failed messages", anything, "gone", "gone"),
	})
	farm.awaitListed(t, "id", "", "--ns", "gone0", "--state", "failed")
	farm.mustFail(t, "has changed total in reset1", "exec", "--id", "reset", "reset{0..2}", "total++")
}

// valuesAfter returns the values of a stored loop after some rounds. They depend on the order of
// all messages. In each round, a namespace adds to its value and sends it to all, and then gets a 1
// in a second superstep.
func valuesAfter(rounds int) (x [3]int) {
	for round := 1; round <= rounds; round++ {
		for i := range x {
			x[i] += round * (i + 1)
		}
		for _, sent := range []int{x[0], x[1], x[2], 1} {
			for i := range x {
				x[i] = (x[i]*31 + sent) % 1000003
			}
		}
	}
	return x
}

// hasRounds returns a step that checks these values.
func hasRounds(what string, rounds int, loop string) step {
	x := valuesAfter(rounds)
	return prints(what, fmt.Sprintf("%d\n%d\n%d", x[0], x[1], x[2]), "get", "-o", "{{.value}}", loop+"{0..2}", "x")
}

// loopCommand returns the command of a stored loop, whose namespaces begin with its ID.
func loopCommand(id string, rounds int, flags ...string) args {
	return slices.Concat(args{"exec", "--id", id, "--rounds", fmt.Sprint(rounds)}, flags, args{id + "{0..2}", "turn()"})
}

// checkLoopEnds waits for a stored loop, and checks its state and its values.
func checkLoopEnds(t *testing.T, farm *dev, id, state string, rounds int) {
	t.Helper()
	if out, err := farm.run(t, "task", "wait", id); (err == nil) != (state == "succeeded") {
		t.Errorf("the wait for loop %s has ended with %v: %s", id, err, out)
	}
	farm.follow(t, []step{
		prints("end of a loop", fmt.Sprint(state, " ", rounds), "task", "show", "-o", "{{.state}} {{.done}}", id),
		hasRounds("its values", rounds, id),
	})
}

// checkStoredEndedLoops checks the loops that wait for no paused queue, and continues some.
func checkStoredEndedLoops(t *testing.T, farm *dev) {
	checkLoopEnds(t, farm, "killed", "succeeded", 6)
	listed := farm.mustRun(t, "status", "-o", "{{range .loops}}{{.id}} {{.state}} {{.done}},{{end}}")
	want := []string{
		"cell failed 2", "message failed 2", "middle running 2", "ring running 1",
		"stopped cancelled 3", "stopping running 2", "voted running 2",
	}
	if got := slices.Sorted(strings.SplitSeq(strings.TrimSuffix(listed, ","), ",")); !slices.Equal(got, want) {
		t.Errorf("the status lists the loops %q, not %q", got, want)
	}
	checkLoopEnds(t, farm, "finished", "succeeded", 6)
	checkLoopEnds(t, farm, "stopped", "cancelled", 3)
	farm.mustFail(t, "on purpose", loopCommand("cell", 6)...)
	farm.follow(t, []step{
		prints("finished loop with more rounds", anything, loopCommand("finished", 8)...),
		hasRounds("its values", 8, "finished"),
		prints("its undo", anything, "ns", "undo", "--id", "finished", "finished{0..2}"),
		hasRounds("its values", 0, "finished"),
		prints("agreed loop with more rounds", anything, loopCommand("agreed", 8)...),
		hasRounds("its values", 3, "agreed"),
		prints("repair of a cell", anything, "exec", "cell1", `plan = ""`),
		prints("resumed loop", anything, loopCommand("cell", 6, "--resume", "{}")...),
		hasRounds("its values", 6, "cell"),
	})
}

// checkStoredPausedSteps resumes the queue for which loops wait in the middle of a round, and for
// which a step buffers its messages.
func checkStoredPausedSteps(t *testing.T, farm *dev) {
	const held = `import "ns/rates"; total *= rates.factor; _ = farm.Send("held0", "Add", 1)`
	farm.mustRun(t, "queue", "resume", "later")
	checkLoopEnds(t, farm, "middle", "succeeded", 6)
	checkLoopEnds(t, farm, "voted", "succeeded", 3)
	checkLoopEnds(t, farm, "stopping", "cancelled", 3)
	farm.follow(t, []step{
		prints("loop of methods with replies", anything, "task", "wait", "ring"),
		reports("its effect", "1 0 12 [1 <nil> 3 <nil> 6 <nil>]", "m-ring0"),
		prints("step with withheld messages", anything, "exec", "--messages", "--id", "held", "held{0..2}", held),
		hasTotals("its effect", "13 10 10", "held"),
	})
}

// checkStoredYields checks the ordered folds of three jobs. The batches of "whole" have yielded and
// ended, those of "part" have yielded and wait, and those of "fresh" had not begun.
func checkStoredYields(t *testing.T, farm *dev) {
	const count = 200
	var inputs strings.Builder
	folded := foldedSquares(count)
	for n := 1; n <= count; n++ {
		fmt.Fprintln(&inputs, n)
	}
	farm.mustRun(t, "queue", "resume", "slow")
	for _, job := range []string{"whole", "part", "fresh"} {
		farm.follow(t, []step{
			prints("job", anything, "job", "wait", job),
			prints("its inputs", fmt.Sprint(count), "job", "show", "-o", "{{.done}}", job),
			prints("its fold", fmt.Sprint(folded), "get", job, "total"),
		})
	}
	const line = "map --id part --queue slow --arg long=yes --call Square --fold part:Mix slow.go"
	again := farm.command(t, strings.Fields(line)...)
	again.Stdin = strings.NewReader(inputs.String())
	if out, err := again.Output(); err != nil || string(out) != fmt.Sprintln(folded) {
		t.Errorf("the repeated job has printed %q, not %d (%v)", out, folded, err)
	}
}

// checkDeployingOverClub checks new code against the stored constants, and then returns to the
// stored executable.
func checkDeployingOverClub(t *testing.T, farm *dev) {
	edit := strings.NewReplacer("code = 1", "code = 2", "\tFounder\n", "\tSponsor\n\tFounder\n")
	farm.writeFile(t, "club/club.go", edit.Replace(readText(t, farm.dir, "club/club.go")))
	// The command compiles, which can take longer than commandTimeout.
	deploy := farm.program(t, current, "deploy", "--force", "--ns", "m-*=Member", "./club")
	deploy.Env = append(deploy.Env, "FARM_TOKEN_FILE=deploy.token")
	if out, err := deploy.CombinedOutput(); err != nil || !strings.Contains(string(out), "was Founder and is now Sponsor: keep the value") {
		t.Errorf("farm deploy must override the refusal of the moved constant: %v\n%s", err, out)
	}
	farm.follow(t, []step{
		reports("read in new code", "2 2 7 []", "m-ann"),
		prints("rollback", anything, "deployment", "rollback", "m-*"),
	})
}

// checkClubAfterItsRetention checks what must outlast the retention of ordinary tasks.
func checkClubAfterItsRetention(t *testing.T, farm *dev) {
	farm.follow(t, []step{
		prints("retried timer", anything, "task", "wait", "mistake/1"),
		reports("its effect", "1 0 3 []", "m-mistake"),
		hasState("failed named timer", "failed", "kept/1"),
		hasState("failed reply", "failed", "parked/2"),
		hasState("cancelled reply", "cancelled", "owed/2"),
		prints("repair of their objects", anything, "call", "m-timer,m-reply", "Break", "false"),
		prints("their retry", anything, "task", "retry", "kept/1", "parked/2", "owed/2"),
		prints("calls behind them", anything, "call", "m-timer,m-reply,m-owed", "Pay", "0"),
		reports("effect of the timer", "1 0 4 []", "m-timer"),
		reports("effect of the failed reply", "1 0 0 [5 <nil>]", "m-reply"),
		reports("effect of the cancelled reply", "1 0 0 [6 <nil>]", "m-owed"),

		prints("continued loop", anything, loopCommand("stopped", 6)...),
		hasRounds("its values", 6, "stopped"),
		prints("repair of a message", anything, "exec", "message1", `plan = ""`),
		prints("resumed loop", anything, loopCommand("message", 6, "--resume", "{}")...),
		hasRounds("its values", 6, "message"),
		prints("repeated finished loop", anything, loopCommand("middle", 6)...),
		hasRounds("its values", 6, "middle"),
	})
	farm.awaitListed(t, "id", "far/1 unnamed/1", "--ns", "m-far", "--state", "queued")
}
