package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNameThatTheSystemLacksIsReported(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"sys.go":  "package sys\nfunc Open() { unchecked() }",
		"good.go": "package p\nimport \"sys\"\nfunc f() { sys.Open() }",
		"bad.go":  "package p\nimport \"sys\"\nfunc f() { sys.Flock() }",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	check := func(file string) error {
		return checkAll(strings.NewReader(fmt.Sprintf(`{"ImportPath": "sys", "Dir": %q, "GoFiles": ["sys.go"]}
			{"ImportPath": "p", "Dir": %[1]q, "GoFiles": [%q], "Module": {"Main": true}}`, dir, file)))
	}
	if err := check("good.go"); err != nil {
		t.Error(err)
	}
	if err := check("bad.go"); err == nil || !strings.Contains(err.Error(), "undefined: sys.Flock") {
		t.Error(err)
	}
	if checkAll(strings.NewReader("")) == nil {
		t.Error("an empty list passes")
	}
}
