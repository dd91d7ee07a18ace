package codec

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// A stored name that had the path of one of farm's packages would change when that package moves.
func TestStoredNamesDoNotDependOnTheLayout(t *testing.T) {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(StdTypes)), maps.Keys(ErrorTypes()))
	ids = slices.DeleteFunc(ids, func(id string) bool { return !strings.Contains(id, module+"/") })
	if want := []string{module + "/namespace/internal/os.File"}; !slices.Equal(ids, want) {
		t.Errorf("stored values name %q of farm, want only %q", ids, want)
	}
}
