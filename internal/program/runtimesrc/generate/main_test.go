package main

import (
	"bytes"
	"testing"

	"farm/internal/program/runtimesrc"
)

func TestArchiveIsCurrent(t *testing.T) {
	want, err := collect("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	have, err := runtimesrc.Current.Files(runtimesrc.Placeholder)
	if err != nil || len(have) != len(want) {
		t.Errorf("the archive has %d files instead of %d (%v): run go generate ./internal/program/runtimesrc", len(have), len(want), err)
	}
	for name, source := range want {
		if !bytes.Equal(have[name], source) {
			t.Errorf("%s has changed: run go generate ./internal/program/runtimesrc", name)
		}
	}
}
