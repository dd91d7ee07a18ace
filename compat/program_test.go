package compat

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"farm/internal/credential"
	"farm/internal/dev/released"
)

// shopPackage is a program that uses the library of release 0.1. It is in testdata, so that
// tools that change the code of this module ignore it.
const shopPackage = "farm/compat/testdata/shop"

// The program compiles with the current library, and its own tests pass. They use
// farm/tasks/taskstest.
func TestReleasedProgramsTests(t *testing.T) {
	for _, verb := range []string{"vet", "test"} {
		if out, err := exec.CommandContext(t.Context(), "go", verb, shopPackage).CombinedOutput(); err != nil {
			t.Fatalf("go %s %s: %v\n%s", verb, shopPackage, err, out)
		}
	}
}

// The program prints the same text with the current farm as with the release.
func TestReleasedProgram(t *testing.T) {
	shop := buildProgram(t, shopPackage)
	want, err := os.ReadFile("testdata/shop/expected.txt")
	if err != nil {
		t.Fatal(err)
	}
	farm := startDev(t, t.TempDir(), nil)
	environment := append(os.Environ(), "FARM_ADDR="+farm.addrs)

	var worked bytes.Buffer
	worker := exec.CommandContext(t.Context(), shop, "work")
	worker.Env, worker.Stdout, worker.Stderr = environment, &worked, &worked
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	var got []byte
	for _, command := range []string{"orders", "figures"} {
		run := exec.CommandContext(t.Context(), shop, command)
		run.Env = environment
		out, err := run.CombinedOutput()
		got = append(got, out...)
		if err != nil {
			t.Errorf("shop %s: %v", command, err)
		}
	}
	if !bytes.Equal(got, want) {
		t.Errorf("the program printed:\n%s\nIt must print:\n%s", got, want)
	}
	if err := worker.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := worker.Wait(); err != nil || worked.String() != "done\n" {
		t.Errorf("the worker ended with %v and printed %q", err, &worked)
	}
}

// A program that uses the additions of release 0.2 prints the same text as with that release.
func TestLedgerProgram(t *testing.T) {
	dir := t.TempDir()
	farm := startNode(t, dir, nil, "--data", "data", "--bootstrap-expect", "1")
	ledger := exec.CommandContext(t.Context(), buildProgram(t, "farm/compat/testdata/ledger"))
	ledger.Dir, ledger.Env = dir, append(os.Environ(), "FARM_ADDR="+farm.addrs, credential.ConfigVariable+"="+t.TempDir())
	got, err := ledger.CombinedOutput()
	if want := readText(t, "testdata/ledger", "expected.txt"); err != nil || strings.TrimSpace(string(got)) != want {
		t.Errorf("the program ended with %v and printed:\n%s\nIt must print:\n%s", err, got, want)
	}
}

// A program that uses the additions of release 0.3 prints the same text as with that release, whichever
// version its library and its farm have. It is a client and a worker.
func TestMillProgram(t *testing.T) {
	checkProgram(t, "mill", released.Level3, "--cpus", "2", "--memory", "4GiB", "--resource", "gpu=1", "--grant", "read:shelf="+t.TempDir())
}

// A program that uses the additions of release 0.4 does the same.
func TestPressProgram(t *testing.T) { checkProgram(t, "press", released.Level4) }

// A program that uses the additions of release 0.5 does the same.
func TestDairyProgram(t *testing.T) { checkProgram(t, "dairy", released.Level5) }

// A program that uses the additions of release 0.6 does the same.
func TestOrchardProgram(t *testing.T) { checkProgram(t, "orchard", released.Level6) }

// The test of that program passes with the current farm/tasks/taskstest.
func TestOrchardsTests(t *testing.T) {
	goInModule(t, "testdata/orchard", "test", "-count=1", "-vet=off", ".")
}

// A program that uses the additions of release 0.7 does the same.
func TestApiaryProgram(t *testing.T) { checkProgram(t, "apiary", released.Level7) }

// The test of that program passes with the current farm/farmtest.
func TestApiarysTests(t *testing.T) {
	goInModule(t, "testdata/apiary", "test", "-count=1", "-vet=off", "./hive")
}

// A program that uses the additions of release 0.8 does the same.
func TestHarbourProgram(t *testing.T) { checkProgram(t, "harbour", released.Level8) }

// The test of that program passes with the current farm/farmtest.
func TestHarboursTests(t *testing.T) {
	goInModule(t, "testdata/harbour", "test", "-count=1", "-vet=off", "./berth")
}

// A program that uses the additions of release 0.9 does the same.
func TestBreweryProgram(t *testing.T) { checkProgram(t, "brewery", released.Level9) }

// The test of that program passes with the current farm/farmtest.
func TestBrewerysTests(t *testing.T) {
	goInModule(t, "testdata/brewery", "test", "-count=1", "-vet=off", "./vat")
}

// A program that uses the additions of release 0.10 does the same.
func TestPotteryProgram(t *testing.T) { checkProgram(t, "pottery", released.Level10) }

// checkProgram runs a program in testdata with the library and the farm of its release and of this version. flags
// go to "farm dev".
func checkProgram(t *testing.T, name string, r released.Release, flags ...string) {
	needConfinement(t)
	source := "testdata/" + name
	_, err := os.Stat(filepath.Join(source, "go.mod"))
	isModule := err == nil
	// binary runs the farm, and own runs the nodes that the program starts itself.
	run := func(t *testing.T, program, binary, own string) {
		dir := t.TempDir()
		if isModule { // the program lets farm compile a package of its module
			if err := os.CopyFS(dir, os.DirFS(source)); err != nil {
				t.Fatal(err)
			}
		}
		farm := startDevOf(t, binary, dir, nil, append([]string{"-n", "1"}, flags...)...)
		cmd := exec.CommandContext(t.Context(), program)
		if r.Level >= released.Level9.Level {
			cmd.Args = append(cmd.Args, own)
		}
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "FARM_ADDR="+farm.addrs)
		var got bytes.Buffer
		cmd.Stdout, cmd.Stderr = &got, &got
		if r == released.Level10 { // its program causes warnings, which are for people
			cmd.Stderr = t.Output()
		}
		err := cmd.Run()
		if want := readText(t, source, "expected.txt"); err != nil || strings.TrimSpace(got.String()) != want {
			t.Errorf("the program ended with %v and printed:\n%s\nIt must print:\n%s", err, &got, want)
		}
	}
	today := filepath.Join(t.TempDir(), name)
	if isModule {
		goInModule(t, source, "build", "-ldflags=-s -w", "-o", today, ".")
	} else {
		today = buildProgram(t, "farm/compat/"+source)
	}
	t.Run("this version", func(t *testing.T) { run(t, today, current, current) })
	t.Run("farm of the release", func(t *testing.T) {
		old := releaseBinary(t, r)
		run(t, today, old, old)
	})
	t.Run("library of the release", func(t *testing.T) {
		program := filepath.Join(t.TempDir(), name)
		needHistory(t, r.BuildProgram(t.Context(), source, program))
		own := current
		if r == released.Level10 { // its program reads the folder of such a node, and no library reads a newer one
			own = releaseBinary(t, r)
		}
		run(t, program, current, own)
	})
}

// buildProgram compiles a package or a list of files with the current library, and returns the path of the program.
func buildProgram(t *testing.T, source ...string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), filepath.Base(source[0]))
	line := append([]string{"build", "-ldflags=-s -w", "-o", program}, source...)
	if out, err := exec.CommandContext(t.Context(), "go", line...).CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return program
}

// buildStoredService compiles a file from the data of a release. It corrects the import of the library first, as a user does
// after "make module-path".
func buildStoredService(t *testing.T, file string) string {
	t.Helper()
	const released, present = `"farm` + `/tasks"`, `"farm/tasks"` // the rename changes only the second
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, []byte(strings.ReplaceAll(string(text), released, present)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return buildProgram(t, file)
}

// goInModule runs the go command in the folder of a module that imports the current library.
func goInModule(t *testing.T, dir string, args ...string) {
	t.Helper()
	checkout, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	workspace := "GOWORK=" + filepath.Join(t.TempDir(), "go.work")
	for _, line := range [][]string{{"work", "init", checkout, filepath.Join(checkout, "compat", dir)}, args} {
		cmd := exec.CommandContext(t.Context(), "go", line...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), workspace)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %q: %v\n%s", line, err, out)
		}
	}
}
