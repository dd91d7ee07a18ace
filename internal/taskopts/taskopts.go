// Package taskopts defines the options of a task: when and where it runs, and how often.
// Clients, handlers and cells use the same options. This package checks them and fills in
// the defaults. Only the farm can check options that depend on its state, for example
// whether a dependency exists.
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

	"farm/api"
	"farm/internal/label"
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
)

// Limits of options. The farm enforces them too.
const (
	MaxRetries = 1000
	MaxAhead   = 366 * 24 * time.Hour // latest time, counted from now
	MaxBackoff = 24 * time.Hour       // wait before a retry
	MaxKeep    = 90 * 24 * time.Hour  // retention of a finished task
)

// Values are the options of one task. Zero values mean the defaults.
type Values struct {
	Timeout    time.Duration // for one attempt
	Delay      time.Duration // before the task can start
	At         time.Time     // earliest start, instead of Delay
	Deadline   time.Time     // the task fails if it has not ended by then
	Within     time.Duration // the same as Deadline, relative to the submission
	Retries    int
	Backoff    time.Duration // wait before the first retry; 0: DefaultBackoff; negative: none
	BackoffMax time.Duration // longest wait; 0: see DefaultBackoffMax
	Priority   int
	Queue      string
	Key        string
	Unique     UniqueKey
	After      []string // IDs of tasks that must end before
	AfterWhen  string   // "all", "any" or "finished"; empty: "all"
	Keep       time.Duration
	Labels     map[string]string // the worker must have them
}

// UniqueKey is a unique key: only one task can hold it at a time.
type UniqueKey struct {
	Key   string
	While string        // "queued" or "running"; empty: "running", unless For is given
	For   time.Duration // holds the key for this time after the submission
}

// Error is an invalid option.
type Error struct{ Option, Reason string }

func (e *Error) Error() string { return e.Option + ": " + e.Reason }

func optionError(option, f string, a ...any) error { return &Error{option, fmt.Sprintf(f, a...)} }

// Check returns an *Error if an option is invalid. It does not contact the farm.
func (o *Values) Check() error {
	if err := checkLimits(reflect.ValueOf(o).Elem(), optionsFields); err != nil {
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
		if err := label.Check(k, v); err != nil {
			return optionError("Labels", "%v", err)
		}
	}
	return cmp.Or(checkDate("At", o.At), checkDate("Deadline", o.Deadline), o.Unique.check())
}

// checkDate refuses the times that a request cannot hold. The farm checks the others with its calendar.
func checkDate(option string, t time.Time) error {
	if t.IsZero() || !t.Before(time.Unix(0, 0)) && t.Before(time.Unix(0, math.MaxInt64)) {
		return nil
	}
	return optionError(option, "%s is out of range: use a time after 1970 and at most %d days ahead", t.Format(time.RFC3339), MaxAhead/(24*time.Hour))
}

func (u *UniqueKey) check() error {
	switch {
	case u.Key == "" && *u != (UniqueKey{}):
		return optionError("Unique", "the key is missing")
	case u.For < 0 || u.For > 0 && u.While != "" || u.While != "" && u.While != "queued" && u.While != "running":
		return optionError("Unique", "set either While to queued or running, or For to a positive duration")
	}
	return nil
}

// FillRequest checks the options and writes them to a request, with the defaults filled in.
// It returns the error of Check.
func (o *Values) FillRequest(s *api.Submit) error {
	if err := o.Check(); err != nil {
		return err
	}
	s.Timeout, s.Delay, s.Retries, s.Priority = int64(o.Timeout), int64(o.Delay), uint32(o.Retries), int32(o.Priority)
	s.At, s.Deadline, s.Within, s.Keep = toNanos(o.At), toNanos(o.Deadline), int64(o.Within), int64(o.Keep)
	first, most := o.backoffRange()
	s.Backoff, s.BackoffMax = int64(first), int64(most)
	s.Queue, s.Key, s.Needs = o.Queue, o.Key, label.Capabilities(o.Labels)
	s.After, s.AfterWhen = o.After, o.AfterWhen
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
func FromRequest(s *api.Submit) Values {
	labels, _ := label.SplitCapabilities(s.GetNeeds())
	o := Values{Timeout: time.Duration(s.GetTimeout()), Delay: time.Duration(s.GetDelay()), At: fromNanos(s.GetAt()), Deadline: fromNanos(s.GetDeadline()),
		Within: time.Duration(s.GetWithin()), Retries: int(s.GetRetries()), Priority: int(s.GetPriority()), Backoff: time.Duration(s.GetBackoff()),
		BackoffMax: time.Duration(s.GetBackoffMax()), Queue: s.GetQueue(), Key: s.GetKey(), After: s.GetAfter(), AfterWhen: s.GetAfterWhen(),
		Keep: time.Duration(s.GetKeep()), Labels: labels}
	if u := s.GetUnique(); u != nil {
		o.Unique = UniqueKey{Key: u.Key, While: u.While, For: time.Duration(u.Period)}
	}
	if o.Retries > 0 && o.Backoff == 0 {
		o.Backoff = -1
	}
	return o
}

// toNanos converts a time for a message. 0 means no time.
func toNanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromNanos(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// Size estimates the size of the options in a message.
func (o *Values) Size() int {
	n := len(o.Queue) + len(o.Key) + len(o.Unique.Key)
	for _, id := range o.After {
		n += len(id)
	}
	for k, v := range o.Labels {
		n += len(k) + len(v)
	}
	return n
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
