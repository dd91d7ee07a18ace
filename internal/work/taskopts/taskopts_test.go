package taskopts

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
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
	at := Values{At: time.Unix(7, 0).UTC(), Within: time.Minute, Unique: UniqueKey{Key: "u", For: time.Hour}}
	none := Values{Retries: 1, Backoff: -1}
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

// TestTable checks that each field of Values has one row in Table, which limits it.
func TestTable(t *testing.T) {
	if fields := reflect.TypeFor[Values]().NumField(); len(Table) != fields || len(slices.Compact(slices.Sorted(slices.Values(fieldIndexes)))) != fields {
		t.Fatalf("Values has %d fields, and the %d rows of Table name these: %v", fields, len(Table), fieldIndexes)
	}
	var x Values
	for i := range Table {
		row, f := x.field(i)
		if row.Noun == "" || row.About == "" && row.Name != "At" { // a task shows At as not_before
			t.Errorf("%s needs Noun and About", row.Name)
		}
		if !f.CanInt() || row.Most == math.MaxInt64 {
			continue
		}
		for n, ok := range map[int64]bool{row.Least: true, row.Most: true, row.Least - 1: false, row.Most + 1: false} {
			f.SetInt(n)
			if err := CheckLimits(&x); (err == nil) != ok {
				t.Errorf("%s is %d: %v", row.Name, n, err)
			}
			var s api.Submit
			toRequest.Copy(&s, &x)
			if back := FromRequest(&s); ok && reflect.ValueOf(back).FieldByName(row.Name).Int() != n {
				t.Errorf("a request cannot hold %d in %s", n, row.Name)
			}
		}
		f.SetZero()
	}
}

// sample has a value of each type that a Copier converts.
var sample = Values{Timeout: time.Second, At: time.Unix(99, 5).UTC(), Retries: 3, Backoff: time.Second, BackoffMax: time.Hour, Queue: "mail",
	Unique: UniqueKey{Key: "u", For: time.Hour}, After: []string{"a", "bc"}, AfterWhen: "any", Keep: time.Hour, Labels: map[string]string{"gpu": "1", "a": "b"}}

// The structs of a submission stay on the stack while their options are copied, checked and
// measured.
func TestNoAllocations(t *testing.T) {
	same := NewCopier[Values, Values]()
	n := testing.AllocsPerRun(100, func() {
		from, to, s := sample, Values{}, api.Submit{}
		same.Copy(&to, &from)
		toRequest.Copy(&s, &to)
		if to.Check() != nil || to.Size() != 14 || s.At != 99e9+5 {
			t.Error("the copy is invalid, or has another size or time")
		}
		to.After, to.Labels = nil, nil
		to.Unshare()
	})
	if n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestUnshare(t *testing.T) {
	after, labels := []string{"a"}, map[string]string{"a": "b"}
	o := Values{After: after, Labels: labels}
	o.Unshare()
	after[0], labels["a"] = "x", "x"
	if o.After[0] != "a" || o.Labels["a"] != "b" {
		t.Errorf("the options have changed: %+v", o)
	}
}

// A field that has the name of an option and another type is a mistake, not a field to skip.
func TestCopierRefusesOtherTypes(t *testing.T) {
	defer func() {
		if text, _ := recover().(string); !strings.Contains(text, "Values.Queue (string)") {
			t.Errorf("the panic is %q", text)
		}
	}()
	NewCopier[struct{ Queue int }, Values]()
}

func TestLines(t *testing.T) {
	for want, o := range map[string]Values{
		"[]": {Labels: map[string]string{}},
		"[{start 1970-01-01T00:01:39.000000005Z} {timeout 1s} {retries 3} {backoff 1s, doubling up to 1h0m0s} {queue mail} {unique u, for 1h0m0s} " +
			"{labels a=b,gpu=1} {after a, bc, any of them, succeeded} {kept for 1h0m0s}]": sample,
		"[{backoff 0s} {unique u, while queued} {deadline 1m0s}]":   {Backoff: -1, Unique: UniqueKey{Key: "u", While: "queued"}, Within: time.Minute},
		"[{unique u} {deadline 1970-01-01T00:01:00Z, within 1m0s}]": {Unique: UniqueKey{Key: "u"}, Deadline: time.Unix(60, 0), Within: time.Minute},
	} {
		if got := fmt.Sprint(o.Lines()); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func BenchmarkFillRequest(b *testing.B) {
	b.ReportAllocs()
	for b.Loop() {
		o, s := Values{Retries: 3, Queue: "mail"}, api.Submit{}
		if err := o.FillRequest(&s); err != nil {
			b.Fatal(err)
		}
	}
}

// Options can have types that no present one has.
func TestCopierConverts(t *testing.T) {
	type kinds struct {
		Retries  uint32
		Priority float64
		Queue    bool
	}
	var to kinds
	from := kinds{1, 2.5, true}
	NewCopier[kinds, kinds]().Copy(&to, &from)
	if to != from {
		t.Errorf("got %v, want %v", to, from)
	}
}
