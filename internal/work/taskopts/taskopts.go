// Package taskopts defines the options of a task: when and where it runs, and how often.
// Clients, handlers and cells use the same options. Table has a row for each. This package
// checks, copies, compares and shows the options by these rows, and fills in the defaults.
// Each struct that carries an option has a field with the name of its row.
//
// Some options travel in the context of a request instead, because only farm's own interfaces set
// them: that the caller waits, the default engine, and that the code has been checked.
//
// The package never contacts the farm. Only the farm can check options that depend on its
// state, for example whether a dependency exists.
package taskopts

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// Defaults for the wait before a retry.
const (
	DefaultBackoff = time.Second
	// DefaultBackoffMax is the default of the longest wait. If Backoff is more than a
	// sixteenth of it, the longest wait is 16 times Backoff instead, up to MaxBackoff.
	DefaultBackoffMax = 5 * time.Minute
	defaultDoublings  = 4
)

// Limits of the tasks that one task submits. They are checked at the time of the
// submission.
const (
	MaxSubmissions     = 500     // number of tasks
	MaxSubmissionBytes = 1 << 20 // total size of the tasks with their options
	// MaxMessages replaces MaxSubmissions for the messages of a task outside a job, so that a
	// broadcast reaches a large group.
	MaxMessages = 2000
)

// Limits of options. The farm enforces them too.
const (
	MaxRetries = 1000
	MaxAhead   = 366 * 24 * time.Hour // timeout and expected duration
	MaxHorizon = 100 * MaxAhead       // from now to a start time or deadline
	MaxBackoff = 24 * time.Hour       // wait before a retry
	MaxKeep    = 90 * 24 * time.Hour  // retention of a finished task
)

// Error is an invalid option.
type Error struct{ Option, Reason string }

func (e *Error) Error() string { return e.Option + ": " + e.Reason }

func optionError(option, f string, a ...any) error { return &Error{option, fmt.Sprintf(f, a...)} }

// Check returns an *Error if an option is invalid. It does not contact the farm.
func (o *Values) Check() error {
	if err := o.checkLimits(); err != nil {
		return err
	}
	switch {
	case o.Within > 0 && !o.Deadline.IsZero():
		return optionError("Within", "set either Within or Deadline")
	case o.Delay > 0 && !o.At.IsZero():
		return optionError("At", "set either At or Delay")
	case o.AfterWhen != "" && len(o.After) == 0:
		return optionError("AfterWhen", "it needs at least one task in After")
	case o.AfterWhen != "" && o.AfterWhen != "all" && o.AfterWhen != "any" && o.AfterWhen != "finished":
		return optionError("AfterWhen", "%q is unknown: use all, any or finished", o.AfterWhen)
	}
	for k, v := range o.Labels {
		if err := kinds.CheckLabel(k, v); err != nil {
			return optionError("Labels", "%v", err)
		}
	}
	return cmp.Or(checkDate("At", o.At), checkDate("Deadline", o.Deadline), o.Unique.check())
}

// SubtaskDelay returns the delay that a subtask gets. A negative delay, as time.Until returns it
// after an outage, means "now". It becomes the shortest delay instead of none, so that a message
// stays a timer: only a chain of timers may be endless.
func SubtaskDelay(asked time.Duration) time.Duration {
	if asked < 0 {
		return time.Nanosecond
	}
	return asked
}

// CheckLimits returns an *Error if a number or duration is outside the limits of its option. task
// is as for Of.
func CheckLimits(task any) error { return Of(task).checkLimits() }

func (o *Values) checkLimits() error {
	for i := range Table {
		row, f := o.field(i)
		if f.CanInt() && (f.Int() < row.Least || f.Int() > row.Most) {
			as := func(n int64) reflect.Value { return reflect.ValueOf(n).Convert(f.Type()) }
			return optionError(row.Name, "%v is out of range: use %v to %v", as(f.Int()), as(row.Least), as(row.Most))
		}
	}
	return o.checkResources()
}

// CheckSchedule returns an *Error if an option is set that the task of a schedule cannot have.
func (o *Values) CheckSchedule() error {
	for i := range Table {
		row, f := o.field(i)
		if row.NoSchedule && !f.IsZero() && (f.Kind() != reflect.Slice || f.Len() > 0) {
			return optionError(row.Name, "the task of a schedule cannot have this option")
		}
	}
	return nil
}

// checkDate refuses the times that a request cannot hold. The farm checks the others with its
// calendar.
func checkDate(option string, t time.Time) error {
	if t.IsZero() || !t.Before(time.Unix(0, 0)) && t.Before(time.Unix(0, math.MaxInt64)) {
		return nil
	}
	return optionError(option, "%s is out of range: use a time after 1970 and at most %d days ahead", t.Format(time.RFC3339), MaxHorizon/(24*time.Hour))
}

func (u *UniqueKey) check() error {
	hasBoth := u.For > 0 && u.While != ""
	hasKnownWhile := u.While == "" || u.While == "queued" || u.While == "running"
	switch {
	case u.Key == "" && *u != (UniqueKey{}):
		return optionError("Unique", "the key is missing")
	case u.For < 0 || hasBoth || !hasKnownWhile:
		return optionError("Unique", "set either While to queued or running, or For to a positive duration")
	}
	return nil
}

// A request has Unique, Labels and Resources in other forms.
var (
	toRequest   = NewCopier[api.Submit, Values]("Unique", "Resources")
	fromRequest = NewCopier[Values, api.Submit]("Unique", "Resources")
)

// FillRequest checks the options and writes them to a request, with the defaults filled in.
// It returns the error of Check.
func (o *Values) FillRequest(s *api.Submit) error {
	if err := o.Check(); err != nil {
		return err
	}
	toRequest.Copy(s, o)
	first, most := o.backoffRange()
	s.Backoff, s.BackoffMax = int64(first), int64(most)
	s.Timeout, s.Needs, s.Resources = int64(o.timeout()), kinds.LabelCapabilities(o.Labels), Counts[uint32](o.Resources)
	if u := o.Unique; u.Key != "" {
		s.Unique = &api.Unique{Key: u.Key, While: u.While, Period: int64(u.For)}
		if u.For == 0 {
			s.Unique.While = cmp.Or(u.While, "running")
		}
	}
	return nil
}

// backoffRange returns the wait before the first retry and the longest wait.
func (o *Values) backoffRange() (first, most time.Duration) {
	if o.Retries == 0 || o.Backoff < 0 {
		return 0, 0
	}
	first = cmp.Or(o.Backoff, DefaultBackoff)
	if o.BackoffMax > 0 || first >= MaxBackoff {
		return first, max(first, o.BackoffMax)
	}
	return first, max(DefaultBackoffMax, min(first<<defaultDoublings, MaxBackoff))
}

// FromRequest returns the options in a request. It is the inverse of FillRequest.
func FromRequest(s *api.Submit) (o Values) {
	if s == nil {
		return o
	}
	fromRequest.Copy(&o, s)
	o.Resources = Counts[int](s.Resources)
	if labels, _ := kinds.SplitCapabilities(s.Needs); len(labels) > 0 {
		o.Labels = labels
	}
	if u := s.GetUnique(); u != nil {
		o.Unique = UniqueKey{Key: u.Key, While: u.While, For: time.Duration(u.Period)}
	}
	if o.Retries > 0 && o.Backoff == 0 {
		o.Backoff = -1 // a request has the default filled in, so its 0 means no wait
	}
	return o
}

// maxDerivedBytes is the maximum length of a child ID after the ID of the first ancestor.
const maxDerivedBytes = 40

// ChildID returns the default ID of the nth task that a task submits. Each attempt of the
// parent gets the same IDs. They contain a '/', which client IDs cannot contain. They begin
// with the ID of the first ancestor. If the rest becomes too long, a hash replaces it.
func ChildID(parent string, n int) string {
	root, rest, _ := strings.Cut(parent, "/")
	if rest != "" {
		rest += "/"
	}
	rest += strconv.Itoa(n)
	if len(rest) > maxDerivedBytes {
		sum := sha256.Sum256([]byte(parent + "/" + strconv.Itoa(n)))
		rest = strings.ToLower(base32.StdEncoding.EncodeToString(sum[:15]))
	}
	return root + "/" + rest
}

// ChildPrefix lets a caller predict the results of ChildID. Each child with a number up to count
// has the prefix and that number as its ID. Later children can have a hash in their IDs.
func ChildPrefix(parent string) (prefix string, count int) {
	const enoughDigits = 9
	root, rest, _ := strings.Cut(parent, "/")
	if rest != "" {
		rest += "/"
	}
	// count is the greatest number whose digits still fit: 9, 99, 999 and so on.
	for range min(maxDerivedBytes-len(rest), enoughDigits) {
		count = 10*count + 9
	}
	return root + "/" + rest, count
}
