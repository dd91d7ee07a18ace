package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/cmd/farm/internal/cli/completion"
	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

func TestCommandLineCompletions(t *testing.T) {
	f := newFakeFarm(t)
	f.vars["alpha"], f.vars["alpine"], f.vars["beta"] = map[string]string{"x": "1"}, map[string]string{}, map[string]string{}
	f.tasks["t1"] = &api.Task{Id: "t1", State: "running", Namespace: "beta"}
	for line, want := range map[string]string{
		"su":                        "submit",
		"jo":                        "job",
		"__":                        "",
		"job ":                      "list show wait results failures retry cancel remove",
		"job w":                     "wait",
		"job wait ":                 "j2 j1",
		"task wait --t":             "--timeout",
		"task wait --timeout ":      "",
		"task show ":                "t1",
		"exec al":                   "alpha alpine",
		"exec beta,al":              "beta,alpha beta,alpine",
		"exec alpha ":               "",
		"get --type alpha ":         "x",
		"get -- -":                  "",
		"submit --ns be":            "beta",
		"submit --addr host:1 --de": "--delay --deadline --detach",
		"ns remove alpha al":        "alpha alpine",
		"task list --state ru":      "running",
		"job list --state o":        "open",
		"node --log-store ":         "wal boltdb",
		"cron show ":                "nightly",
		"node re":                   "remove recover",
		"node remove ":              "n1",
		"completion ":               "bash fish zsh",
		"help vers":                 "version",
		"map --call F --in ":        "",
		"map --format ":             "jsonl json csv tsv text xlsx parquet",
		"scatter --format ":         "jsonl json csv tsv text xlsx parquet npy",
		"nonsense ":                 "",
	} {
		args := strings.Split(line, " ")
		r := farmCommand(t.Context(), t, f, "", append([]string{"__complete", "--"}, args...)...)
		var got []string
		for l := range strings.Lines(r.out) {
			name, _, _ := strings.Cut(l, "\t")
			got = append(got, name)
		}
		if r.code != 0 || r.err != "" || strings.Join(got, " ") != want {
			t.Errorf("%q: %q, want %q (%+v)", line, got, want, r)
		}
	}
}

// A completion does not wait longer than its time limit for a farm, and never starts one.
func TestCompletionWithoutAFarm(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := newFakeFarm(t)
		f.hold = make(chan struct{})
		defer close(f.hold)
		begun := time.Now()
		if r := farmCommand(t.Context(), t, f, "", "__complete", "--", "exec", ""); r.code != 0 || r.out != "" || r.err != "" {
			t.Errorf("%+v", r)
		}
		if passed := time.Since(begun); passed > completion.CompleteTimeout {
			t.Errorf("it took %v", passed)
		}
	})
	t.Chdir(t.TempDir())
	if _, err := connect.New(nil).ConnectRunning(t.Context(), ""); !errors.Is(err, localfarm.ErrNotRunning) {
		t.Errorf("%v", err)
	}
	if _, err := os.Stat(localDir); err == nil {
		t.Error("a folder was made")
	}
}

// The completion scripts must work in their shells.
func TestCompletionScripts(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "farm"), []byte("#!/bin/sh\n"+farmEnv+"=1 exec '"+os.Args[0]+"' \"$@\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for shell, script := range map[string]string{
		"bash": "source <(farm completion bash)\nCOMP_WORDS=(farm job w) COMP_CWORD=2\n_farm\nprintf '%s\\n' \"${COMPREPLY[@]}\"\n" +
			"COMP_WORDS=(farm map '') COMP_CWORD=2\n_farm\necho ${#COMPREPLY[@]}\n",
		"zsh": "_describe() { print -l ${found%%:*} }\n_files() { print 0 }\ncompdef() { :; }\nsource <(farm completion zsh)\nwords=(farm job w) CURRENT=3\n_farm\n" +
			"words=(farm map '') CURRENT=3\n_farm\n",
		"fish": "farm completion fish | source\ncomplete -C 'farm job w' | string replace -r '\\t.*' ''\ncd " + t.TempDir() + "\ncount (complete -C 'farm map ')\n",
	} {
		t.Run(shell, func(t *testing.T) {
			if _, err := exec.LookPath(shell); err != nil && os.Getenv("FARM_TEST_TOOLS") != "required" {
				t.Skip("needs " + shell)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			args := map[string][]string{"bash": {"--norc"}, "zsh": {"-f"}, "fish": {"--no-config"}}[shell]
			cmd := exec.CommandContext(ctx, shell, append(args, "-c", script)...)
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "FARM_ADDR=", "HOME="+dir)
			cmd.Dir = dir
			out, err := cmd.Output()
			if string(out) != "wait\n0\n" {
				t.Errorf("%q, %v", out, err)
			}
		})
	}
}

// Bash splits a word at ':' and '@', and replaces only its end.
func TestBashCompletesIDsWithMarks(t *testing.T) {
	tier.Nightly(t)
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("needs bash")
	}
	script := farmCommand(t.Context(), t, nil, "", "completion", "bash").out + `farm() { printf '%sample\tqueued\n' "$5"; }
COMP_WORDS=(farm task show mail : ann @ ex) COMP_CWORD=7; _farm farm @ex; echo "${COMPREPLY[@]}"
COMP_WORDS=(farm task show mail :) COMP_CWORD=4; _farm farm ''; echo "${COMPREPLY[@]}"`
	if out, err := exec.CommandContext(t.Context(), "bash", "--norc", "-c", script).CombinedOutput(); string(out) != "@example\nample\n" {
		t.Errorf("%q, %v", out, err)
	}
}
