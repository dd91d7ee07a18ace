package slurm

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestReleaseDuringAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		outage, commandEnds time.Duration
		warnings            int
		isLeft              bool
	}{
		"no outage":                  {0, 0, 0, false},
		"while the command goes on":  {5 * time.Hour, 6 * time.Hour, 1, false},
		"shortly beyond the command": {time.Hour + lastReleaseTime/2, time.Hour, 1, false},
		"far beyond the command":     {time.Hour, 0, 1, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.commandEnds)
			defer cancel()
			began, warnings := time.Now(), 0
			release := func() error {
				if time.Since(began) < c.outage {
					return errors.New("the controller is away")
				}
				return nil
			}
			err := repeatRelease(ctx, "7", release, func(error) { warnings++ })
			if strings.Contains(fmt.Sprint(err), `"scancel 7"`) != c.isLeft {
				t.Errorf("%s: the result is %v", name, err)
			}
			if warnings != c.warnings {
				t.Errorf("%s: %d warnings", name, warnings)
			}
		})
	}
}
