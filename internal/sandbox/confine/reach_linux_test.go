//go:build linux && (amd64 || arm64)

package confine

import (
	"os"
	"path/filepath"
	"testing"
)

// New rules for each command would make short commands much slower.
func TestRulesFollowARenamedFolder(t *testing.T) {
	before := t.TempDir()
	after := filepath.Join(t.TempDir(), "renamed")
	watch, err := watchMounts()
	if err != nil {
		t.Fatal(err)
	}
	rules := CommandRules{access: Access{Own: []string{before}}, folders: identities([]string{before}), watch: watch}
	defer rules.Release()
	if err := os.Rename(before, after); err != nil {
		t.Fatal(err)
	}
	if !rules.Current(Access{Own: []string{after}}) && !watch.changed() { // another process can mount something
		t.Error("the renamed folder needs new rules")
	}
	if rules.Current(Access{Own: []string{t.TempDir()}}) {
		t.Error("another folder gets the same rules")
	}
}
