package taskopts

import (
	"reflect"
	"testing"
	"time"
)

// Each option that JSON has comes back with its value.
func TestValuesReverseJSON(t *testing.T) {
	for _, want := range []Values{
		{},
		{Backoff: -1, Unique: UniqueKey{Key: "k", For: time.Hour}},
		{Timeout: time.Second, Delay: time.Minute, Deadline: time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC), Retries: 2, Backoff: 3, BackoffMax: 4, Priority: -5,
			Queue: "q", Key: "k", Unique: UniqueKey{Key: "u", While: "queued"}, After: []string{"a"}, AfterWhen: "any", Keep: time.Hour,
			Labels: map[string]string{"a": "b"}, CPUs: 6, Memory: 7, Resources: map[string]int{"gpu": 8}, Duration: 9},
	} {
		j := want.JSON()
		if got, err := j.Values(); err != nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("%+v became %+v, %v", want, got, err)
		}
	}
}
