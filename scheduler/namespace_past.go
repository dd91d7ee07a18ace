package scheduler

import (
	"fmt"
	"slices"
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

// Moment has what a scan needs to know about a log index, and what the records of namespaces do not tell.
type Moment struct {
	// Removed has namespaces that the readers of the moment may see, although the state has lost them. The owner of the
	// Moment adds those of later removals, see removalWatcher.
	Removed []string

	clock   int64
	exposed map[string]bool // members of loops, see groupGate.exposes
}

// Moment returns the present Moment. Its time grows with the groups of the running loops.
func (s *State) Moment() *Moment {
	m := &Moment{clock: s.Clock, exposed: map[string]bool{}}
	for name := range s.steps.steered { // sorted below
		if s.gate.exposes(name) {
			m.exposed[name] = true
		}
		if !s.namespaces.getOrEmpty(name).Exists() { // it stays for readers until its round ends
			m.Removed = append(m.Removed, name)
		}
	}
	slices.Sort(m.Removed)
	return m
}

// Follows reports whether the last change of a namespace has certainly come before the moment.
func (m *Moment) Follows(n *NamespaceRecord) bool { return n.Changed < m.clock }

// removalWatcher is implemented by Records that keep moments.
type removalWatcher interface {
	NamespaceRemoved(name string)
}

// recordsOfMoment are the Records of an earlier log index. Moment returns nil unless a scan holds that index.
type recordsOfMoment interface {
	Moment() *Moment
}

// exposure returns the function that tells which members of loops show the middle of a round. The answers of a scan
// must not change between its pages, so they come from its Moment.
func exposure(rec Records, membership func(string) Membership) func(name string) bool {
	if past, ok := rec.(recordsOfMoment); ok && past.Moment() != nil {
		return func(name string) bool { return past.Moment().exposed[name] }
	}
	return func(name string) bool { return membership(name).isExposed }
}
