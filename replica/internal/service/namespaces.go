package service

import (
	"errors"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/replica/internal/route"
	"farm/replica/internal/values"
	"farm/scheduler"
	"farm/scheduler/record"
)

func (n *Service) getNamespace(c *route.Call, q *api.GetNamespace) {
	if len(q.ReceiptsPage) > 0 {
		n.getReceiptsPage(c, q)
		return
	}
	var v *api.Namespace
	var list values.ItemList
	var versions []uint64
	inlineBytes, isGone := uint64(0), false
	n.store.FSM.View(func(now *scheduler.State) {
		s := n.contentAt(now, q.At, []string{q.Name})
		if q.WholeRound { // a member of a running loop shows its last whole round
			s = s.AfterRounds([]string{q.Name}, now.Membership)
		}
		if s == nil {
			isGone = true
			return
		}
		found := s.Namespace(q.Name)
		if found == nil || !found.Exists() {
			return
		}
		v = namespaceView(now, found)
		inlineBytes = found.Bytes - found.ChunkedBytes
		if q.Items && inlineBytes > MaxStoredBytes {
			return
		}
		if q.Items && q.Receipts && q.At == 0 {
			v.Receipts, v.NextReceiptsPage, _ = now.Ledgers().ExportPage(q.Name, nil, firstReceiptsPage, now.Token(c.By))
		}
		s.StoredItems(q.Name, 0, func(it record.Item, version uint64) { list, versions = append(list, it), append(versions, version) })
	})
	switch {
	case isGone:
		c.Fail(api.Code_CONFLICT, "the namespaces kept changing, and the farm could not keep one version of them: try again")
	case v == nil:
		c.Fail(api.Code_NOT_FOUND, "there is no namespace %s", q.Name)
	case q.Items && inlineBytes > MaxStoredBytes:
		c.Fail(api.Code_LIMIT, "namespace %s has %d bytes besides its large values, the limit for reading it at once is %d", q.Name, inlineBytes, MaxStoredBytes)
	case list.ChunkedBytes() > 0:
		n.life.Go(func() { n.showNamespace(c, q, v, list, versions) })
	default:
		n.showNamespace(c, q, v, list, versions)
	}
}

// Sizes of the pages of receipts, in bytes. A receipt records that named work has taken effect in a
// namespace; an export includes them. The first page shares its answer with the items.
const (
	firstReceiptsPage = 512 << 10
	laterReceiptsPage = 5 << 20
)

func (n *Service) getReceiptsPage(c *route.Call, q *api.GetNamespace) {
	v, ok := &api.Namespace{Name: q.Name}, false
	n.store.FSM.View(func(s *scheduler.State) {
		v.Receipts, v.NextReceiptsPage, ok = s.Ledgers().ExportPage(q.Name, q.ReceiptsPage, laterReceiptsPage, s.Token(c.By))
	})
	if !ok {
		c.Fail(api.Code_CONFLICT, "namespace %s was removed while it was read: try again", q.Name)
		return
	}
	n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Namespace{Namespace: v}})
}

// showNamespace answers with the stored items of a namespace, or with a description of its
// variables and declarations. It reads only the beginning of large variables.
func (n *Service) showNamespace(c *route.Call, q *api.GetNamespace, v *api.Namespace, list values.ItemList, versions []uint64) {
	items, version := namespace.Items{}, map[string]uint64{}
	inParts := map[string]uint64{} // bytes of each large variable that LoadHead has not read
	for i, it := range list {
		b, err := n.values.LoadHead(it)
		if err != nil {
			n.router.Retry(c, err) // a value changed meanwhile
			return
		}
		items[it.Key], version[it.Key] = b, versions[i]
		if it.Manifest != nil && namespace.IsVariable(it.Key) {
			inParts[it.Key] = it.Manifest.Size - uint64(len(b))
		}
		if q.Items {
			v.Stored = append(v.Stored, &api.Item{Key: it.Key, Value: b, Version: versions[i], Parts: transfer.EncodeManifest(it.Manifest)})
		}
	}
	if q.Items {
		n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Namespace{Namespace: v}})
		return
	}
	vars, err1 := namespace.List(items)
	decls, err2 := namespace.Declarations(items)
	engine, err3 := namespace.EngineOf(items)
	if err := errors.Join(err1, err2, err3); err != nil {
		c.FailWith(values.NamespaceError(q.Name, "", err))
		return
	}
	v.Engine = engine
	for _, x := range vars {
		key := "v/" + x.Name
		v.Variables = append(v.Variables, &api.VariableInfo{Name: x.Name, Type: x.Type, Bytes: uint64(x.Bytes) + inParts[key], Version: version[key]})
	}
	for _, d := range decls {
		v.Declarations = append(v.Declarations, &api.Declaration{Name: d.Key, Kind: d.Kind, Source: d.Source})
	}
	n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_Namespace{Namespace: v}})
}

func (n *Service) getHistory(c *route.Call, q *api.GetHistory) {
	var history *api.History
	n.store.FSM.View(func(s *scheduler.State) {
		history = historyView(s, q.Namespace)
		if q.Receipt != "" {
			history.RanAt = s.Ledgers().RanAt(q.Namespace, q.Receipt)
			history.KeepsReceipts, _ = s.Ledgers().AreKept()
		}
	})
	if len(history.GetVersions()) == 0 {
		c.Fail(api.Code_NOT_FOUND, "there is no namespace %s", q.Namespace)
		return
	}
	n.answer(c, &api.Reply{Seq: c.Seq, Result: &api.Reply_History{History: history}})
}

func namespaceView(s *scheduler.State, n *record.Namespace) *api.Namespace {
	holder := ""
	if w := s.Worker(n.Worker); w != nil && w.Incarnation == n.Incarnation { // the record can name a lost worker
		holder = w.ID
	}
	return &api.Namespace{Name: n.Name, Version: n.Version, Epoch: n.Epoch, Worker: holder, Items: n.Items, Bytes: n.Bytes,
		Queue: uint64(n.Queue()), Created: n.Created, Changed: n.Changed}
}

func historyView(s *scheduler.State, name string) *api.History {
	h := &api.History{Busy: s.Head(name) != nil}
	for _, v := range s.History(name) {
		h.Versions = append(h.Versions, &api.Version{Number: v.Number, Made: v.Made, Task: v.Task, Changed: uint64(v.Changed),
			Restorable: v.Restorable, Origin: s.Task(v.Task).Origin()})
	}
	return h
}

// restoreBody returns the body of the task for a request.
func restoreBody(q *api.RestoreNamespace) []byte {
	if q.GetStep() != "" {
		return record.UndoBody(q.Step)
	}
	body := record.RestoreBody(q.GetVersion())
	if q.GetExpected() != 0 {
		// The expected version follows in the same encoding.
		body = append(body, record.RestoreBody(q.Expected)...)
	}
	return body
}

// variablesWithFunctions returns the variables of a namespace that may hold functions, except for
// the variable with the given name. It never returns nil.
func variablesWithFunctions(s *scheduler.State, ns, except string) values.ItemList {
	list := values.ItemList{}
	s.StoredItems(ns, 0, func(it record.Item, _ uint64) {
		// The value of a large variable is not here, so it may hold functions too.
		if namespace.IsVariable(it.Key) && it.Key != "v/"+except && (it.Manifest != nil || namespace.HoldsFunctions(it.Value)) {
			list = append(list, it)
		}
	})
	return list
}

// declarations returns the items of a namespace that are not variables.
func declarations(s *scheduler.State, ns string) (list values.ItemList) {
	s.StoredItems(ns, 0, func(it record.Item, _ uint64) {
		if !namespace.IsVariable(it.Key) {
			list = append(list, it)
		}
	})
	return list
}
