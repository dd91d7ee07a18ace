package source

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Counts has the number of tasks from each source. Named timers count as timers.
type Counts map[Source]int

// Removal returns the remark about the removal of the tasks, or "" if there are none.
func (c Counts) Removal() string {
	if len(c) == 0 {
		return ""
	}
	var parts []string
	for _, s := range slices.Sorted(maps.Keys(c)) {
		name := cmp.Or(s.String(), "unknown") // tasks from before feature level 9 can lack a source
		parts = append(parts, fmt.Sprintf("%s %d", name, c[s]))
	}
	return "the IDs of removed tasks no longer prevent duplicates; removed by source: " + strings.Join(parts, ", ")
}
