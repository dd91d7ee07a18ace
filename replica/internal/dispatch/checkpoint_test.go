package dispatch

import (
	"slices"
	"testing"
	"time"
)

// Many workers save the largest checkpoint at the same moment, and each repeats its request when it
// was told to.
func TestCheckpointPace(t *testing.T) {
	const workers, size = 400, 1 << 20
	var p checkpointPace
	start := time.Unix(1, 0)
	due, requests, admitted := slices.Repeat([]time.Duration{0}, workers), 0, 0
	var now time.Duration
	for ; len(due) > 0; requests++ {
		now, due = due[0], due[1:]
		if wait := p.admit(size, start.Add(now)); wait > 0 {
			due = append(due, now+wait)
			slices.Sort(due)
		} else {
			admitted++
			if float64(admitted-1)*size > (now+checkpointLead).Seconds()*CheckpointRate {
				t.Fatalf("%d checkpoints are admitted after %v", admitted, now)
			}
		}
	}
	if ideal := workers * size * time.Second / CheckpointRate; now > ideal+time.Second || requests > 2*workers {
		t.Errorf("%d requests took %v, and the rate allows %v", requests, now, ideal)
	}
}
