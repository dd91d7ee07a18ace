package folder

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func TestEntriesAfterAState(t *testing.T) {
	for name, c := range map[string]struct {
		terms []uint64 // of the entries from 1 on; the state ends with entry 2 of term 3
		want  []uint64
	}{
		"later entries":                   {terms: []uint64{3, 3, 3, 4}, want: []uint64{3, 4}},
		"the remains of a deposed leader": {terms: []uint64{2, 2, 2, 2}},
		"a log that ends earlier":         {terms: []uint64{2}},
	} {
		var got []uint64
		visit := onlyContinuing(&raft.SnapshotMeta{Index: 2, Term: 3}, func(l *raft.Log) error {
			got = append(got, l.Index)
			return nil
		})
		for i, term := range c.terms {
			visit(&raft.Log{Index: uint64(i + 1), Term: term})
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
