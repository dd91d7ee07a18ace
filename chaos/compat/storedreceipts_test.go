package compat

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// The folder n1 of the archive of release 0.12 and its backup contain the same farm. Its queues
// "gate" and "night" are paused, and its node was killed between two stores of a loop with the
// default interval. Its first tasks are eight days old, so only their receipts and their kept
// failures remain.
const (
	storedReceiptsFolder = "testdata/stored/0.12-wal.tar.gz"
	storedReceiptsBackup = "testdata/stored/0.12-plain.backup"
)

// The current farm opens the data folder of release 0.12, and continues its loops, scripts and
// pipelines.
func TestStoredReceipts(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needConfinement(t)
	farm := unpackWithSecret(t, storedReceiptsFolder)
	farm.mustRun(t, "verify", "n1")
	checkStoredReceipts(t, farm)
}

// The current farm does the same with the backup of that release.
func TestStoredReceiptsInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needConfinement(t)
	farm := unpackWithSecret(t, storedReceiptsFolder) // it has the tokens and the expected values
	farm.restoreOver(t, "n1", storedReceiptsBackup)
	checkStoredReceipts(t, farm)
}

// checkStoredReceipts starts the node n1 twice, and moves its clock in between.
func checkStoredReceipts(t *testing.T, stopped *dev) {
	t.Run("on the same day", func(t *testing.T) {
		farm := stopped.startFolder(t, "n1", allowAll(t)...)
		checkStoredDefaultLoops(t, farm)
		checkScriptsWithReceipts(t, farm)
		checkCopiedReceipts(t, farm)
		checkStoredPipelines(t, farm)
		checkStoredCreatedFiles(t, farm)
		checkStoredLongChunks(t, farm)
		checkStoredArrays(t, farm)
		farm.follow(t, []step{
			prints("generic method", "[0.5,1,1.5]", "exec", "modern", "box.Map(func(n int) float64 { return float64(n) / 2 })"),
			shows("result with unexported fields", `[{"x":1.5,"y":2.5}]`, "{{json .value}}", "private"),
			{"value of --env for its token", "ann", args{"task", "show", "-o", "{{.env.KEY}}", "licence.0"}, "sesame"},
			{"that value for another token", "bob", args{"task", "show", "-o", "{{.env.KEY}}", "licence.0"}, "[hidden by farm]"},
			prints("removal of a namespace with a timer", anything, "ns", "remove", "leaver"),
			prints("new backup", anything, "backup", "new.backup"),
		})
	})
	stopped.moveClock(t, 9*day)
	t.Run("nine days later", func(t *testing.T) { checkReceiptsAfterTheirTimers(t, stopped.startFolder(t, "n1", allowAll(t)...)) })
}

// checkStoredDefaultLoops checks the loops without --store-every, and a step whose failed message
// needs the argument of that step.
func checkStoredDefaultLoops(t *testing.T, farm *dev) {
	const rounds = 450
	stoppedAfter, err := strconv.Atoi(readText(t, farm.dir, "stopped.txt"))
	if err != nil {
		t.Fatal(err)
	}
	checkLoopEnds(t, farm, "killed", "succeeded", rounds)
	checkPrintedRounds(t, farm, "killed", rounds)
	checkLoopEnds(t, farm, "finished", "succeeded", 40)
	checkLoopEnds(t, farm, "failed", "failed", 4)
	checkLoopEnds(t, farm, "stopped", "cancelled", stoppedAfter)
	message := farm.mustRun(t, "task", "list", "--ns", "tuned1", "--state", "failed", "-o", "{{.id}}")
	farm.follow(t, []step{
		shows("values of all rounds", eachRound("%d:%d ", 40), seriesTemplate, "finished"),
		prints("finished loop with more rounds", anything, loopCommand("finished", 45)...),
		hasRounds("its values", 45, "finished"),
		hasValues("value that has steered a loop", "steered steered steered", "stopped{0..2}", "plan"),
		shows("the record of that change", "1", "{{len .steering}}", "stopped"),
		prints("repair of a receiver", anything, "set", "tuned1", "open", "true"),
		prints("retry of its message", anything, "task", "retry", message),
		prints("that message", anything, "task", "wait", message),
		hasValues("its argument", "a a", "tuned{0..1}", "heard"),
	})
}

// storedScript returns the commands of script.sh in the archive, without its last one. The setup
// draws a random number, so a second run of it would show.
func storedScript(name string, rounds int) []step {
	const code = `import ("farm"; "math/rand"); var (sum, factor int; part []int); mark := rand.Int63()
func add() { for _, n := range part { sum += n * factor } }`
	group := name + "{0..1}"
	return []step{
		prints("setup", anything, "exec", "--id", name+"-tally", name+"-tally", "total := 0; func Add(n int) { total += n }"),
		prints("setup of a group", anything, "exec", "--id", name+"-code", group, code),
		prints("first set", anything, "set", "--id", name+"-data", group, "sum", "100"),
		prints("second set", anything, "set", "--id", name+"-data", group, "factor", "2"),
		prints("scatter", anything, "scatter", "--id", name+"-data", group, "part", "parts.json"),
		prints("loop", anything, "exec", "--id", name, "--rounds", fmt.Sprint(rounds), group, "add()"),
	}
}

// reportCommand returns the last command of that script, which sends the sums to a tally.
func reportCommand(name string) args {
	return args{"exec", "--id", name + "-report", name + "{0..1}", `_ = farm.Send("` + name + `-tally", "Add", sum)`}
}

// checkScriptsWithReceipts starts three scripts again whose tasks have expired. "lab" has ended,
// "open" lacks its report, and the group of "gone" was removed after its report.
func checkScriptsWithReceipts(t *testing.T, farm *dev) {
	farm.writeFile(t, "parts.json", "[1, 2, 3, 4]")
	lab := append(storedScript("lab", 5),
		prints("report", anything, reportCommand("lab")...),
		hasValues("sums of the script", "130 170", "lab{0..1}", "sum"),
		prints("its total", "300", "get", "lab-tally", "total"),
	)
	farm.follow(t, slices.Concat(lab, storedScript("open", 7), []step{
		hasValues("sums after more rounds", "142 198", "open{0..1}", "sum"),
		hasValues("numbers that the setups have drawn", readText(t, farm.dir, "marks.txt"), "lab{0..1},open{0..1}", "mark"),
		prints("removal of all namespaces of a script", anything, "ns", "remove", "lab{0..1},lab-tally"),
	}, lab, storedScript("gone", 5), []step{
		prints("report whose first senders are removed", denied, reportCommand("gone")...),
		prints("its total", "300", "get", "gone-tally", "total"),
	}))
}

// checkCopiedReceipts repeats a cell in its namespace, in a fork, and in an import of its export.
func checkCopiedReceipts(t *testing.T, farm *dev) {
	farm.mustRun(t, "ns", "import", "imported", "dice.export")
	for _, namespace := range []string{"dice", "twin", "imported"} {
		farm.follow(t, []step{
			prints("skipped cell", readText(t, farm.dir, "throw.txt"), "exec", "--id", "throw", namespace, "throws++; rand.Int63()"),
		})
	}
	farm.follow(t, []step{
		prints("other code with its ID", denied, "exec", "--id", "throw", "dice", "throws += 5"),
		hasValues("its runs", "1 1 1", "dice,twin,imported", "throws"),
	})
}

// series formats a function of the numbers 1 to count.
func series(count int, separator string, f func(n int) any) string {
	texts := make([]string, count)
	for i := range texts {
		texts[i] = fmt.Sprint(f(i + 1))
	}
	return strings.Join(texts, separator)
}

// chained is like foldedSquares for another function.
func chained(count int, f func(n int) int) string {
	total := 0
	for n := 1; n <= count; n++ {
		total = (total*31 + f(n)) % 1000003
	}
	return fmt.Sprint(total)
}

// checkStoredPipelines retries a pipeline with a failed input. Then it resumes the queue in which
// the second stages of two others wait: functions with a join, a fold and a reduction, and commands
// with files.
func checkStoredPipelines(t *testing.T, farm *dev) {
	const inputs, commands = 40, 12
	painted := func(n int) int { return n*n + n }
	joined := func(n int) int { return 1000*painted(n) + n }
	doubled := series(commands, " ", func(n int) any { return 7 * n })
	half := strings.Fields(readText(t, farm.dir, "half.txt"))
	if got, err := farm.command(t, "job", "results", "--max-failures", "-1", "risk-paint").Output(); err == nil || string(got) != "2\n6\nnull\n20\n30\n" {
		t.Errorf("the stage with a skipped input has the results %q (%v)", got, err)
	}
	farm.follow(t, []step{
		prints("skipped inputs", "1", "job", "show", "-o", "{{.skipped}}", "risk-paint"),
		prints("skipped reduction", "1", "job", "show", "-o", "{{.skipped}}", "risk-chain"),
		prints("retry of the pipeline", anything, "job", "retry", "risk-chain"),
		prints("its total", chained(5, painted), "job", "results", "risk-chain"),

		prints("waiting stage of functions", half[0], "job", "show", "-o", "{{.done}}", "paint"),
		prints("waiting stage of commands", half[1], "job", "show", "-o", "{{.done}}", "double"),
		prints("queue", anything, "queue", "resume", "gate"),
		prints("join", series(inputs, "\n", func(n int) any { return joined(n) }), "job", "results", "join"),
		prints("its reduction", chained(inputs, joined), "job", "results", "chain"),
		prints("its fold", chained(inputs, joined), "job", "wait", "join"),
		prints("stage that has only waited", `{"Side":9,"Area":81}`, "job", "results", "last"),
		prints("outputs and files of commands", series(commands, " ", func(n int) any { return fmt.Sprint("run", n) })+"\n"+doubled,
			"job", "results", "--out-dir", "collected", "collect"),
	})
	if got := readText(t, farm.dir, "collected/all"); got != doubled {
		t.Errorf("the file of the last stage has %q, not %q", got, doubled)
	}
}

// checkStoredCreatedFiles fetches the files that a job has kept by default, also through --reuse.
func checkStoredCreatedFiles(t *testing.T, farm *dev) {
	if err := os.Chmod(filepath.Join(farm.dir, "draw"), 0o755); err != nil { // unpack keeps no modes
		t.Fatal(err)
	}
	draws := readText(t, farm.dir, "draws.txt")
	farm.follow(t, []step{
		prints("random results", draws, "job", "results", "--out-dir", "kept", "drawn"),
		prints("the same through --reuse", draws, "run", "--reuse", "--out-dir", "reused", "--grid", "n=1..3", "--", "./draw", "{n}"),
		prints("discarded files", "2", "job", "show", "-o", "{{.discarded_files}}", "discarded"),
	})
	for _, folder := range []string{"kept", "reused"} {
		dir := filepath.Join(farm.dir, folder)
		for i, draw := range strings.Fields(draws) {
			n := fmt.Sprint(i + 1)
			if drawn, key := readText(t, dir, "drawn"+n), readText(t, dir, "deep/key"+n); drawn != draw || key != n {
				t.Errorf("the %s files of input %s have %q and %q", folder, n, drawn, key)
			}
		}
		if info, err := os.Stat(filepath.Join(dir, "deep/key1")); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the %s file deep/key1 must have the mode 600: %v, %v", folder, info, err)
		}
	}
}

// checkStoredLongChunks checks lists in chunks of two megabytes, and values that the client has
// converted.
func checkStoredLongChunks(t *testing.T, farm *dev) {
	const (
		sum     = "sum := 0; for i, x := range xs { sum += x * (i%3 + 1) }; sum"
		weights = "sum := 0.0; for i, p := range parts { if p.Note == nil && p.Name[4] == byte(48+i%5) { sum += p.Weight } }; sum"
	)
	farm.follow(t, []step{
		prints("large list", "5014998990", "exec", "big", sum),
		prints("its patched fork", "5014997991", "exec", "patched", sum),
		prints("the same patch", anything, "exec", "big", "xs[1_200_000] = 5"),
		prints("list after it", "5014997991", "exec", "big", sum),
		prints("list for a group", "1805399990\n1805399990", "exec", "-o", "{{.value}}", "copy{0..1}", "xs := list; "+sum),
		prints("scattered table", "105000\n105000", "exec", "-o", "{{.value}}", "row{0..1}", weights),
	})
}

// checkStoredArrays compares the stored arrays with the NumPy files that they have come from. The
// array odd has -0, a NaN with a payload, and the least number.
func checkStoredArrays(t *testing.T, farm *dev) {
	farm.follow(t, []step{
		prints("type of a scattered array", "[][]float64", "get", "--type", "plate0", "u"),
		prints("type of an array", "[][]float32", "get", "--type", "arrays", "odd"),
		prints("type of a picture", "[][][3]byte", "get", "--type", "arrays", "picture"),
		prints("shapes of the parts", "[400,1000]\n[400,1000]", "exec", "-o", "{{json .value}}", "plate{0..1}", "[]int{len(u), len(u[0])}"),
		prints("other shapes", "[3,5,4,5]", "exec", "arrays", "[]int{len(odd), len(odd[0]), len(picture), len(picture[0])}"),
		prints("gathered array", anything, "gather", "--out", "got-plate.npy", "plate{0..1}", "u"),
		prints("array", anything, "get", "--out", "got-odd.npy", "arrays", "odd"),
		prints("picture", anything, "get", "--out", "got-picture.npy", "arrays", "picture"),
	})
	elements := func(name string) []byte {
		_, data, _ := bytes.Cut(readFile(t, filepath.Join(farm.dir, name)), []byte("\n")) // the header is one line
		return data
	}
	for _, name := range []string{"plate.npy", "odd.npy", "picture.npy"} {
		if want := elements(name); len(want) == 0 || !bytes.Equal(elements("got-"+name), want) {
			t.Errorf("the array of %s has other bits", name)
		}
	}
}

// checkReceiptsAfterTheirTimers checks the work whose time has come while the farm was stopped, and
// the failures that must outlast the retention of ordinary tasks.
func checkReceiptsAfterTheirTimers(t *testing.T, farm *dev) {
	farm.awaitOutput(t, "7", "get", "diary", "letters")
	farm.awaitOutput(t, "1", "get", "diary", "days") // by default, a schedule catches up once
	farm.mustMention(t, args{"task", "show", "-o", "{{.error.message}}", "kept-subtask"}, "on purpose")
	farm.follow(t, []step{
		prints("times that the schedule has left out", "8", "cron", "show", "-o", "{{.skipped}}", "daily"),
		prints("removed namespace after the time of its timer", "", "ns", "list", "-o", "{{.name}}", "leave*"),
		prints("queue", anything, "queue", "resume", "night"),
		prints("command with --env", "open sesame", "job", "results", "licence"),

		hasState("kept subtask", "failed", "kept-subtask"),
		hasState("kept message", "failed", "kept-message"),
		hasState("kept timer", "failed", "kept-timer"),
		prints("repair of their receiver", anything, "set", "inbox", "open", "true"),
		prints("their retry", anything, "task", "retry", "kept-message", "kept-timer"),
		prints("cell behind them", "21", "exec", "inbox", "sum"),

		prints("repair of a loop", anything, "set", "failed1", "plan", `""`),
		prints("its retry", anything, "task", "retry", "failed"),
		prints("steered loop", anything, loopCommand("stopped", 200, "--resume", "{}")...),
	})
	checkLoopEnds(t, farm, "failed", "succeeded", 8)
	checkLoopEnds(t, farm, "stopped", "succeeded", 200)
}
