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

// getNamespace answers with a description of a namespace or, with GetNamespace.Items, with its
// stored items. The namespace is read in the present, or at the pinned log index GetNamespace.At.
func (s *Service) getNamespace(call *route.Call, req *api.GetNamespace) {
	if len(req.ReceiptsPage) > 0 {
		s.getReceiptsPage(call, req)
		return
	}
	var view *api.Namespace
	var stored values.ItemList
	var versions []uint64
	var inlineBytes uint64 // without the chunks of large values
	var pinHasEnded bool
	s.store.FSM.View(func(present *scheduler.State) {
		content := s.contentAt(present, req.At, []string{req.Name})
		if req.WholeRound { // a member of a running loop shows its last whole round
			content = content.AfterRounds([]string{req.Name}, present.Membership)
		}
		if content == nil { // AfterRounds passes a nil state on
			pinHasEnded = true
			return
		}
		ns := content.Namespace(req.Name)
		if ns == nil || !ns.Exists() {
			return
		}
		view = namespaceView(present, ns)
		inlineBytes = ns.Bytes - ns.ChunkedBytes
		if req.Items && inlineBytes > MaxStoredBytes {
			return
		}
		if req.Items && req.Receipts && req.At == 0 {
			view.Receipts, view.NextReceiptsPage, _ = present.Ledgers().ExportPage(req.Name, nil /* page */, firstReceiptsPage, present.Token(call.By))
		}
		content.StoredItems(req.Name, allItems, func(item record.Item, version uint64) {
			stored = append(stored, item)
			versions = append(versions, version)
		})
	})
	switch {
	case pinHasEnded:
		call.Fail(api.Code_CONFLICT, "the namespaces kept changing, and the farm could not keep one version of them: try again")
	case view == nil:
		call.Fail(api.Code_NOT_FOUND, "there is no namespace %s", req.Name)
	case req.Items && inlineBytes > MaxStoredBytes:
		call.Fail(api.Code_LIMIT, "namespace %s has %d bytes besides its large values, the limit for reading it at once is %d", req.Name, inlineBytes, MaxStoredBytes)
	case stored.ChunkedBytes() > 0: // reading chunks can block
		s.life.Go(func() { s.answerNamespace(call, req, view, stored, versions) })
	default:
		s.answerNamespace(call, req, view, stored, versions)
	}
}

// Sizes of the pages of receipts, in bytes. A receipt records that named work has taken effect in a
// namespace; an export includes them. The first page shares its answer with the items.
const (
	firstReceiptsPage = 512 << 10
	laterReceiptsPage = 5 << 20
)

func (s *Service) getReceiptsPage(call *route.Call, req *api.GetNamespace) {
	view := &api.Namespace{Name: req.Name}
	var ok bool
	s.store.FSM.View(func(state *scheduler.State) {
		view.Receipts, view.NextReceiptsPage, ok = state.Ledgers().ExportPage(req.Name, req.ReceiptsPage, laterReceiptsPage, state.Token(call.By))
	})
	if !ok {
		call.Fail(api.Code_CONFLICT, "namespace %s was removed while it was read: try again", req.Name)
		return
	}
	s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Namespace{Namespace: view}})
}

// answerNamespace answers with the stored items of a namespace, or with a description of its
// variables and declarations. It reads only the beginning of large variables.
func (s *Service) answerNamespace(call *route.Call, req *api.GetNamespace, view *api.Namespace, stored values.ItemList, versions []uint64) {
	items := namespace.Items{}
	versionByKey := map[string]uint64{}
	unreadBytes := map[string]uint64{} // bytes of each large variable that LoadHead has not read
	for i, item := range stored {
		head, err := s.values.LoadHead(item)
		if err != nil {
			s.router.Retry(call, err) // a value changed meanwhile
			return
		}
		items[item.Key] = head
		versionByKey[item.Key] = versions[i]
		if item.Manifest != nil && namespace.IsVariable(item.Key) {
			unreadBytes[item.Key] = item.Manifest.Size - uint64(len(head))
		}
		if req.Items {
			view.Stored = append(view.Stored, &api.Item{Key: item.Key, Value: head, Version: versions[i], Parts: transfer.EncodeManifest(item.Manifest)})
		}
	}
	if req.Items {
		s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Namespace{Namespace: view}})
		return
	}
	vars, varsErr := namespace.List(items)
	decls, declsErr := namespace.Declarations(items)
	engine, engineErr := namespace.EngineOf(items)
	if err := errors.Join(varsErr, declsErr, engineErr); err != nil {
		call.FailWith(values.NamespaceError(req.Name, "", err))
		return
	}
	view.Engine = engine
	for _, variable := range vars {
		key := variableKey(variable.Name)
		view.Variables = append(view.Variables, &api.VariableInfo{Name: variable.Name, Type: variable.Type, Bytes: uint64(variable.Bytes) + unreadBytes[key], Version: versionByKey[key]})
	}
	for _, decl := range decls {
		view.Declarations = append(view.Declarations, &api.Declaration{Name: decl.Key, Kind: decl.Kind, Source: decl.Source})
	}
	s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_Namespace{Namespace: view}})
}

// getHistory answers with the kept versions of a namespace, and the time of a requested receipt.
func (s *Service) getHistory(call *route.Call, req *api.GetHistory) {
	var history *api.History
	s.store.FSM.View(func(state *scheduler.State) {
		history = historyView(state, req.Namespace)
		if req.Receipt != "" {
			history.RanAt = state.Ledgers().RanAt(req.Namespace, req.Receipt)
			history.KeepsReceipts, _ = state.Ledgers().AreKept()
		}
	})
	if len(history.GetVersions()) == 0 {
		call.Fail(api.Code_NOT_FOUND, "there is no namespace %s", req.Namespace)
		return
	}
	s.answer(call, &api.Reply{Seq: call.Seq, Result: &api.Reply_History{History: history}})
}

func namespaceView(state *scheduler.State, ns *record.Namespace) *api.Namespace {
	homeWorker := ""
	if w := state.Worker(ns.Worker); w != nil && w.Incarnation == ns.Incarnation { // the record can name a lost worker
		homeWorker = w.ID
	}
	return &api.Namespace{Name: ns.Name, Version: ns.Version, Epoch: ns.Epoch, Worker: homeWorker, Items: ns.Items, Bytes: ns.Bytes,
		Queue: uint64(ns.Queue()), Created: ns.Created, Changed: ns.Changed}
}

func historyView(state *scheduler.State, name string) *api.History {
	history := &api.History{Busy: state.Head(name) != nil}
	for _, version := range state.History(name) {
		history.Versions = append(history.Versions, &api.Version{Number: version.Number, Made: version.Made, Task: version.Task, Changed: uint64(version.Changed),
			Restorable: version.Restorable, Origin: state.Task(version.Task).Origin()})
	}
	return history
}
