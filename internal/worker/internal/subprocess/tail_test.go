package subprocess

import (
	"strings"
	"testing"
)

func TestTailOfStandardError(t *testing.T) {
	for written, want := range map[string]string{
		"\n":                                "",
		"a\r\n10%\r20%\r\n\xff\n":           "; standard error:\n    a\n    20%\n    \ufffd",
		strings.Repeat("x\n", 50) + "end\n": "; the end of standard error:" + strings.Repeat("\n    x", tailLines-1) + "\n    end",
		strings.Repeat("é", 9000) + "!":     "; the end of standard error:\n    " + strings.Repeat("é", tailBytes/2-1) + "!",
	} {
		var last Tail
		last.Add([]byte(written[:1]))
		last.Add([]byte(written[1:]))
		if got := last.Text(); got != want {
			t.Errorf("%.40q: %.80q", written, got)
		}
	}
}
