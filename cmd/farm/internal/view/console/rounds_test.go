package console

import (
	"testing"
	"time"

	"farm/tasks"
)

func TestRoundMeter(t *testing.T) {
	var meter RoundMeter
	start := time.Unix(1e9, 0)
	for _, row := range []struct {
		second, done, running int
		value, want           string
	}{
		{0, 500, 0, "", ""}, // earlier rounds have no known time
		{1, 510, 0, "0.000123456", "value 0.0001235"},
		{2, 530, 0, "1234567", "20/s, 24s left, value 1234567"},
		{3, 530, 0, "NaN", "20/s, 24s left, value NaN"},
		{11, 530, 711, "", "20/s, 15s left"},
		{21, 530, 761, "", "5.0/s, 48s left"},
		{22, 530, 531, `"a very long text indeed"`, `value "a very long te…`},
		{23, 530, 541, "", ""},
		{24, 530, 551, "", "10/s, 45s left"},
	} {
		l := &tasks.Loop{Rounds: 1000, Done: row.done, RunningRound: row.running, Value: row.value}
		if got := meter.Figures(l, start.Add(time.Duration(row.second)*time.Second)); got != row.want {
			t.Errorf("second %d: got %q, want %q", row.second, got, row.want)
		}
	}
}
