package job

import (
	"errors"
	"testing"

	"farm/tasks"
)

func TestRunCallsItsMapAJob(t *testing.T) {
	err := asJobError(&tasks.MapError{Job: "j", Err: tasks.ErrConflict})
	if !errors.Is(err, tasks.ErrConflict) || err.Error() != "job j: conflict" {
		t.Errorf("the error of a map became %v", err)
	}
	for _, other := range []error{nil, errors.New("map of the world.csv: no such file")} {
		if got := asJobError(other); !errors.Is(got, other) || got != nil && got.Error() != other.Error() {
			t.Errorf("%v became %v", other, got)
		}
	}
}
