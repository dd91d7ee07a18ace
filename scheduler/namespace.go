package scheduler

import (
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
)

// The queries here read the content of namespaces. Two functions return a State that is only a view
// for these queries: LoadNamespaces shows an earlier log index, and AfterRounds hides the middle of
// a loop's round.

// Namespace returns a namespace, or nil. It also returns one that does not exist yet but has
// waiting tasks.
func (s *State) Namespace(name string) *record.Namespace { return s.namespaces.Get(name) }

// Namespaces returns up to limit existing namespaces in the order of their names. The list begins
// at firstName, or at the next name after it.
func (s *State) Namespaces(firstName string, limit int) []*record.Namespace {
	return s.namespaces.List(firstName, limit)
}

// Head returns the first waiting or running task of a namespace, or nil.
func (s *State) Head(ns string) *record.Task {
	return s.namespaces.Head(ns)
}

// hasTasksAhead reports whether a new task could have to wait for others in a namespace.
func (s *State) hasTasksAhead(name string) bool {
	return s.Head(name) != nil || s.deferredTasks.HasWaiting(name)
}

// ContentVersion returns the version of the current content of a namespace.
func (s *State) ContentVersion(name string) record.ContentVersion {
	return s.namespaces.ContentVersion(name)
}

// Outdated returns the first namespace that has changed since it was read, or "".
func (s *State) Outdated(reads []record.ContentVersion) string {
	return s.namespaces.Outdated(reads)
}

// Item returns the value of an item and the version that last changed it. The value is nil if
// there is no such item. Item joins the chunks of a large value.
func (s *State) Item(ns, key string) (value []byte, version uint64) {
	item, version, ok := s.namespaces.Item(ns, key)
	if !ok {
		return nil, 0
	}
	return s.namespaces.JoinChunks(&item), version
}

// Items calls fn for the items of a namespace that changed after a version, in the order of their
// keys. It joins the chunks of large values; StoredItems does not.
func (s *State) Items(ns string, afterVersion uint64, fn func(key string, value []byte, version uint64)) {
	s.StoredItems(ns, afterVersion, func(item record.Item, v uint64) { fn(item.Key, s.namespaces.JoinChunks(&item), v) })
}

// Stored returns an item and the version that last changed it. It does not join the chunks of a
// large value.
func (s *State) Stored(ns, key string) (item record.Item, version uint64, ok bool) {
	return s.namespaces.Item(ns, key)
}

// StoredItems is like Items, but does not join the chunks of large values.
func (s *State) StoredItems(ns string, afterVersion uint64, fn func(item record.Item, version uint64)) {
	s.namespaces.EachItem(ns, afterVersion, fn)
}

// FirstKey returns the key that sorts first among the items of a namespace, or "" if it has none.
func (s *State) FirstKey(ns string) string { return s.namespaces.FirstKey(ns) }

// History returns the kept versions of a namespace, the newest first.
func (s *State) History(ns string) []record.Version {
	return s.namespaces.History(ns)
}

// ChangedItems returns up to limit items for each version in History.
func (s *State) ChangedItems(ns string, limit int) []namespaces.VersionItems {
	return s.namespaces.ChangedItems(ns, limit)
}

// namespaceUsages returns the usages of the limits that apply to each namespace. It counts only the
// namespaces to which the token applies, or all if the token is nil.
func (s *State) namespaceUsages(token *record.Token) []record.LimitUsage {
	return s.namespaces.Usages(s.blocked.Usage(token), token)
}

// LoadNamespaces returns a state that answers only queries about the content of the named
// namespaces, and [State.Part]. Nodes use it for the records of an earlier log index. It returns
// the same errors as Load.
func LoadNamespaces(rec record.Records, names []string) (*State, error) {
	store := blobs.New(rec)
	s := &State{rec: rec, blobs: store, namespaces: namespaces.New(rec, store.Chunks)}
	if err := s.namespaces.LoadOnly(names); err != nil {
		return nil, err
	}
	return s, nil
}

// AfterRounds returns a view in which each named member of a running loop has its content after the
// last whole round. The view answers only queries about the content of these namespaces.
//
// s may be nil, or come from LoadNamespaces. Such a state knows no loops, so the argument
// membership must be the method Membership of the present state.
func (s *State) AfterRounds(names []string, membership func(string) Membership) *State {
	if s == nil {
		return nil
	}
	if s.steps.SteersNothing() { // no running loop hides the middle of a round
		return s
	}
	view := s.namespaces.ReaderView(names, exposedMembers(s.rec, membership))
	if view == nil { // none of these namespaces is in the middle of a round
		return s
	}
	return &State{rec: view.Records(), blobs: s.blobs, namespaces: *view}
}

// exposedMembers returns a function that tells which members of loops show the middle of a round
// after all, because a transaction holds them. A scan reads many namespaces in pages, and its
// answers must not change between these pages. So they come from the ScanMoment that was taken at
// its start.
func exposedMembers(rec record.Records, membership func(string) Membership) func(name string) bool {
	if past, ok := rec.(recordsOfMoment); ok && past.Moment() != nil {
		return func(name string) bool { return past.Moment().Exposed[name] }
	}
	return func(name string) bool { return membership(name).isExposed }
}

// recordsOfMoment are the Records of an earlier log index. Moment returns nil unless a scan holds
// that index.
type recordsOfMoment interface {
	Moment() *record.ScanMoment
}

// Moment describes the present log index for a scan of namespaces. Its cost grows with the groups
// of the running loops.
func (s *State) Moment() *record.ScanMoment {
	m := &record.ScanMoment{Clock: s.Clock, Exposed: map[string]bool{}}
	s.gate.DescribeGroups(m)
	return m
}
