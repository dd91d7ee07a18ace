package main

import (
	"strings"
	"testing"
)

// The tests in tools/dist format the page with man.
func TestManualHasAllVerbsAndFlags(t *testing.T) {
	page := farmCommand(t.Context(), t, nil, "", "manual").out
	for path, verb := range verbsByPath((&app{}).cli(nil).Commands, "") {
		_, section, _ := strings.Cut(page, `.SS "farm `+roffText(path)+`"`)
		section, _, _ = strings.Cut(section, "\n.S")
		want := append([]string{verb.Usage[1:]}, examples[path]...)
		for _, f := range verb.Flags {
			want = append(want, dashed(f.Names()[0]))
		}
		for _, text := range want {
			if !strings.Contains(section, roffText(text)) {
				t.Errorf("farm %s lacks %q", path, text)
			}
		}
	}
	if strings.Contains(page, "__complete") {
		t.Error("the page has a hidden verb")
	}
}

func TestRoffText(t *testing.T) {
	if got, want := roffText(`.farm -o '\n' …`), `\&.farm \-o \(aq\en\(aq \[u2026]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
