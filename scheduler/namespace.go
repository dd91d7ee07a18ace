package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// namespaceUsages returns the usages of the limits of each namespace. t is as in Fullest.Usage.
func (s *State) namespaceUsages(t *record.Token) []record.LimitUsage {
	return s.namespaces.Usages(s.blocked.Usage(t), t)
}

// Namespace returns a namespace, or nil. It also returns one that does not exist yet but has
// waiting tasks.
func (s *State) Namespace(name string) *record.Namespace { return s.namespaces.Get(name) }

// Namespaces returns up to limit existing namespaces in the order of their names. The first one
// is from, or the next one after it.
func (s *State) Namespaces(from string, limit int) []*record.Namespace {
	return s.namespaces.List(from, limit)
}

// Head returns the first waiting or running task of a namespace, or nil.
func (s *State) Head(ns string) *record.Task {
	return s.namespaces.Head(ns)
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
	it, version, there := s.namespaces.Item(ns, key)
	if !there {
		return nil, 0
	}
	return s.namespaces.JoinChunks(&it), version
}

// Items calls fn for the items of a namespace that changed after version since, by key. It
// joins the chunks of large values; StoredItems does not.
func (s *State) Items(ns string, since uint64, fn func(key string, value []byte, version uint64)) {
	s.StoredItems(ns, since, func(it record.Item, v uint64) { fn(it.Key, s.namespaces.JoinChunks(&it), v) })
}

// Stored returns an item and the version that last changed it. It does not join the chunks of a
// large value.
func (s *State) Stored(ns, key string) (it record.Item, version uint64, there bool) {
	return s.namespaces.Item(ns, key)
}

// StoredItems calls fn for the items of a namespace that changed after version since, by key.
// It does not join the chunks of large values.
func (s *State) StoredItems(ns string, since uint64, fn func(it record.Item, version uint64)) {
	s.namespaces.EachItem(ns, since, fn)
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

// A request is open until its reply has succeeded. The fields of its sender usually record that it
// waits, as in State == "charging", but the reply is no item. A copy of these fields would wait for
// ever. So each task that separates the fields from the replies names the requests in its remark.

// OpenRequests returns the number of requests whose replies a namespace still wants, and the titles
// of the first ones. It names a request only if isVisible accepts its reply.
func (s *State) OpenRequests(namespace string, isVisible func(reply *record.Task) bool) (count int, titles []string) {
	var first []string
	s.rec.Scan(record.BindingKey(namespace, record.ReplyName("")), "", func(_ string, b []byte) bool {
		count++
		if count <= kinds.NamedTimers {
			first = append(first, string(b[1:]))
		}
		return true
	})
	for _, id := range first {
		if reply := s.Task(id); reply != nil && isVisible(reply) {
			titles = append(titles, kinds.RequestTitle(reply.Binding().Request, reply.Method()))
		}
	}
	return count, titles
}

// requestList describes the open requests of a namespace for the remark of a task, or returns "".
func (s *State) requestList(t *record.Task, namespace string) string {
	if s.Level < since.ReportedRequests || s.retention.Bindings().Count(namespace) == 0 {
		return ""
	}
	return kinds.RequestList(s.OpenRequests(namespace, func(reply *record.Task) bool { return s.access.Reaches(t, reply, s.moment()) }))
}

// remarkOnEndedRequests names the open requests of a namespace that a task is about to remove.
func (s *State) remarkOnEndedRequests(t *record.Task, namespace string) {
	if list := s.requestList(t, namespace); list != "" {
		t.AddRemark("the removal of %s ends only the replies to its %s", namespace, list)
	}
}

// remarkOnRequests names the requests that do not fit the content which a Restore or a Fork is
// about to write.
func (s *State) remarkOnRequests(t *record.Task) {
	switch t.Kind {
	case record.Fork:
		original := wire.NewReader(t.Body).String()
		if list := s.requestList(t, original); list != "" {
			t.AddRemark("the copy %s gets no replies, but %s has %s", t.Namespace, original, list)
		}
	case record.Restore:
		s.remarkOnUndoneReplies(t)
	default:
		return
	}
	if list := s.requestList(t, t.Namespace); list != "" {
		t.AddRemark("the new content of %s still gets the replies to %s", t.Namespace, list)
	}
}

// remarkOnUndoneReplies names the replies whose changes a Restore takes back.
func (s *State) remarkOnUndoneReplies(t *record.Task) {
	if s.Level < since.ReportedRequests {
		return
	}
	restored, inDoubt := wire.NewReader(t.Body).Uint(), false
	n := s.namespaces.Get(t.Namespace)
	if id := t.UndoneStep(s.Level); id != "" {
		l := s.namespaces.UndoLogOf(n)
		restored = l.Steps[loops.EntryToUndo(l, s.steps.Find(id))].Base
	}
	if n.Version-restored > record.HistoryVersions {
		restored, inDoubt = n.Version-record.HistoryVersions, true
	}
	for v := n.Version; v > restored; v-- {
		switch maker := s.Task(s.namespaces.UndoOf(t.Namespace, v).Task); {
		case maker == nil || !s.access.Reaches(t, maker, s.moment()):
			inDoubt = true
		case maker.Source() == source.Reply:
			t.AddRemark("the restore undoes the reply to request %s, which does not come again", kinds.RequestTitle(maker.Binding().Request, maker.Method()))
		}
	}
	if inDoubt && s.DeploymentOf(t.Namespace) != nil {
		t.AddRemark("if the restored content of %s waits for the reply to a request, that reply does not come again", t.Namespace)
	}
}

// LoadNamespaces returns a state that answers only queries about the content of the named
// namespaces, and Part. Nodes use it for the records of an earlier log index. Errors are those of
// Load.
func LoadNamespaces(rec record.Records, names []string) (*State, error) {
	blobs := blobs.New(rec)
	s := &State{rec: rec, blobs: blobs, namespaces: namespaces.New(rec, blobs.Chunks)}
	if err := s.namespaces.LoadOnly(names); err != nil {
		return nil, err
	}
	return s, nil
}

// Moment returns the present Moment. Its time grows with the groups of the running loops.
func (s *State) Moment() *record.ScanMoment {
	m := &record.ScanMoment{Clock: s.Clock, Exposed: map[string]bool{}}
	s.gate.DescribeGroups(m)
	return m
}

// recordsOfMoment are the Records of an earlier log index. Moment returns nil unless a scan holds
// that index.
type recordsOfMoment interface {
	Moment() *record.ScanMoment
}

// exposure returns the function that tells which members of loops show the middle of a round. The
// answers of a scan must not change between its pages, so they come from its Moment.
func exposure(rec record.Records, membership func(string) Membership) func(name string) bool {
	if past, ok := rec.(recordsOfMoment); ok && past.Moment() != nil {
		return func(name string) bool { return past.Moment().Exposed[name] }
	}
	return func(name string) bool { return membership(name).isExposed }
}

// AfterRounds returns a view in which each named member of a running loop has its content after the
// last whole round. The view answers only queries about the content of these namespaces.
//
// s may be nil, or come from LoadNamespaces. Such a state knows no loops, so the caller passes the
// method Membership of the present state.
func (s *State) AfterRounds(names []string, membership func(string) Membership) *State {
	if s == nil {
		return nil
	}
	if s.steps.SteersNothing() {
		return s
	}
	view := s.namespaces.ReaderView(names, exposure(s.rec, membership))
	if view == nil {
		return s
	}
	return &State{rec: view.Records(), blobs: s.blobs, namespaces: *view}
}
