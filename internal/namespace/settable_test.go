package namespace_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"farm/internal/namespace"
)

type (
	stage  int   // an enum without a name for 0
	amount int64 // a number in quotes
	day    struct{ time.Time }
	limits struct{ Low, High int }
)

func (s stage) MarshalJSON() ([]byte, error)  { return json.Marshal([]string{"new", "paid"}[s-1]) }
func (a amount) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%d.%02d", a/100, a%100), nil }
func (d day) MarshalJSON() ([]byte, error)    { return json.Marshal(d.Format(time.DateOnly)) }

func (l *limits) UnmarshalJSON(b []byte) error {
	type plain limits
	l.High = 100
	return json.Unmarshal(b, (*plain)(l))
}

func TestJSONChangesValuesThatItCannotMisread(t *testing.T) {
	for _, c := range []struct {
		stored  any
		json    string
		refused bool
	}{
		{[]stage{1, 2}, `[2,1,2]`, false},
		{map[stage]int{1: 5}, `{"2":5}`, false},
		{stage(1), `"paid"`, true},
		{amount(1200), `13`, true},
		{[]day{{time.Unix(0, 0).UTC()}}, `["2031-02-03T00:00:00Z"]`, false},
		{day{}, `"2031-02-03"`, true},
		{day{}, `{"Day":3}`, true},
		{limits{1, 2}, `{"Low":3,"High":4}`, false},
		{limits{1, 2}, `{"Low":3}`, true},
		{limits{1, 2}, `{"Low":3,"High":4,"Unit":"k"}`, true},
	} {
		items := declare(t, namespace.Items{}, "v", c.stored)
		d, err := namespace.SetJSON(items, "v", []byte(c.json))
		if c.refused {
			if !errors.Is(err, namespace.ErrBadValue) {
				t.Errorf("%s: the error is %v, want ErrBadValue", c.json, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", c.json, err)
			continue
		}
		d.Apply(items)
		if got, _, err := namespace.GetJSON(items, "v"); string(got) != c.json {
			t.Errorf("the variable is %s with the error %v, want %s", got, err, c.json)
		}
	}
}
