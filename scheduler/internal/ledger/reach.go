package ledger

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// MaxReach limits the result of Reach.
const MaxReach = 256

// Author names a command wherever it takes effect: the key of its receipts, and its home, which is
// the first namespace of its group. It is the key of the command's receipts of the kind Outside.
func Author(key, home string) string { return key + " " + home }

// SplitAuthor is the opposite of Author.
func SplitAuthor(author string) (key, home string) {
	key, home, _ = strings.Cut(author, " ")
	return key, home
}

// reachKey begins with the home of the author, so that Receivers can find all commands with one
// home.
func reachKey(author string) string {
	key, home := SplitAuthor(author)
	return reachPrefix + home + "/" + key
}

// Reach returns the namespaces in which an author has left a receipt of the kind Outside. The list
// outlasts these receipts, so that the author's command notices their loss.
func (s *Store) Reach(author string) []string {
	if b := s.rec.Get(reachKey(author)); b != nil {
		return readStrings(wire.NewReader(b[1:]))
	}
	return nil
}

// SetReach replaces the result of Reach.
func (s *Store) SetReach(author string, namespaces []string) {
	if len(namespaces) == 0 {
		s.rec.Delete(reachKey(author))
		return
	}
	s.rec.Put(reachKey(author), appendStrings([]byte{format}, namespaces))
}

// Extend adds a namespace to the reach of an author, and reports whether the list was below its
// limit.
func (s *Store) Extend(author, namespace string) bool {
	reach := s.Reach(author)
	if slices.Contains(reach, namespace) {
		return true
	}
	if len(reach) >= MaxReach {
		return false
	}
	s.SetReach(author, append(reach, namespace))
	return true
}

// Outliving returns the namespaces outside the group of an author that still have its effects.
func (s *Store) Outliving(author string) []string {
	return slices.DeleteFunc(s.Reach(author), func(namespace string) bool { return s.Of(namespace).Find(author) == nil })
}

// Receivers returns the namespaces that still have effects of the commands with a home, even after
// its removal.
func (s *Store) Receivers(home string) (list []string) {
	const maxAuthors = 10_000 // a service with IDs has many more, and the log waits
	var authors []string
	prefix := reachKey(Author("", home))
	s.rec.Scan(prefix, "", func(key string, _ []byte) bool {
		authors = append(authors, Author(key[len(prefix):], home))
		return len(authors) < maxAuthors
	})
	for _, author := range authors {
		list = append(list, s.Outliving(author)...)
	}
	return list
}

// tidyReachOf follows the removal of a receipt from a namespace. A reach goes with the last receipt
// of its author.
func (s *Store) tidyReachOf(r *Receipt, namespace string) {
	author := r.Key
	switch {
	// Such work has no reach.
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
