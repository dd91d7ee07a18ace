package slurm

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/command/batch"
)

func TestWarning(t *testing.T) {
	t.Setenv("SBATCH_SIGNAL", "B:INT@1")
	for _, c := range []struct {
		given, submitted string
		want             batch.Warning
	}{
		{"--signal=USR1@300 -c 2", "-c 2 --signal=28@300", batch.Warning{Signal: int(syscall.SIGUSR1), Lead: 5 * time.Minute}},
		{"--signal B:sigterm -c 2", "-c 2 --signal=28@60", batch.Warning{Signal: 15, Lead: time.Minute, ToScript: true}},
		{"--signal=B:1 --signal=RB:12@0", "--signal=R:28@0", batch.Warning{Signal: 12, ToScript: true}},
		{"-c 2", "-c 2 --signal=28@1", batch.Warning{Signal: 2, Lead: time.Second, ToScript: true}},
		{"--signal=KILL", "--signal=KILL", batch.Warning{}},
		{"--signal=USR3", "--signal=USR3", batch.Warning{}},
		{"--signal=99@x", "--signal=99@x", batch.Warning{}},
	} {
		got, submitted := Options(strings.Fields(c.given)).Warning()
		_, value, _ := strings.Cut(got.Variable(), "=")
		if batch.ReadWarning(value) != c.want || strings.Join(submitted, " ") != c.submitted {
			t.Errorf("%s: the worker gets %q, and Slurm %q", c.given, value, submitted)
		}
	}
}
