package stdlog

import (
	"log"
	"regexp"
	"testing"

	"farm/replica/internal/consensus/internal/stdlog/testdata/early"
)

func TestSettingsOfTheProgramRemain(t *testing.T) {
	early.Output.Reset()
	log.Print("open")
	if got := early.Output.String(); !regexp.MustCompile(`^shop: stdlog_test.go:\d+: open\n$`).MatchString(got) {
		t.Errorf("the log is %q", got)
	}
}
