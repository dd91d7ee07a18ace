package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// toolsOfModel is the second file of the program with sweepModel.
const toolsOfModel = `package main

import (
	"farm"
	"fmt"
	"os"
	"strings"
)

func main() {
	fmt.Printf("%q\n", os.Args[1:])
	if len(os.Args) == 1 {
		os.Exit(7)
	}
	os.WriteFile("report.txt", []byte(os.Args[1]), 0o666)
}

func Repeat(path string, times int) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	end, err := os.ReadFile("shared/end")
	if err != nil {
		return err
	}
	return os.WriteFile(fmt.Sprint(path, ".", times), []byte(strings.Repeat(string(text), times)+string(end)), 0o666)
}

func Size(path string) (int, error) {
	text, err := os.ReadFile(path)
	return len(text), err
}

func Clash(n int) error { return os.WriteFile("same", []byte{byte(n)}, 0o666) }

func Copy(path string) error {
	if path == "many/3" {
		return os.ErrInvalid
	}
	return os.WriteFile(path+".copy", nil, 0o666)
}

func Tile(n int) (int, error) {
	for i := 1; n < 10 && i <= 2; i++ {
		farm.Submit(farm.Task{InJob: true, Inputs: []string{farm.Input(10*n + i)}})
	}
	err := os.WriteFile(fmt.Sprint("tile", n), nil, 0o666)
	if n == 22 && !strings.HasSuffix(farm.TaskID(), "/r1") {
		err = os.ErrInvalid
	}
	return n, err
}

func Litter(n int) error {
	err := os.WriteFile("litter", nil, 0o666)
	if n == 2 {
		return os.ErrInvalid
	}
	return err
}

func Quit(n int) { fmt.Fprintln(os.Stderr, "bad config"); os.Exit(1) }

var total int

func Add(n int) int { total += n; return total }
`

// One program on one farm goes through all commands that take a folder.
func TestProgramsOnARealFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	run := func(line string) commandResult { t.Helper(); return runProcess(t, dir, "", strings.Fields(line)...) }
	// expect checks the exit code, and that each text is in standard output or standard error.
	expect := func(line string, code int, texts ...string) {
		t.Helper()
		r := run(line)
		for _, text := range append(texts, "") {
			if r.code != code || !strings.Contains(r.out+r.err, text) {
				t.Errorf("%s: %+v; want %q", line, r, text)
				return
			}
		}
	}
	if !strings.Contains(run("worker list -o {{.allows}}").out, "program") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine programs")
	}
	writeTree(t, dir, map[string]string{
		"model/model.go": strings.Replace(sweepModel, "package model", "package main", 1), "model/tools.go": toolsOfModel,
		"in/a.txt": "a", "in/sub/b.txt": "bc", "in/-c.txt": "", "shared/end": "!", "broken/x.go": "package x\n\nfunc F(int) int { return y }\n",
	})
	checkSweep(t, dir, "model")

	run("map --call Repeat --files in/**/*.txt --grid times=1,3 --file shared --out-dir out model").check(t, 0, "", "farm: wrote 6 files (18B) to out\n")
	wantFile(t, filepath.Join(dir, "out/in/sub/b.txt.3"), "bcbcbc!")
	expect("map --call Size --files "+dir+"/in/**/*.txt --with-inputs model", 0,
		`{"input":"./-c.txt","result":0,"error":null}`+"\n"+`{"input":"a.txt","result":1,"error":null}`+"\n"+`{"input":"sub/b.txt","result":2,"error":null}`)
	run("map --call Size --files in/**/*.txt --fold sizes:Add model").check(t, 0, "3\n", "")
	writeTree(t, dir, map[string]string{"attach.csv": "path,times\nin/a.txt,2\n"})
	expect("map --call Repeat --in attach.csv --attach {path} --attach shared --out-dir attached model", 0, "wrote 1 file ")
	wantFile(t, filepath.Join(dir, "attached/in/a.txt.2"), "aa!")
	expect("map --reuse --call Size --files in/**/*.txt --fold sizes:Add model", 0, "3\n", "reused 3 inputs, computed 0")
	expect("map --reuse --call Repeat --files in/a.txt --grid times=3,4 --file shared --out-dir reused model", 0, "reused 1 input, computed 1")
	wantFile(t, filepath.Join(dir, "reused/in/a.txt.3"), "aaa!")
	expect("map --id kept --call Clash --grid n=1 model", 0, "farm job results --out-dir FOLDER kept")
	expect("job results --out-dir kept kept", 0, "wrote 1 file ")
	expect("map --id lost --keep-files=false --call Clash --grid n=1 model", 0)
	expect("job results lost", 0, `discarded the created files, such as "same"`)
	run("run --files in/a.txt --file shared -- test -f {}").check(t, 0, "", "")
	expect("submit model -- may", 0, "farm task wait --out-dir FOLDER")
	expect("map --call Clash --grid n=1,2 --out-dir out model", exitRefused, "same")
	expect("map --call Clash --files in/a.txt model", exitUsage, "must take a string and not int")
	expect("map --call Sise --grid n=1 model", exitUsage, "Sise")
	expect("map --call F --grid n=1 broken", exitFailed, "broken/x.go:3:26: undefined: y\n")

	expect("map --id later --detach --keep-files --call Repeat --files in/a.txt --grid times=2 --file shared model", 0, "farm job results --out-dir FOLDER later")
	expect("job results --out-dir later later", 0, "wrote 1 file ")
	wantFile(t, filepath.Join(dir, "later/in/a.txt.2"), "aa!")
	expect("job show later", 0, "kind         program\n", "call         Repeat\n", "created files")
	expect("job results --out-dir none lost", exitUsage, "keeps no files")
	expect("map --id lacking --call Repeat --files in/a.txt --grid times=2 --out-dir out model", exitFailed, "shared/end", "private folder")
	for n := range 30 {
		writeTree(t, dir, map[string]string{"many/" + strconv.Itoa(n): ""})
	}
	expect("map --id gap --call Copy --files many/* --keep-files --max-failures -1 model", exitFailed, "stored copies", "a repaired file needs a new job")
	expect("job results --out-dir part gap", exitFailed, "wrote 23 files ", "--max-failures -1 --out-dir")
	if files, err := os.ReadDir(filepath.Join(dir, "part/many")); len(files) != 23 {
		t.Errorf("%d files, %v; want the 23 before the failed input", len(files), err)
	}
	expect("job results --max-failures -1 --out-dir part gap", exitFailed, "wrote 29 files ", "stored copies")
	expect("map --id stopped --detach --use read:absent --call Clash --grid n=1,2 model", 0)
	expect("job cancel stopped", 0)
	if r := run("job results stopped"); r.code != exitFailed || !strings.Contains(r.err, "which was cancelled") || strings.Contains(r.err, "cancelled: cancelled") {
		t.Errorf("results of a cancelled job: %+v", r)
	}
	expect("job results --max-failures -1 stopped", exitFailed, "input 1 was cancelled", `2 inputs cancelled: "farm job retry stopped"`)
	if r := run("job show stopped"); r.code != 0 || strings.Contains(r.out, "first error") {
		t.Errorf("a cancelled job: %+v", r)
	}
	expect("map --id divided --chunk 4 --max-failures -1 --call Litter --grid n=1..4 model", exitFailed, "--max-failures -1 --out-dir FOLDER divided")
	expect("job results --max-failures -1 --out-dir divided divided", exitFailed, "wrote ")
	expect("map --id batch --keep-files=false --chunk 4 --max-failures -1 --call Litter --grid n=1..4 model", exitFailed)
	expect("job show batch", 0, "discarded    3 created files")
	expect("map --id tiles --max-failures -1 --keep-failed-files --call Tile --grid n=1,2 --out-dir tiles model", exitFailed, "1 joined task did not succeed", "wrote 6 files", "farm-failed/task-tiles.1+")
	expect("job results tiles", exitFailed, "1 joined task did not succeed")
	expect("job retry tiles", 0)
	run("job results --out-dir retried tiles").check(t, 0, "1\n2\n", "farm: wrote 6 files (0B) to retried\n")
	expect("map --id quit --call Quit --grid n=1 model", exitFailed, "exit status 1; standard error:\n    bad config")
	expect("job failures quit", 0, "exit status 1: bad config")
	expect("job failures lacking", 0, `["in/a.txt",2]`)
	expect("task show lacking.0", 0, "call       Repeat\n", `input      ["in/a.txt",2]`)

	run("submit --id report --out-dir reports model -- --month -- {}").check(t, 0, `["--month" "--" "{}"]`+"\n", "farm: wrote 1 file (7B) to reports\n")
	expect("task wait report", 0, `["--month" "--" "{}"]`, "farm task wait --out-dir FOLDER report")
	expect("task wait --out-dir again report", 0)
	wantFile(t, filepath.Join(dir, "again/report.txt"), "--month")
	expect("task show --json report", 0, `"argv":["--month","--","{}"]`, `"kind":"program"`)
	expect("task remove report", 0)
	expect("submit model", exitFailed, "[]\n", "7")
	expect("submit --detach --use read:maps model", 0, "--grant read:maps=FOLDER")

	expect("cron add --keep-files monthly @monthly model -- May", 0)
	expect("cron show monthly", 0, "arguments  May\n", "program ")
	expect("task wait --out-dir scheduled "+run("cron run-now monthly").out, 0)
	wantFile(t, filepath.Join(dir, "scheduled/report.txt"), "May")
	expect("cron add --shell --env WHO=you greeting @monthly -- echo $WHO | tr a-z A-Z", 0)
	run("task wait "+run("cron run-now greeting").out).check(t, 0, "YOU\n", "")
}
