package work

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
)

func TestWarnOfVariables(t *testing.T) {
	for _, name := range []string{"MINIMUM", "TERM", "JAVA_HOME", "HOSTNAME", "HOME", "SCRATCH"} {
		t.Setenv(name, "hunter2")
	}
	t.Setenv("SLURM_JOB_ID", "")
	t.Setenv("LOCAL_SCRATCH", "")
	for _, c := range []struct {
		line string
		s    Surroundings
		want string
	}{
		{`awk -v m="$MINIMUM"`, Surroundings{Here: true}, "--env MINIMUM"},
		{`echo $MINIMUM`, Surroundings{Shell: true, IsAwaited: true}, ""}, // the worker decides
		{`sh -c 'echo ${MINIMUM:=1} ${#TERM}'`, Surroundings{}, "--env MINIMUM --env TERM"},
		{`echo $((1-MINIMUM))`, Surroundings{}, "--env MINIMUM"},
		{`MINIMUM=$MINIMUM tool`, Surroundings{}, "--env MINIMUM"},
		{`python -c os.getenv("MINIMUM")`, Surroundings{}, "--env MINIMUM"},
		{`perl -e $ENV{MINIMUM}`, Surroundings{}, "--env MINIMUM"},
		{`$JAVA_HOME/bin/java`, Surroundings{}, "--env JAVA_HOME"},
		{`echo $HOSTNAME`, Surroundings{}, "--env HOSTNAME"},
		{`echo $HOSTNAME $HOME $FARM_TEST_UNSET $MINIMUM_2`, Surroundings{Bash: true}, ""},
		{`$JAVA_HOME/bin/java`, Surroundings{Here: true}, ""},
		{`$JAVA_HOME/bin/java`, Surroundings{OwnWorkers: true}, ""},
		{`echo $MINIMUM`, Surroundings{Env: map[string]string{"MINIMUM": ""}}, ""},
		{`echo $MINIMUM`, Surroundings{Slurm: true}, "farm does not send"},
		{`echo $MINIMUM`, Surroundings{Slurm: true, Here: true}, ""},
		{`echo $MINIMUM`, Surroundings{Slurm: true, Here: true, Reuse: true}, "--reuse does not compare; add --env MINIMUM"},
		{`mkdir /scratch/$SLURM_JOB_ID`, Surroundings{Slurm: true}, "add $FARM_TASK"},
		{`mkdir /scratch/$SLURM_JOB_ID.$FARM_TASK`, Surroundings{Slurm: true}, ""},
		{`mkdir /scratch/$SLURM_JOB_ID`, Surroundings{Slurm: true, OwnAllocation: true}, ""},
		{`cp $SCRATCH/in $TMPDIR $SLURM_TMPDIR $LOCAL_SCRATCH`, Surroundings{Slurm: true, Here: true}, ""},
		{`sed -n ${SLURM_ARRAY_TASK_ID}p`, Surroundings{Slurm: true, Here: true}, "farm does not set"},
		{`trap tidy INT TERM`, Surroundings{}, ""},
		{`MINIMUM=1 kill -TERM {MINIMUM}`, Surroundings{}, ""},
	} {
		var messages strings.Builder
		WarnOfVariables(&console.Streams{Err: &messages}, strings.Fields(c.line), c.s)
		if got := messages.String(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %q, want %q", c.line, got, c.want)
		}
	}
}

func TestVariablesOfScriptsAndInputs(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("MINIMUM", "8")
	for name, text := range map[string]string{"a.sh": "echo ${MINIMUM:-0}", "a b.py": `os.getenv("MINIMUM")`,
		"notes.sh": "# MINIMUM SIZE\n", "table": "MINIMUM,MAXIMUM", "binary": "\x00$MINIMUM"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ line, input, want string }{
		{"sh a.sh {}", `"$MINIMUM"`, `"a.sh" names`},
		{"nice python3 'a b.py' >out", "1", `"a b.py" names`},
		{"sh {}", `"a.sh"`, `"a.sh" names`},
		{"sh -c {line}", `{"line":"echo $MINIMUM"}`, "an input names"},
		{"sh notes.sh", "1", ""},
		{"./binary {}", `{"MINIMUM":"table"}`, ""},
	} {
		var messages strings.Builder
		WarnOfVariables(&console.Streams{Err: &messages}, []string{c.line}, Surroundings{Here: true}).Input([]byte(c.input))
		if got := messages.String(); !strings.Contains(got, c.want) || strings.Count(got, "--env MINIMUM") != min(len(c.want), 1) {
			t.Errorf("%s with %s: %q, want %q", c.line, c.input, got, c.want)
		}
	}
}

// With its default, fit.py would compute the same case for each input.
func TestArrayIndexInFurtherScripts(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("fit.py", `case = os.environ.get("SLURM_ARRAY_TASK_ID", 0)`)
	write("middle.sh", ". ./middle.sh; python3 $SLURM_SUBMIT_DIR/fit.py")
	for script, want := range map[string]bool{"srun python3 fit.py": true, `. "$(dirname "$0")/middle.sh"`: true, "# fit.py": false} {
		write("job.sh", script)
		var messages strings.Builder
		WarnOfVariables(&console.Streams{Err: &messages}, []string{"./job.sh"}, Surroundings{Slurm: true, Here: true, OwnAllocation: true})
		if warns := strings.Contains(messages.String(), "names SLURM_ARRAY_TASK_ID"); warns != want {
			t.Errorf("%q: the messages are %q", script, &messages)
		}
	}
}

func TestAddOwnPaths(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"scripts/sim.R": "# usage: scripts/sim.R", "data/ref": "", "fit.py": `open("./data/ref")`} {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ flags, line, want string }{
		{"scripts/sim.R", "Rscript scripts/sim.R", "scripts/sim.R sim.R"},
		{"./scripts/sim.R data/ref", "Rscript ./scripts/sim.R", "data/ref ref scripts/sim.R sim.R"},
		{"fit.py data/ref", "python3 fit.py", "fit.py ref"},
		{"scripts/sim.R", "mkdir -p out && Rscript scripts/sim.R", "scripts/sim.R sim.R"},
		{"scripts/sim.R", "Rscript sim.R", "sim.R"},
		{"scripts/sim.R", "Rscript sim.R /opt/scripts/sim.R", "sim.R"},
		{"scripts/sim.R", "mkdir scripts; cp sim.R scripts/sim.R", "sim.R"},
		{"scripts/sim.R scripts", "Rscript scripts/sim.R", "scripts sim.R"},
		{"a=scripts/sim.R", "Rscript scripts/sim.R", "a"},
	} {
		shared, err := SharedFiles(strings.Fields(c.flags))
		if err != nil {
			t.Fatal(err)
		}
		var messages strings.Builder
		AddOwnPaths(&console.Streams{Err: &messages}, shared, strings.Fields(c.flags), strings.Fields(c.line))
		if advises := strings.Contains(messages.String(), "--file data/ref=data/ref"); advises != (c.line == "python3 fit.py") {
			t.Errorf("--file %s -- %s: the advice is %q", c.flags, c.line, &messages)
		}
		if got := strings.Join(slices.Sorted(maps.Keys(shared)), " "); got != c.want {
			t.Errorf("--file %s -- %s: %s, want %s", c.flags, c.line, got, c.want)
		}
	}
}
