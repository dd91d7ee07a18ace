package scheduler

import (
	"os"
	"strings"
	"testing"
)

func TestEachCheckDecidesEachKind(t *testing.T) {
	for check, cells := range lastingChecks {
		for kind, level := range cells {
			if level == 0 || lastingNouns[kind] == "" {
				t.Errorf("check %d has no cell for the kind %d (%s)", check, kind, lastingNouns[kind])
			}
		}
	}
	source, err := os.ReadFile("lasting.go")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(source), " exempt,\n") {
		t.Error("an exempt cell lacks its reason")
	}
}
