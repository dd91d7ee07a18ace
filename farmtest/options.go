package farmtest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"farm"
	"farm/internal/work/names"
)

// The packages with a farm's checks of options are no part of programs. So this file repeats
// the checks, and a test compares the two.

const (
	day         = 24 * time.Hour
	year        = 366 * day
	maxHorizon  = 100 * year
	maxKeep     = 90 * day
	maxRetries  = 1000
	maxKeyBytes = 256
	maxAfter    = 100
)

// checkOptions returns an error if a farm would refuse the options of a subtask at the given time.
// It does not check what the task needs of its worker.
func checkOptions(t *farm.Task, now time.Time) error {
	return cmp.Or(
		checkNames(t),
		checkRange("Delay", max(t.Delay, 0), 0, maxHorizon),
		checkRange("Within", t.Within, 0, maxHorizon),
		checkDate("At", t.At, now),
		checkDate("Deadline", t.Deadline, now),
		checkRange("Timeout", t.Timeout, 0, year),
		checkRange("Keep", cmp.Or(t.Keep, maxKeep), time.Second, maxKeep),
		checkRange("Retries", t.Retries, 0, maxRetries),
		checkBackoff(t),
		checkRange("Priority", t.Priority, math.MinInt32, math.MaxInt32),
		checkRange("the length of Key", len(t.Key), 0, maxKeyBytes),
		checkAfter(t.After),
		checkUnique(t.Unique),
		checkCombinations(t))
}

func checkRange[T int | time.Duration](option string, value, least, most T) error {
	if value < least || value > most {
		return fmt.Errorf("%s: %v is out of range: use %v to %v", option, value, least, most)
	}
	return nil
}

func checkAfter(ids []string) error {
	if len(ids) > maxAfter {
		return fmt.Errorf("the task depends on %d tasks; the limit is %d: let one task wait for each group of up to %[2]d, and wait for those tasks", len(ids), maxAfter)
	}
	return nil
}

func checkDate(option string, at, now time.Time) error {
	inRange := at.Unix() >= 0 && at.Sub(now) <= maxHorizon
	if at.IsZero() || inRange {
		return nil
	}
	return fmt.Errorf("%s: %s is out of range: use a time after 1970 and at most %d days ahead",
		option, at.Format(time.RFC3339), maxHorizon/day)
}

func checkNames(t *farm.Task) error {
	if t.Queue != "" {
		if err := names.Name.Check("queue name", t.Queue); err != nil {
			return err
		}
	}
	if strings.Contains(t.ID, "/") { // it may contain the ID of its sender, which differs on a farm
		return nil
	}
	return names.ID.Check("task ID", t.ID)
}

func checkBackoff(t *farm.Task) error {
	if t.Retries == 0 || t.Backoff < 0 { // the task never waits
		return checkRange("BackoffMax", t.BackoffMax, 0, year)
	}
	return cmp.Or(checkRange("Backoff", t.Backoff, 0, day), checkRange("BackoffMax", t.BackoffMax, 0, day))
}

func checkUnique(u farm.Unique) error {
	switch {
	case u == farm.Unique{}:
		return nil
	case u.For != 0 && u.While != "", !slices.Contains([]string{"", "queued", "running"}, u.While):
		return errors.New("set either Unique.While to queued or running, or Unique.For to a positive duration")
	}
	return cmp.Or(checkRange("the length of Unique.Key", len(u.Key), 1, maxKeyBytes), checkRange("Unique.For", u.For, 0, year))
}

func checkCombinations(t *farm.Task) error {
	switch {
	case t.Within != 0 && !t.Deadline.IsZero():
		return errors.New("set either Within or Deadline")
	case t.Delay != 0 && !t.At.IsZero():
		return errors.New("set either At or Delay")
	case t.AfterWhen != "" && len(t.After) == 0:
		return errors.New("AfterWhen needs at least one task in After")
	case !slices.Contains([]string{"", "all", "any", "finished"}, t.AfterWhen):
		return fmt.Errorf("AfterWhen: %q is unknown: use all, any or finished", t.AfterWhen)
	}
	return nil
}
