package kinds

import (
	"slices"
	"strings"
	"testing"
)

func TestGrants(t *testing.T) {
	for _, text := range []string{"network", "read:data", "write:a.b-c_1"} {
		g, err := ParseGrant(text)
		if back, ok := GrantOf(g.Capability()); err != nil || !ok || back.String() != text {
			t.Errorf("%s: %v, %v", text, back, err)
		}
	}
	for _, text := range []string{"", "network:", "network:a", "read", "read:", "read:..", "read:.a", "write:a/b", "read:a=b", "run:a", "read:" + strings.Repeat("a", MaxFolderName+1)} {
		if g, err := ParseGrant(text); err == nil {
			t.Errorf("%q is %v", text, g)
		}
	}
	needs, err := GrantNeeds([]string{"write:a", "network", "read:a", "read:b", "network"})
	if want := []string{"grant:network", "grant:read:b", "grant:write:a"}; err != nil || !slices.Equal(needs, want) {
		t.Errorf("%q, %v", needs, err)
	}
}

func TestParseAllowed(t *testing.T) {
	if got, err := ParseAllowed([]string{"programs", "commands", "program"}); err != nil || !slices.Equal(got, []Name{Command, Program}) {
		t.Errorf("%q, %v", got, err)
	}
	for _, word := range []string{"", "s", "cells", "handlers", "all"} {
		if got, err := ParseAllowed([]string{word}); err == nil {
			t.Errorf("%q is %q", word, got)
		}
	}
}
