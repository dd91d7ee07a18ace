package scheduler

import (
	"fmt"
	"strings"
)

// IsNamespaceRecord reports whether LoadNamespaces and its state can read the record with this key.
func IsNamespaceRecord(key string) bool {
	if strings.HasPrefix(key, chunkFilePrefix) || strings.HasPrefix(key, shownPrefix) {
		return true
	}
	return len(key) > 2 && key[1] == '/' && strings.IndexByte("nip", key[0]) >= 0
}

// LoadNamespaces returns a state that answers only queries about the content of the named namespaces,
// and Part. Nodes use it for the records of an earlier log index. Errors are those of Load.
func LoadNamespaces(rec Records, names []string) (*State, error) {
	blobs := newBlobStore(rec)
	s := &State{rec: rec, blobs: blobs, namespaces: newNamespaceStore(rec, blobs.chunks)}
	for _, name := range names {
		if b := rec.Get("n/" + name); b != nil {
			if err := s.namespaces.load(b); err != nil {
				return nil, fmt.Errorf("namespace %s: %w", name, err)
			}
		}
	}
	return s, nil
}
