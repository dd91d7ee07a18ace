package ledger

import (
	"slices"
	"strings"

	"farm/internal/wire"
)

// Limits of the lists that connect namespaces.
const (
	MaxReach   = 256
	maxSenders = 32
)

// Author names a command wherever it takes effect: the key of its receipts, and its home, which is the
// first namespace of its group. It is the key of the command's receipts of the kind Outside.
func Author(key, home string) string { return key + " " + home }

// SplitAuthor is the opposite of Author.
func SplitAuthor(author string) (key, home string) {
	key, home, _ = strings.Cut(author, " ")
	return key, home
}

// Reach returns the namespaces in which an author has left a receipt of the kind Outside. The list
// outlasts these receipts, so that the author's command notices their loss.
func (s *Store) Reach(author string) []string {
	if b := s.rec.Get(reachPrefix + author); b != nil {
		return readStrings(wire.NewReader(b[1:]))
	}
	return nil
}

// SetReach replaces the result of Reach.
func (s *Store) SetReach(author string, namespaces []string) {
	if len(namespaces) == 0 {
		s.rec.Delete(reachPrefix + author)
		return
	}
	s.rec.Put(reachPrefix+author, appendStrings([]byte{format}, namespaces))
}

// Extend adds a namespace to the reach of an author, and reports whether the list had room.
func (s *Store) Extend(author, namespace string) bool {
	reach := s.Reach(author)
	if slices.Contains(reach, namespace) {
		return true
	}
	if len(reach) >= MaxReach {
		return false
	}
	s.SetReach(author, append(reach, namespace))
	_, home := SplitAuthor(author)
	if l := s.Of(home); l != nil && len(reach) == 0 {
		l.senders = keepNewest(append(l.senders, author), maxSenders)
		l.touch()
	}
	return true
}

// Outliving returns the namespaces outside its group that still have effects of an author.
func (s *Store) Outliving(author string) []string {
	return slices.DeleteFunc(s.Reach(author), func(namespace string) bool { return s.Of(namespace).Find(author) == nil })
}

// Receivers returns the namespaces that still have effects of the newest commands with a home.
func (s *Store) Receivers(home string) (list []string) {
	if l := s.Of(home); l != nil {
		for _, author := range l.senders {
			list = append(list, s.Outliving(author)...)
		}
	}
	return list
}

// tidyReachOf follows the removal of a receipt from a namespace. A reach goes with the last receipt of its author.
func (s *Store) tidyReachOf(r *Receipt, namespace string) {
	author := r.Key
	switch {
	case r.Kind == OtherWork, r.Kind == Single && !r.Sent:
		return
	case r.Kind != Outside:
		author = Author(r.Key, namespace)
	}
	key, home := SplitAuthor(author)
	if s.Reach(author) != nil && s.Of(home).Find(key) == nil && len(s.Outliving(author)) == 0 {
		s.SetReach(author, nil)
	}
}
