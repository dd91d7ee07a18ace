package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"farm/internal/chunk"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
)

func (s *State) usersOf(h chunk.Hash) (users []string) {
	for from := ""; ; {
		var more []string
		more, from = s.ChunkUsers(map[chunk.Hash]bool{h: true}, from)
		users = append(users, more...)
		if from == "" {
			return users
		}
	}
}

// checkUsers checks that a chunk has users exactly if it has references besides those of spares.
func checkUsers(s *State) (err error) {
	s.settled()
	ofSpares := map[chunk.Hash]uint64{}
	spares, _ := s.blobs.Files.Spares()
	for _, x := range spares {
		for _, h := range x.Chunks {
			ofSpares[h]++
		}
	}
	s.rec.Scan("c/", "", func(key string, _ []byte) bool {
		h := chunk.Hash([]byte(key[2:]))
		n, _ := s.blobs.Chunks.Count(h)
		if users, refs := s.usersOf(h), n.Refs-ofSpares[h]; (len(users) > 0) != (refs > 0) {
			err = fmt.Errorf("a chunk with %d references has the users %q", refs, users)
		}
		return err == nil
	})
	return err
}

func TestChunkUsersReadsEachRecordOnce(t *testing.T) {
	rec, h := plainRecords{}, chunk.Hash{1}
	s := mustLoad(rec)
	item := record.Item{Manifest: &chunk.Manifest{Size: 1, Chunks: []chunk.Hash{h}}}
	previous := namespaces.Undo{Complete: true}
	previous.AddPrevious(item)
	var items, histories []string
	for i := range userRecordsPerCall + 1 {
		name := fmt.Sprintf("n%03d", i)
		rec.Put(namespaces.ItemKey(name, "v/x"), item.Record(1))
		rec.Put(namespaces.UndoKey(name, 1), previous.Record())
		items, histories = append(items, "namespace "+name), append(histories, "the history of namespace "+name)
	}
	if got, want := s.usersOf(h), slices.Concat(items, histories); !slices.Equal(got, want) {
		t.Errorf("the users are %q, want %q", got, want)
	}
}
