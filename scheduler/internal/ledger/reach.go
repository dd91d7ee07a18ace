package ledger

import (
	"slices"
	"strings"
)

// A command runs in a group of namespaces, the first of which is its home. Its messages, timers and
// writes can also change namespaces outside that group, where it leaves receipts of the kind
// Outside. The reach of the command lists those namespaces.

// MaxReach limits the result of Reach.
const MaxReach = 256

// Author returns the name by which namespaces outside its group know a command. For example, a
// command whose receipt has the key "setup" in its home "a" is the author "setup a". Its receipts
// of the kind Outside have that whole name as their key.
func Author(key, home string) string { return key + " " + home }

// SplitAuthor is the opposite of Author.
func SplitAuthor(author string) (key, home string) {
	key, home, _ = strings.Cut(author, " ")
	return key, home
}

// reachKey returns the key of the record with the reach of an author. The home comes first, so that
// Receivers can scan all commands with one home.
func reachKey(author string) string {
	key, home := SplitAuthor(author)
	return reachPrefix + home + "/" + key
}

// Reach returns the namespaces in which an author has left a receipt of the kind Outside. A
// namespace stays in the list when it loses that receipt, so that a repetition of the command can
// notice the loss.
func (s *Store) Reach(author string) []string {
	if b := s.rec.Get(reachKey(author)); b != nil {
		return readStrings(readerAfterFormat(b))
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

// Extend adds a namespace to the reach of an author. It returns false if the reach lacks the
// namespace and is full.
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

// Receivers returns the namespaces that still have effects of the commands with a given home. It
// also works after the removal of the home namespace.
func (s *Store) Receivers(home string) (namespaces []string) {
	// A service that gives each command an ID can have far more authors. The scan has a limit,
	// because no other log entry is applied while it runs.
	const maxAuthors = 10_000
	var authors []string
	prefix := reachKey(Author("", home))
	s.rec.Scan(prefix, "", func(key string, _ []byte) bool {
		authors = append(authors, Author(key[len(prefix):], home))
		return len(authors) < maxAuthors
	})
	for _, author := range authors {
		namespaces = append(namespaces, s.Outliving(author)...)
	}
	return namespaces
}

// deleteUnusedReach must follow the removal of a receipt from a namespace. It deletes the reach of
// the receipt's author once that command has no receipt left, either in its home or outside its
// group.
func (s *Store) deleteUnusedReach(receipt *Receipt, namespace string) {
	author := receipt.Key
	switch {
	case receipt.Kind == OtherWork, receipt.Kind == Single && !receipt.Sent:
		// Work without an ID has no reach, nor has a cell, call or set that has sent nothing.
		return
	case receipt.Kind != Outside:
		author = Author(receipt.Key, namespace) // only an Outside receipt has the author as its key
	}
	if s.Reach(author) == nil {
		return
	}
	key, home := SplitAuthor(author)
	hasHomeReceipt := s.Of(home).Find(key) != nil
	if !hasHomeReceipt && len(s.Outliving(author)) == 0 {
		s.SetReach(author, nil)
	}
}
