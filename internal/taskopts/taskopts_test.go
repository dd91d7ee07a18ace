package taskopts

import (
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"farm/api"
)

// TestDerivedIDs checks that child IDs are different, begin with the ID of the first
// ancestor, and have a limited length.
func TestDerivedIDs(t *testing.T) {
	seen := map[string]bool{}
	for _, root := range []string{"a", strings.Repeat("x", 128)} {
		id := root
		for i := range 300 {
			id = ChildID(id, i%3+1)
			if seen[id] || !strings.HasPrefix(id, root+"/") || len(id) > len(root)+1+maxDerivedBytes {
				t.Fatalf("%s after %d", id, i)
			}
			seen[id] = true
		}
	}
	if a, b := ChildID("a/1", 2), ChildID("a/1", 2); a != b || a != "a/1/2" {
		t.Errorf("%s and %s", a, b)
	}
}

// TestPutAndGet checks that FromRequest returns the options that FillRequest wrote, with
// the defaults filled in.
func TestPutAndGet(t *testing.T) {
	full := Values{Timeout: time.Second, Delay: time.Minute, Deadline: time.Unix(99, 5).UTC(), Retries: 3, Backoff: time.Second, BackoffMax: time.Hour,
		Priority: -2, Queue: "q", Key: "k", Unique: UniqueKey{Key: "u", While: "queued"}, After: []string{"a", "a/1"}, AfterWhen: "any", Keep: time.Hour,
		Labels: map[string]string{"gpu": "1"}}
	at := Values{At: time.Unix(7, 0).UTC(), Within: time.Minute, Unique: UniqueKey{Key: "u", For: time.Hour}, Labels: map[string]string{}}
	none := Values{Retries: 1, Backoff: -1, Labels: map[string]string{}}
	for i, o := range []Values{full, at, none} {
		var s api.Submit
		if err := o.FillRequest(&s); err != nil {
			t.Fatal(err)
		}
		if got := FromRequest(&s); !reflect.DeepEqual(got, o) {
			t.Errorf("%d: got\n%+v\nwant\n%+v", i, got, o)
		}
	}
	var s api.Submit
	if err := (&Values{Retries: 1, Unique: UniqueKey{Key: "u"}}).FillRequest(&s); err != nil || s.Backoff != int64(DefaultBackoff) || s.BackoffMax != int64(DefaultBackoffMax) || s.Unique.While != "running" {
		t.Errorf("defaults: %v, %v", &s, err)
	}
}

// TestBadOptions checks that the error for an invalid option contains its name.
func TestBadOptions(t *testing.T) {
	for name, o := range map[string]Values{
		"Timeout": {Timeout: -1}, "Delay": {Delay: -1}, "Within": {Within: -1}, "BackoffMax": {BackoffMax: -1}, "Keep": {Keep: -1},
		"Retries": {Retries: -1}, "Priority": {Priority: 1 << 40}, "Within ": {Within: 1, Deadline: time.Unix(1, 0)}, "At": {Delay: 1, At: time.Unix(1, 0)},
		"AfterWhen": {AfterWhen: "any"}, "AfterWhen ": {After: []string{"a"}, AfterWhen: "some"}, "Labels": {Labels: map[string]string{"a b": "c"}},
		"Unique": {Unique: UniqueKey{While: "queued"}}, "Unique ": {Unique: UniqueKey{Key: "k", While: "ever"}}, "Unique  ": {Unique: UniqueKey{Key: "k", For: -1}},
	} {
		e, ok := errors.AsType[*Error](o.FillRequest(&api.Submit{}))
		if !ok || e.Option != strings.TrimSpace(name) {
			t.Errorf("%s: %v", name, e)
		}
	}
}

// TestBackoffMax checks that the wait doubles at least four times if no longest wait is
// given.
func TestBackoffMax(t *testing.T) {
	for _, c := range []struct{ first, most, want time.Duration }{
		{0, 0, 5 * time.Minute},
		{time.Second, 0, 5 * time.Minute},
		{10 * time.Minute, 0, 160 * time.Minute},
		{10 * time.Minute, 5 * time.Minute, 10 * time.Minute},
		{10 * time.Minute, time.Hour, time.Hour},
		{2 * time.Hour, 0, MaxBackoff},
	} {
		var s api.Submit
		if err := (&Values{Retries: 9, Backoff: c.first, BackoffMax: c.most}).FillRequest(&s); err != nil || time.Duration(s.BackoffMax) != c.want {
			t.Errorf("%v up to %v: the longest wait is %v, %v; not %v", c.first, c.most, time.Duration(s.BackoffMax), err, c.want)
		}
	}
}

// TestTable checks that each row of Table belongs to a field of Values and limits it.
func TestTable(t *testing.T) {
	for i, o := range Table {
		if optionsFields[i] < 0 {
			t.Errorf("Options has no field %s", o.Name)
			continue
		}
		var x Values
		f := reflect.ValueOf(&x).Elem().Field(optionsFields[i])
		if !f.CanInt() || o.Most == math.MaxInt64 {
			continue
		}
		for n, ok := range map[int64]bool{o.Least: true, o.Most: true, o.Least - 1: false, o.Most + 1: false} {
			f.SetInt(n)
			if err := CheckLimits(&x); (err == nil) != ok {
				t.Errorf("%s is %d: %v", o.Name, n, err)
			}
		}
	}
}
