package tasks

import (
	"strings"
	"testing"
)

func TestDecodeWarnsOfHiddenFields(t *testing.T) {
	type partialSum struct{ sum float64 }
	info := &Info{Value: []byte("[{}]"), Shown: `[{"sum":1.5}]`}
	if err := info.Decode(&[]partialSum{{sum: 0}}); err != nil {
		t.Fatal(err)
	}
	warnings.Lock()
	logged := strings.Join(warnings.logged, "\n")
	warnings.Unlock()
	if !strings.Contains(logged, "field sum of tasks.partialSum") {
		t.Errorf("the warnings are %q", logged)
	}
	complete := &Info{Value: info.Value}
	if text := info.hiddenData(new([]struct{ N int })) + complete.hiddenData(new([]partialSum)); text != "" {
		t.Errorf("needless warning: %s", text)
	}
}
