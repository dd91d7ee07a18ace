package compat

import (
	"fmt"
	"testing"

	"farm/internal/testutil/tier"
)

// The folder n1 of this archive of release 0.12 and its backup contain the same farm. It has one
// executable, whose source is in the folder mill of the archive, and unfinished work of each kind
// for it. Its queues "gate" and "later" are paused, and its node was killed between two stores of the
// loop "ring".
const (
	storedProgramFolder = "testdata/stored/0.12-program.tar.gz"
	storedProgramBackup = "testdata/stored/0.12-program.backup"
)

// The current farm continues the jobs, tasks, schedules, loops, requests and timers of an
// executable of release 0.12.
func TestStoredProgram(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needStoredExecutables(t)
	farm := unpackWithSecret(t, storedProgramFolder)
	farm.takeChunksFrom(t, "n1", storedProgramBackup)
	farm.mustRun(t, "verify", "n1")
	checkStoredMill(t, farm)
}

// The current farm does the same with the backup of that release.
func TestStoredProgramInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needStoredExecutables(t)
	farm := unpackWithSecret(t, storedProgramFolder) // it has the secret
	farm.restoreOver(t, "n1", storedProgramBackup)
	checkStoredMill(t, farm)
}

// checkStoredMill starts the node n1 twice, and moves its clock in between.
func checkStoredMill(t *testing.T, stopped *dev) {
	t.Run("on the same day", func(t *testing.T) {
		farm := stopped.startFolder(t, "n1", allowAll(t)...)
		checkStoredStagesOfAProgram(t, farm)
		farm.follow(t, []step{
			reports("read of a sender whose requests wait", "450 []", "silo-a"),
			prints("queue", anything, "queue", "resume", "later"),
			prints("reply with a value", anything, "task", "wait", "give/2"),
			prints("reply with an error", anything, "task", "wait", "refused/2"),
			prints("their effect", "470", "get", "silo-a", "Grain"),
			prints("their content", `["0 full","30 <nil>"]`, "exec", "silo-a", `import "slices"; slices.Sorted(slices.Values(Answers))`),
			prints("new call", "35", "call", "silo-b", "Fill", "5"),
			prints("function main", "[once] flour <nil>", "task", "wait", "-o", "{{.stdout}}", "main"),
			prints("checkpoint", "42", "job", "results", "resumed"),
		})
		checkLoopEnds(t, farm, "ring", "succeeded", 60)
		checkLoopEnds(t, farm, "deployed", "succeeded", 6)
		farm.follow(t, []step{shows("values of all rounds", eachRound("%d:%d ", 60), seriesTemplate, "ring")})
	})
	stopped.moveClock(t, 9*day)
	t.Run("nine days later", func(t *testing.T) {
		farm := stopped.startFolder(t, "n1", allowAll(t)...)
		farm.follow(t, []step{
			prints("timer of a deployed object", anything, "task", "wait", "dry/1"),
			reports("its effect", "810 []", "silo-dry"),
			prints("timer without a deployment", anything, "task", "wait", "loose/1"),
			prints("its effect", "162", "get", "loose", "Grain"),
		})
		farm.awaitListed(t, "namespace", "loose silo-dry", "--source", "timer", "--state", "queued")
		farm.awaitListed(t, "state", "succeeded", "--source", "schedule")
		run := farm.mustRun(t, "task", "list", "--source", "schedule", "-o", "{{.id}}")
		farm.follow(t, []step{prints("schedule", "[weekly] flour <nil>", "task", "wait", "-o", "{{.stdout}}", run)})
	})
}

// checkStoredStagesOfAProgram finishes a pipeline. Its first job creates files, and its second job
// has a fold.
func checkStoredStagesOfAProgram(t *testing.T, farm *dev) {
	const inputs = 12
	sacks := series(inputs, "\n", func(n int) any { return fmt.Sprintf(`{"Side":%d,"Area":%d}`, n, n*n) })
	farm.follow(t, []step{
		prints("waiting job", readText(t, farm.dir, "half.txt"), "job", "show", "-o", "{{.done}}", "grind"),
		prints("queue", anything, "queue", "resume", "gate"),
		prints("its results", sacks, "job", "results", "--out-dir", "sacks", "grind"),
		hasSquares("weigh", inputs),
		prints("their fold", fmt.Sprint(foldedSquares(inputs)), "job", "wait", "weigh"),
	})
	for n := 1; n <= inputs; n++ {
		if got := readText(t, farm.dir, fmt.Sprint("sacks/sack", n)); got != fmt.Sprint(3*n) {
			t.Errorf("the file of input %d has %q, not %d", n, got, 3*n)
		}
	}
}
