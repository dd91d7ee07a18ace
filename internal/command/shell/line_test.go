package shell

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestVariableForAColumn(t *testing.T) {
	t.Setenv("exported", "1")
	const row = `{"seed":1,"learning-rate":2,"Name":3,"sent":4,"exported":5,"license":6}`
	for line, want := range map[string]string{ // | separates arguments, and a single one is a script
		"echo run_${seed}.out": "seed", "echo $seed {seed}": "seed", "echo '${seed}'": "seed", "echo ${seed%.*}": "seed", "echo $((seed + 1))": "seed",
		"echo ${learning-rate}": "learning-rate", "echo $name": "name", "echo seed=${seed}": "seed", ". ./env; echo $seed": "seed",
		"tool|--seed=${seed}": "seed", "tool|seed=a${seed/.}": "seed", "nice|sh|-c|echo $seed": "seed",

		"seed={seed}; echo ${seed}": "", "for seed in 1; do echo ${seed}; done": "", "read -r seed; echo ${seed}": "", `echo \${seed}`: "",
		"echo ${sent} ${exported} ${other} $LICENSE ${seed:?} ${seed}": "", "f() { echo ${seed}; }; seed=1; f": "", "awk -v seed=1 '{print $seed}'": "",
		"env|seed=1|sh|-c|echo ${seed}": "", "tool|${{seed}}": "", `perl|-e|$seed = {seed}; print "${seed}"`: "",
	} {
		l := Line{Command: strings.Split(line, "|"), Bash: !strings.Contains(line, "|"), Env: map[string]string{"sent": ""}}
		template, err := Template(l.Command, false, l.Bash)
		if err != nil {
			t.Fatal(err)
		}
		err = l.Checker(template)([]byte(row))
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), "write {"+want+"} for")) {
			t.Errorf("%s: %v; want %q", line, err, want)
		}
	}
}

// The oracle is bash, which fails with the option -u when it reads a variable that it lacks.
func TestExported(t *testing.T) {
	t.Setenv("X", "1")
	for _, script := range []string{
		"echo $X", `echo "${X}a"`, "echo ${#X}", "echo ${X%a}", "echo $((1 + X))", "X=$X:a", "X=1 echo $X", "export X; echo $X", "cat <<E\n$X\nE",
		"f() { echo $X; }; f; X=1", "env bash -uc 'echo $X'", "echo X=1; echo $X", "y=$(echo $X)", "bash -c X=1; echo $X",

		"echo ${X:-a} ${X-} ${X:+$X}", ": ${X:=1}; echo $X", `if [ -n "${X:-}" ]; then echo $X; fi`, "X=1; echo $X", "export X=1; echo $X",
		"for X in a; do echo $X; done", "read X <<<a; echo $X", "printf -v X a; echo $X", "for ((X = 0; X < 1; X++)); do echo $X; done",
		"f() { echo $X; }; X=1; f", "f() { X=1; }; f; echo $X", "echo X=1 >e; . ./e; echo $X", "eval X=1; echo $X", `echo '$X' \$X # $X`,
		"cat <<'E'\n$X\nE", "X=1 bash -uc 'echo $X'", "env X=1 bash -uc 'echo $X'", "echo $SHLVL $PWD $HOSTNAME $SHELL",
	} {
		_, code := run(t, []string{"bash", "-euc", script})
		want := ""
		if code != 0 {
			want = "X"
		}
		if got := (Line{Command: []string{script}, Bash: true}).Exported(); strings.Join(got, " ") != want {
			t.Errorf("%s: %q; want %q", script, got, want)
		}
	}
	for _, l := range []Line{
		{Command: []string{"echo $X $FARM_TEST_UNSET"}, Shell: true, Env: map[string]string{"X": ""}},
		{Command: []string{"awk", "{print $X}"}},
		{Command: []string{"bash", "-lc", "echo $X"}},
		{Command: []string{"conda", "run", "sh", "-c", "echo $X"}},
	} {
		if got := l.Exported(); len(got) > 0 {
			t.Errorf("%q: %q", l.Command, got)
		}
	}
}

func TestExportedVariablesOfScriptFiles(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("RATE", "3")
	if err := errors.Join(os.Mkdir("bin", 0o700), os.WriteFile("outer", []byte("#!/bin/sh\nbin/s\n./outer\n"), 0o700),
		os.WriteFile("bin/s", []byte("#!/bin/sh\necho $RATE\n"), 0o700)); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{ // | separates arguments, and a single one is a script
		"bin/s|1": "RATE", "./outer|1": "RATE", "bash|-e|bin/s": "RATE", dir + "/bin/s|1": "RATE", "cd bin && ./s": "RATE", "nice bin/s >out": "RATE",
		"wc|-l|bin/s": "", "source env && bin/s": "", "export $(cat env); bin/s": "", "RATE=1 bin/s": "", "env|RATE=1|bin/s": "", "bash|-l|bin/s": "",
	} {
		l := Line{Command: strings.Split(line, "|"), Bash: !strings.Contains(line, "|")}
		if got := strings.Join(l.Exported(), " "); got != want {
			t.Errorf("%s: %q; want %q", line, got, want)
		}
	}
}
