package main

import (
	"fmt"
	"strings"
	"testing"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/manual"
	"farm/internal/testutil/tier"
)

// The tests in tools/dist format the page with man.
func TestManualHasAllVerbsAndFlags(t *testing.T) {
	tier.Nightly(t)
	page := farmCommand(t.Context(), t, nil, "", "manual").out
	examples := manual.Examples()
	for path, verb := range verbsByPath(allCommands(), "") {
		_, section, _ := strings.Cut(page, `.SS "farm `+manual.RoffText(path)+`"`)
		section, _, _ = strings.Cut(section, "\n.S")
		want := []string{verb.Usage[1:]}
		for _, e := range examples[path] {
			want = append(want, e.Comment, e.Line)
		}
		for _, f := range verb.VisibleFlags() {
			want = append(want, cmdline.Dashed(f.Names()[0]))
		}
		for _, text := range want {
			if !strings.Contains(section, manual.RoffText(text)) {
				t.Errorf("farm %s lacks %q", path, text)
			}
		}
	}
	for _, g := range groups {
		if want := fmt.Sprintf(".SH \"COMMANDS: %s\"\n.SS \"farm %s\"", strings.ToUpper(g.title), strings.Fields(g.commands)[0]); !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if strings.Contains(page, "__complete") || strings.Contains(page, manual.RoffText("--local-folder")) {
		t.Error("the page has a hidden verb or flag")
	}
}
