package view

import (
	"strings"
	"testing"

	"farm/tasks"
)

func TestRepairHearsOfBufferedMessages(t *testing.T) {
	for messages, want := range []bool{false, true} {
		got := otherCodeWarning(&tasks.Loop{ID: "heat", State: tasks.Failed, Rounds: 9, Messages: messages})
		if strings.Contains(got, "waits behind them") != want {
			t.Errorf("with %d messages, the warning is %q", messages, got)
		}
	}
}
