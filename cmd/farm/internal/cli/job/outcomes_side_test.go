package job

import (
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
)

func TestNoticeHidesNoWarning(t *testing.T) {
	const warning = "warning: an input has changed the folder of its whole allocation, /local/"
	var messages strings.Builder
	r := &resultFile{io: &console.Streams{Err: &messages}}
	for _, notice := range []string{"", "no sandbox on lab1", "no sandbox on lab2", warning + "7", "", warning + "8"} {
		r.tellNotice(notice)
	}
	if got, want := messages.String(), "farm: no sandbox on lab1\nfarm: "+warning+"7\n"; got != want {
		t.Errorf("the messages are %q, want %q", got, want)
	}
}
