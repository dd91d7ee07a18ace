package compat

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The folder n1 of the archive of release 0.11 and its backup contain the same farm. Its queue
// "later" is paused. Its node was killed on the fast path of a loop that kept its slots, while two
// jobs and another loop took turns with that loop.
const (
	storedFastPathsFolder = "testdata/stored/0.11-wal.tar.gz"
	storedFastPathsBackup = "testdata/stored/0.11-plain.backup"
	// killedRounds is the length of the killed loop.
	killedRounds = 400
)

// The current farm opens the data folder of release 0.11, and continues its loops, jobs and
// schedule.
func TestStoredFastPaths(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackWithSecret(t, storedFastPathsFolder)
	farm.mustRun(t, "verify", "n1")
	checkStoredFastPaths(t, farm)
}

// The current farm does the same with the backup of that release.
func TestStoredFastPathsInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackWithSecret(t, storedFastPathsFolder) // it has the secret and the sources
	farm.restoreOver(t, "n1", storedFastPathsBackup)
	checkStoredFastPaths(t, farm)
}

// checkStoredFastPaths starts the node n1 twice, and moves its clock in between.
func checkStoredFastPaths(t *testing.T, stopped *dev) {
	start := func(t *testing.T) *dev {
		farm := startNode(t, stopped.dir, stopped.env, "--data", "n1", "--slots", "4")
		farm.mustRun(t, "restore", "--unpause") // it can come from a backup
		return farm
	}
	t.Run("on the same day", func(t *testing.T) {
		farm := start(t)
		checkStoredTurns(t, farm)
		checkStoredOrdinaryValues(t, farm)
		checkStoredFinishedLoops(t, farm)
		checkStoredRemovedIDs(t, farm)
		checkStoredDoubts(t, farm)
		farm.follow(t, []step{
			hasState("delayed task", "queued", "letter"),
			prints("job in a paused queue", "0", "job", "show", "-o", "{{.succeeded}}", "paused"),
			prints("queue", anything, "queue", "resume", "later"),
			prints("fold of that job", fmt.Sprint(foldedSquares(50)), "job", "wait", "paused"),
			prints("new backup", anything, "backup", "new.backup"),
		})
	})
	stopped.moveClock(t, 9*day)
	t.Run("nine days later", func(t *testing.T) {
		farm := start(t)
		farm.follow(t, []step{
			prints("delayed task", "77", "task", "wait", "letter"),
			prints("repair of a loop", anything, "set", "failed1", "plan", `""`),
			prints("its retry", anything, "task", "retry", "failed"),
		})
		farm.awaitOutput(t, "7", "get", "diary", "letters")
		farm.awaitOutput(t, "9", "get", "diary", "days") // a daily schedule catches up
		checkLoopEnds(t, farm, "failed", "succeeded", 6)
		checkLoopEnds(t, farm, "killed", "succeeded", killedRounds)
	})
}

// awaitOutput repeats a farm command until it prints a text.
func (d *dev) awaitOutput(t *testing.T, want string, command ...string) {
	t.Helper()
	for deadline := time.Now().Add(commandTimeout); ; time.Sleep(100 * time.Millisecond) {
		out, err := d.command(t, command...).Output()
		if err == nil && strings.TrimSpace(string(out)) == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("farm %q prints %q, not %q (%v)", command, out, want, err)
		}
	}
}

// seriesTemplate prints the kept values of a loop.
const seriesTemplate = "{{range .series}}{{.round}}:{{.value}} {{end}}"

// hasSquares returns a step that checks the results of a job for the numbers 1 to count.
func hasSquares(job string, count int) step {
	return prints("results", series(count, "\n", func(n int) any { return n * n }), "job", "results", job)
}

// checkStoredTurns checks the work that was running or waiting for a slot.
func checkStoredTurns(t *testing.T, farm *dev) {
	checkLoopEnds(t, farm, "killed", "succeeded", killedRounds)
	checkLoopEnds(t, farm, "steady", "succeeded", 80)
	checkPrintedRounds(t, farm, "killed", killedRounds)
	farm.follow(t, []step{
		shows("values of all rounds", eachRound("%d:%d ", killedRounds), seriesTemplate, "killed"),
		prints("fold of a token's job", fmt.Sprint(foldedSquares(150)), "job", "wait", "ann"),
		prints("fold of another token's job", fmt.Sprint(foldedSquares(150)), "job", "wait", "bob"),
		hasSquares("ann", 150),
		hasSquares("bob", 150),
		hasSquares("humble", 30), // it has waited behind the kept slots
		{"stored token", "ann", args{"submit", "-c", "1"}, "1"},
	})
}

func checkStoredOrdinaryValues(t *testing.T, farm *dev) {
	farm.follow(t, []step{
		prints("text", `"Grüße, 世界"`, "exec", "shop", "items[0].Name"),
		prints("method on an unexported field", "500", "exec", "shop", "items[0].Price()"),
		prints("shared pointer", "202", "exec", "shop", "favourite.cents += 2; items[1].Price()"),
		prints("maps", "true", "exec", "shop", `items[0].Tags["new"] && items[1].Tags == nil`),
		prints("time", "1799141400", "exec", "shop", "opened.Unix()"),
		prints("numbers and bytes", "true", "exec", "shop", `large == 1<<64-1 && third == 1.0/3 && string(raw) == "\x00\xff\n"`),
		prints("closure with state", "2", "exec", "shop", "counter()"),
		prints("restore of a version", anything, "ns", "restore", "--version", "3", "shop"),
		prints("its variable", "2", "get", "shop", "visits"),
		prints("namespace of yaegi", "40", "exec", "old", "twice()"),
		prints("large, patched list", "150448999", "exec", "big", "sum := 0; for _, x := range xs { sum += x }; sum"),
	})
}

// checkStoredFinishedLoops checks what ended loops have kept, and continues some.
func checkStoredFinishedLoops(t *testing.T, farm *dev) {
	checkLoopEnds(t, farm, "finished", "succeeded", 40)
	farm.follow(t, []step{
		shows("values of all rounds", eachRound("%d:%d ", 40), seriesTemplate, "finished"),
		prints("finished loop with more rounds", anything, loopCommand("finished", 45, "--store-every", "1h")...),
		hasRounds("its values", 45, "finished"),
		prints("its undo", anything, "ns", "undo", "--id", "finished", "finished{0..2}"),
		hasRounds("its values", 0, "finished"),
		hasState("failed loop", "failed", "failed"),
		prints("loop whose messages need its argument", anything,
			"submit", "--id", "tuned", "--arg", "tone=a", "--rounds", "5", "--ns", "tuned{0..1}", "-c", `_ = farm.Send(farm.Namespace(), "Hear")`),
		hasValues("these arguments", "aaaaa aaaaa", "tuned{0..1}", "heard"),
		hasValues("sums of a script", "130 170", "lab{0..1}", "sum"),
		shows("values of a loop with an import", "1:4711 2:4711 3:4711 ", seriesTemplate, "peek"),
		prints("files that a client has received before", anything, "task", "wait", "--out-dir", "frames", "film"),
	})
	for name, want := range map[string]string{"reel0/frame-1.txt": "1", "reel0/frame-3.txt": "6", "reel1/frame-2.txt": "6", "reel1/frame-3.txt": "12"} {
		if got := readText(t, farm.dir, "frames/"+name); got != want {
			t.Errorf("the file %s of a loop has %q, not %q", name, got, want)
		}
	}
	guest := farm.command(t, "task", "show", "-o", seriesTemplate, "peek")
	guest.Env = append(guest.Env, "FARM_TOKEN_FILE=guest.token")
	if out, _ := guest.Output(); strings.Contains(string(out), ":4711") { // farm can also hide the whole loop
		t.Errorf("a token without the import sees the values %q", out)
	}
	farm.follow(t, []step{{"that token in its namespaces", "guest", args{"exec", "peek-own", "1"}, "1"}})
}

// checkStoredRemovedIDs checks three books. A job has entered the rows 1 to 4 into each book, as
// subtasks with fixed IDs, and a user has removed the failed third row. Each row must count once.
func checkStoredRemovedIDs(t *testing.T, farm *dev) {
	farm.writeFile(t, "rows.jsonl", "1\n2\n3\n4\n")
	enter := func(book, job string) step {
		return prints("new job", anything, "map", "--id", job, "--in", "rows.jsonl", "--arg", "book="+book, "--call", "Row", "rows.go")
	}
	farm.follow(t, []step{
		enter("taken", "taken-third"),
		prints("book whose row a stored job has entered", "10", "get", "taken", "sum"),
		enter("free", "free-second"),
		prints("book whose row the new job enters", "10", "get", "free", "sum"),
		prints("retry", anything, "job", "retry", "mended-first"),
		prints("its end", anything, "job", "wait", "mended-first"),
		prints("book whose row the retry enters", "10", "get", "mended", "sum"),
	})
}

// checkStoredDoubts checks five failed tasks. Only "plain" has no fact that speaks against its
// retry.
func checkStoredDoubts(t *testing.T, farm *dev) {
	farm.awaitListed(t, "id", "no-retry overtaken plain reborn unique", "--queue", "doubts", "--state", "failed")
	farm.mustMention(t, args{"task", "show", "-o", "{{.error.message}}", "no-retry"}, "perhaps paid")
	farm.follow(t, []step{
		prints("repair of two receivers", anything, "set", "desk,counter", "open", "true"),
		prints("retry without cautions", "plain", "task", "retry", "--queue", "doubts", "--without-cautions", "-o", "{{.id}}"),
		prints("retried message", anything, "task", "wait", "plain"),
		hasValues("the receivers", "1 2", "counter,desk", "sum"),
	})
	farm.awaitListed(t, "id", "no-retry overtaken reborn unique", "--queue", "doubts", "--state", "failed")
}
