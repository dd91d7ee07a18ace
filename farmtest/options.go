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

// This file repeats a farm's checks of the options of a task, and a test compares the two. An
// import would add those packages to the source that farm compiles into the programs of users.

const (
	day         = 24 * time.Hour
	year        = 366 * day
	maxHorizon  = 100 * year // how far in the future a start or a deadline can be
	maxKeep     = 90 * day
	maxRetries  = 1000
	maxKeyBytes = 256
	maxAfter    = 100 // number of tasks on which a task can depend
)

// checkOptions returns an error if a farm would refuse the options of a subtask at the given time.
// It does not check what the task needs of its worker.
func checkOptions(task *farm.Task, now time.Time) error {
	return cmp.Or(
		checkNames(task),
		checkRange("Delay", max(task.Delay, 0), 0, maxHorizon), // a negative delay means none
		checkRange("Within", task.Within, 0, maxHorizon),
		checkDate("At", task.At, now),
		checkDate("Deadline", task.Deadline, now),
		checkRange("Timeout", task.Timeout, 0, year),
		checkRange("Keep", cmp.Or(task.Keep, maxKeep), time.Second, maxKeep), // 0 means the default
		checkRange("Retries", task.Retries, 0, maxRetries),
		checkBackoff(task),
		checkRange("Priority", task.Priority, math.MinInt32, math.MaxInt32),
		checkRange("the length of Key", len(task.Key), 0, maxKeyBytes),
		checkAfter(task.After),
		checkUnique(task.Unique),
		checkCombinations(task))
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

func checkNames(task *farm.Task) error {
	if task.Queue != "" {
		if err := names.Name.Check("queue name", task.Queue); err != nil {
			return err
		}
	}
	// An ID with a slash may be derived from the ID of its sender. That ID has another form on a
	// farm, so a check here would prove nothing.
	if strings.Contains(task.ID, "/") {
		return nil
	}
	return names.ID.Check("task ID", task.ID)
}

func checkBackoff(task *farm.Task) error {
	if task.Retries == 0 || task.Backoff < 0 { // the task never waits between attempts
		return checkRange("BackoffMax", task.BackoffMax, 0, year)
	}
	return cmp.Or(checkRange("Backoff", task.Backoff, 0, day), checkRange("BackoffMax", task.BackoffMax, 0, day))
}

func checkUnique(u farm.Unique) error {
	if u == (farm.Unique{}) {
		return nil
	}
	hasBoth := u.For != 0 && u.While != ""
	isKnownWhile := slices.Contains([]string{"", "queued", "running"}, u.While)
	if hasBoth || !isKnownWhile {
		return errors.New("set either Unique.While to queued or running, or Unique.For to a positive duration")
	}
	return cmp.Or(checkRange("the length of Unique.Key", len(u.Key), 1, maxKeyBytes), checkRange("Unique.For", u.For, 0, year))
}

func checkCombinations(task *farm.Task) error {
	switch {
	case task.Within != 0 && !task.Deadline.IsZero():
		return errors.New("set either Within or Deadline")
	case task.Delay != 0 && !task.At.IsZero():
		return errors.New("set either At or Delay")
	case task.AfterWhen != "" && len(task.After) == 0:
		return errors.New("AfterWhen needs at least one task in After")
	case !slices.Contains([]string{"", "all", "any", "finished"}, task.AfterWhen):
		return fmt.Errorf("AfterWhen: %q is unknown: use all, any or finished", task.AfterWhen)
	}
	return nil
}
