package command

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
)

// valuesOf returns all values that a variable has in env.
func valuesOf(env []string, name string) (values []string) {
	for _, v := range env {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

func TestCommandsInheritOnlySearchPathsAndNamedVariables(t *testing.T) {
	usual := []string{"PATH", "LD_LIBRARY_PATH", "PYTHONPATH", "R_LIBS", "PERL5LIB", "CLASSPATH", "VIRTUAL_ENV", "CONDA_PREFIX", "CPATH"}
	others := []string{"AWS_SECRET_ACCESS_KEY", "VAULT_TOKEN_PATH", "CONDA_TOKEN", "SSH_AUTH_SOCK", "https_proxy", "LD_PRELOAD", "TZ", "LANG"}
	defaults := map[string][]string{"TZ": {"UTC"}, "LANG": {"C.UTF-8"}}
	all := slices.Concat(usual, others)
	for _, name := range all {
		t.Setenv(name, "/a b:="+name)
	}
	for seed := range seeds.Range(20, 200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var passed []string
		for range r.IntN(6) {
			passed = append(passed, all[r.IntN(len(all))])
		}
		env := commonVariables(Config{Passed: passed})
		for _, name := range all {
			want := defaults[name]
			if slices.Contains(usual, name) || slices.Contains(passed, name) {
				want = []string{"/a b:=" + name}
			}
			if got := valuesOf(env, name); !slices.Equal(got, want) {
				t.Fatalf("with %q, %s is %q, want %q", passed, name, got, want)
			}
		}
	}
}

func TestEmptyPathHasADefault(t *testing.T) {
	t.Setenv("PATH", "")
	if got := valuesOf(commonVariables(Config{}), "PATH"); !slices.Equal(got, []string{"/usr/local/bin:/usr/bin:/bin"}) {
		t.Errorf("PATH is %q", got)
	}
}

func TestCheckPassed(t *testing.T) {
	for list, want := range map[string]string{
		"LM_LICENSE_FILE https_proxy TZ":  "<nil>",
		"KEY=hunter2":                     "only the name",
		"OMPI_*":                          "only the name",
		"A FARM_WORKER_TOKEN":             "can contain tokens",
		"HOME":                            "for each run",
		"OMP_NUM_THREADS":                 "for each run",
		"CUDA_VISIBLE_DEVICES":            "for each run",
		strings.Repeat("A ", maxPassed+1): "the limit is 256",
	} {
		if got := fmt.Sprint(CheckPassed(strings.Fields(list))); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%.40s: %s, want %s", list, got, want)
		}
	}
}
