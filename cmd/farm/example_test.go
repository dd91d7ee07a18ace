package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"farm/cmd/farm/internal/cli/manual"
	"farm/internal/testutil/tier"
)

func TestExampleWritesTheFilesThatItNeeds(t *testing.T) {
	tier.Nightly(t)
	fileName := regexp.MustCompile(`\w+\.(go|jsonl|csv|awk|sh)\b|\./bank`)
	list := farmCommand(t.Context(), t, nil, "", "example").out
	for _, name := range manual.ExampleNames() {
		t.Chdir(t.TempDir())
		r := farmCommand(t.Context(), t, nil, "", "example", name)
		script, _ := os.ReadFile("run.sh")
		needed := fileName.FindAllString(r.out+string(script), -1)
		if r.code != 0 || len(needed) == 0 || !strings.Contains(list, name) {
			t.Fatalf("%s: %+v, in the list %q", name, r, list)
		}
		for _, file := range needed {
			if _, err := os.Stat(file); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		farmCommand(t.Context(), t, nil, "", "example", name).check(t, 0, r.out, r.err)
	}
}

func TestExampleReplacesNothing(t *testing.T) {
	tier.Nightly(t)
	t.Chdir(t.TempDir())
	os.WriteFile("wordcount.go", []byte("mine"), 0o600)
	for name, code := range map[string]int{"wordcount": exitRefused, "../pi": exitUsage} {
		if r := farmCommand(t.Context(), t, nil, "", "example", name); r.code != code || !strings.Contains(r.err, "wordcount") {
			t.Errorf("%s: %+v", name, r)
		}
	}
	if files, _ := os.ReadDir("."); len(files) != 1 || !fileHas("wordcount.go", []byte("mine")) {
		t.Errorf("the folder has changed: %v", files)
	}
}
