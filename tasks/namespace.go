package tasks

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/namespace/form"
	"farm/internal/value/gotypes"
	"farm/internal/work/group"
	"farm/internal/work/warning"
)

// Namespace refers to a durable namespace. Creating a Namespace value makes no request; the first
// task or Set in it creates the namespace on the farm.
//
//	n := c.Namespace("alice")
//	err := tasks.DeclareVar[[]float64]("prices").Set(ctx, n, []float64{2.5, 4})
//	info, err := n.Exec(ctx, "prices[0] * 3") // info.Value is 7.5
//
// Read and write its variables with a [Var]. A program that does not know their Go types uses
// [Namespace.Variable] and [Namespace.SetJSON].
type Namespace struct {
	c        *Client
	name     string
	stale    bool
	id       string    // from WithID: names each set, so that it happens only once
	snapshot *snapshot // if set, it has the variables to read

	guest    *rendezvousGuest // in View.Together: its first change waits for the other namespaces
	frozenAt uint64           // from View.Frozen: the log index at which it is read, or 0
}

// Namespace returns the namespace with the given name.
func (c *Client) Namespace(name string) *Namespace { return &Namespace{c: c, name: name} }

// Name returns the name of the namespace.
func (n *Namespace) Name() string { return n.name }

// Stale returns the same namespace for cheaper reads: any node answers at once from its own state,
// which may be old. Variable.Age reports how old.
func (n *Namespace) Stale() *Namespace {
	s := *n
	s.stale = true
	return &s
}

// checkName refuses a group, and an empty name, which would mean a private namespace in a Task.
func (n *Namespace) checkName() error {
	if n.name == "" {
		return fmt.Errorf("%w: a namespace needs a name", ErrInvalid)
	}
	return groupError(group.Refuse(n.name, "this request is for one namespace"))
}

// Exec executes a cell in the namespace and waits until it has ended. See Client.Run.
func (n *Namespace) Exec(ctx context.Context, source string) (*Info, error) {
	if err := n.checkName(); err != nil {
		return nil, err
	}
	return n.c.Run(ctx, Task{Namespace: n.name, Source: source})
}

// Set sets a variable to v. An existing variable keeps its type; if that cannot hold v, the error
// is ErrInvalid and names the field. A new variable gets the type of the JSON of v if that type
// holds it, so cells see a struct as a map. Use a [Var] to keep the Go type.
//
// Each reader of the variable sees all that is stored. So the error is also ErrInvalid if an
// unexported field of your own types has data: use a Var to store that field, or the tag `farm:"-"`
// to leave it out. The types of libraries keep their fields.
//
// Get into the same type returns an equal value, with NaN and any bytes in strings. The JSON
// methods and tags of a type define what is stored of it. Locks stay behind, and so do unexported
// functions, channels, files and connections.
func (n *Namespace) Set(ctx context.Context, key string, v any) error {
	return n.set(ctx, key, reflect.ValueOf(v), gotypes.Loose)
}

func (n *Namespace) set(ctx context.Context, key string, v reflect.Value, mode gotypes.Mode) error {
	if err := n.checkName(); err != nil {
		return err
	}
	sent, err := encode(v, mode)
	if err != nil {
		return n.setError(key, err)
	}
	return n.setValue(ctx, key, sent, &api.SetKey{})
}

// SetJSON sets a variable to a JSON value of at most MaxSetBytes. It waits for its turn among the
// tasks of the namespace. Errors include ErrLimit, and ErrInvalid if the variable's type has no
// place for a key, if an array has another length, or if the set would clear data about which the
// JSON says nothing, such as an unexported field.
func (n *Namespace) SetJSON(ctx context.Context, key string, value json.RawMessage) error {
	return n.setValue(ctx, key, &sentValue{data: value, strict: true}, &api.SetKey{})
}

// SetJSONData is SetJSON for the content of a data file. Like encoding/json, it ignores the keys
// that have no place.
func (n *Namespace) SetJSONData(ctx context.Context, key string, value json.RawMessage) error {
	return n.setValue(ctx, key, &sentValue{data: value}, &api.SetKey{})
}

// JSONSetter returns a function like [Namespace.SetJSON] for one value, which it converts and
// uploads only once for all namespaces. With isData, the function is like [Namespace.SetJSONData].
//
// It serves farm's own tools. Other programs have [Var.Push].
func JSONSetter(value json.RawMessage, isData bool) func(ctx context.Context, n *Namespace, key string) error {
	sent := &sentValue{data: value, strict: !isData}
	return func(ctx context.Context, n *Namespace, key string) error {
		return n.setValue(ctx, key, sent, &api.SetKey{})
	}
}

// changeID returns the ID of a change. The farm does not compare the values of two changes with one
// ID, so the ID depends on the value.
func (n *Namespace) changeID(request, key string, sent *sentValue) string {
	return fmt.Sprintf("set-%.16x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %x", request, n.name, key, sent.sum())))
}

// SetJSONAs is like SetJSON, but can be repeated after an error such as ErrUnavailable. request is
// any text that names this change. While farm keeps the task of the first call, a repetition has no
// effect, even if the variable has changed since. The same request with another key or value is
// ErrConflict.
func (n *Namespace) SetJSONAs(ctx context.Context, request, key string, value json.RawMessage) error {
	return n.setAs(ctx, request, key, &sentValue{data: value, strict: true})
}

// setAs makes a repeatable set. Its ID begins with q.Request, which does not depend on the variable
// or the value, so that the farm can refuse another change with the same request.
func (n *Namespace) setAs(ctx context.Context, request, key string, sent *sentValue) error {
	q := &api.SetKey{Id: n.changeID(request, key, sent)}
	// An earlier release has used the ID without that prefix, so keep it if that task exists.
	switch _, err := n.c.farm.TaskWithOptions(ctx, q.Id); {
	case errors.Is(err, ErrNotFound):
		q.Request = fmt.Sprintf("set-%.12x-", sha256.Sum256(fmt.Appendf(nil, "%q %q", request, n.name)))
		q.Id = q.Request + q.Id
	case err != nil:
		return err
	}
	return n.setValue(ctx, key, sent, q)
}

// setValue sets a variable. q has the options, and can have the ID of the change.
func (n *Namespace) setValue(ctx context.Context, key string, sent *sentValue, q *api.SetKey) error {
	if err := n.checkName(); err != nil {
		return err
	}
	if err := sent.checkSize(); err != nil {
		return n.setError(key, err)
	}
	sent.fillRequest(q, n.name, key)
	if q.Id == "" {
		if n.id != "" {
			n.setRepeatableID(q, sent)
		} else {
			q.Id = NewID()
		}
	}
	if sent.size() >= chunk.LargeBytes { // the client converts a large value itself if it can
		if err := n.setPrepared(ctx, sent, q); !errors.Is(err, form.ErrNeedsLeader) {
			return err
		}
	}
	if err := n.c.addValue(ctx, sent, q); err != nil {
		return n.setError(key, err)
	}
	return n.sendSet(ctx, q)
}

// sendSet sends a complete request, and waits for its effect.
func (n *Namespace) sendSet(ctx context.Context, q *api.SetKey) error {
	if q.Name != "" { // a named set, from WithID
		return n.setOnce(ctx, q)
	}
	return n.write(ctx, "set "+q.Key+" in", &api.Call{Op: &api.Call_Set{Set: q}})
}

func (n *Namespace) setError(key string, err error) error {
	return fmt.Errorf("set %s in %s: %w", key, n.name, err)
}

// SetJSONAsync is like SetJSON, but does not wait. It is for programs with thousands of calls in
// flight; see Client.RunAsync. Such calls can take effect in any order, so wait for done before you
// set the same variable again. The value must fit into one request (MaxCall).
func (n *Namespace) SetJSONAsync(ctx context.Context, key string, value json.RawMessage, done func(error)) error {
	msg := &api.Call{Op: &api.Call_Set{Set: &api.SetKey{Id: NewID(), Namespace: n.name, Key: key, Json: value, Strict: true}}}
	return n.async(ctx, msg, true /* long */, func(r *api.Reply, err error) {
		if err == nil && !hasSucceeded(r) {
			err = newInfo(r.GetTask()).Err()
		}
		done(err)
	})
}

// hasSucceeded reports whether a write has taken effect. It has no result, so its caller can save
// the cost of an Info.
func hasSucceeded(r *api.Reply) bool { return State(r.GetTask().GetState()) == Succeeded }

// VariableAsync is like Variable, but does not wait. It is for programs with thousands of calls in
// flight; see Client.RunAsync.
func (n *Namespace) VariableAsync(ctx context.Context, key string, done func(*Variable, error)) error {
	return n.async(ctx, n.getCall(key), false /* long */, func(r *api.Reply, err error) {
		switch {
		case err != nil:
			done(nil, err)
		case r.GetVariable().GetParts() == nil && len(r.GetVariable().GetMethods()) == 0:
			// The value has no chunks, and no JSON methods that a task must run.
			done(n.newVariable(ctx, key, r))
		default: // the value needs further requests
			go func() { done(n.Variable(ctx, key)) }()
		}
	})
}

// Delete removes a variable or declaration. It waits for its turn among the tasks of the namespace.
func (n *Namespace) Delete(ctx context.Context, key string) error {
	return n.write(ctx, "remove "+key+" in", &api.Call{Op: &api.Call_Delete{Delete: &api.DeleteKey{Id: NewID(), Namespace: n.name, Key: key}}})
}

// Drop removes the namespace with its whole content, after the tasks that were submitted to it
// before. The timers and messages that the namespace has sent to itself end with it. The error is
// ErrConflict if others have set timers there, which would create it again, or if a loop runs in
// the namespace.
func (n *Namespace) Drop(ctx context.Context) error {
	return n.drop(ctx, false /* withTimers */)
}

// DropWithTimers is like Drop, but the same commit also cancels the timers that others have set for
// the namespace. The token must apply to all its timers.
func (n *Namespace) DropWithTimers(ctx context.Context) error {
	return n.drop(ctx, true /* withTimers */)
}

func (n *Namespace) drop(ctx context.Context, withTimers bool) error {
	q := &api.DropNamespace{Id: NewID(), Namespace: n.name, Cancel: withTimers}
	if err := n.write(ctx, "remove", &api.Call{Op: &api.Call_Drop{Drop: q}}); err != nil {
		return err
	}
	warning.Inquire(ctx, n.name, n.c.warnAboutFailedMessages)
	return nil
}

// NamespaceVersion describes one version of a namespace.
type NamespaceVersion struct {
	Number     uint64
	Made       time.Time
	Task       string // ID of the task that created it
	Changed    int    // number of changed and removed variables and declarations
	Restorable bool   // Restore accepts this version
}

// History returns the versions that farm has kept, the newest first. Older versions, and versions
// before a change that was too large to keep, cannot be restored.
func (n *Namespace) History(ctx context.Context) ([]NamespaceVersion, error) {
	r, err := n.read(ctx, &api.Call{Op: &api.Call_GetHistory{GetHistory: &api.GetHistory{Namespace: n.name}}})
	if err != nil {
		return nil, fmt.Errorf("history of %s: %w", n.name, err)
	}
	var out []NamespaceVersion
	for _, v := range r.GetHistory().GetVersions() {
		out = append(out, NamespaceVersion{Number: v.Number, Made: unixTime(v.Made), Task: v.Task, Changed: int(v.Changed), Restorable: v.Restorable})
	}
	return out, nil
}

// Restore sets the content of the namespace to an earlier version. It waits for its turn among the
// tasks of the namespace, and creates a new version, so it can be undone in the same way. Errors
// include ErrNotFound if farm does not have the version, and ErrConflict if a loop runs in the
// namespace.
func (n *Namespace) Restore(ctx context.Context, version uint64) error {
	return n.writeAndDropRefused(ctx, "restore", &api.Call{Op: &api.Call_Restore{Restore: &api.RestoreNamespace{Id: NewID(), Namespace: n.name, Version: version}}})
}

// Fork copies the committed content of the namespace to a new namespace with the name to. Queued
// and running tasks have no effect on the copy, and a namespace of a running loop is copied after a
// whole round. Fork logs a warning if a loop has failed there. Errors include ErrConflict if the
// new name exists, ErrNotFound and ErrLimit.
func (n *Namespace) Fork(ctx context.Context, to string) error {
	if err := n.checkName(); err != nil {
		return err
	}
	n.warnOfUnfinishedLoop(ctx)
	target := &Namespace{c: n.c, name: to}
	return target.writeAndDropRefused(ctx, "fork "+n.name+" to", &api.Call{Op: &api.Call_Fork{Fork: &api.ForkNamespace{Id: NewID(), Namespace: to, From: n.name}}})
}

// Contents is the content of a namespace at one version, in an opaque encoding. Export in package
// farm/internal/namespace writes it to a file.
type Contents struct {
	Version uint64
	Items   map[string][]byte
}

// Export returns the whole content of the namespace, with the receipts of its named work. Errors
// include ErrLimit if the small values are too many for one answer, and ErrConflict if the
// namespace kept changing. The content has no timers, so Export logs a warning that names them. A
// namespace of a running loop has its content after a whole round, and Export warns if a loop has
// failed there.
func (n *Namespace) Export(ctx context.Context) (*Contents, error) {
	n.warnOfUnfinishedLoop(ctx)
	c, err := n.readContents(ctx, func(string) bool { return true })
	if err == nil {
		n.warnAboutExport(ctx)
	}
	return c, err
}

// Import creates the namespace from exported items. Errors include ErrConflict if the namespace
// exists, and ErrLimit.
func (n *Namespace) Import(ctx context.Context, items map[string][]byte) error {
	if err := n.ImportWithTimers(ctx, items, nil, nil); err != nil {
		return err
	}
	n.warnAboutImport(ctx)
	return nil
}

// ImportWithTimers is like Import, but also creates timers, whose programs and arguments consist of
// the chunks.
//
// It serves farm's own tools. Other programs have RestoreNamespace in package backup.
func (n *Namespace) ImportWithTimers(ctx context.Context, items map[string][]byte, timers []*api.RestoredTimer, chunks []chunk.Chunk) error {
	if err := n.checkName(); err != nil {
		return err
	}
	// One item of an export records the named work that has run in the namespace.
	receipts, chunksOfReceipts := splitReceipts(items[receiptsItem])
	q := &api.ImportNamespace{Id: NewID(), Namespace: n.name, Timers: timers, Receipts: receipts}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(items)), func(key string) bool { return key == receiptsItem })
	var err error
	if q.Items, err = n.importItems(ctx, keys, items); err == nil {
		err = n.c.uploadChunks(ctx, append(chunksOfReceipts, chunks...))
	}
	if err != nil {
		return fmt.Errorf("import into %s: %w", n.name, err)
	}
	return n.writeAndDropRefused(ctx, "import into", &api.Call{Op: &api.Call_Import{Import: q}})
}

// NamespaceInfo describes a namespace.
type NamespaceInfo struct {
	Name             string
	Version          uint64 // number of committed changes
	Epoch            uint64 // number of times that the namespace was assigned to a worker
	Engine           string // engine of its cells
	Worker           string // worker that has loaded it, or empty
	Items            int    // number of stored items: variables, declarations, imports, and the engine if a task named one
	Bytes            int64  // size of the items, in bytes
	Queue            int    // number of unfinished tasks
	Created, Changed time.Time
	Variables        []VariableInfo    // sorted by name; empty in a list
	Declarations     []DeclarationInfo // in an order in which they compile; empty in a list
}

// VariableInfo describes a variable.
type VariableInfo struct {
	Name, Type string
	Bytes      int64
	Version    uint64 // version of the namespace that last changed it
}

// DeclarationInfo describes a declaration or import.
type DeclarationInfo struct{ Name, Kind, Source string }

// Show returns a description of the namespace and its content.
func (n *Namespace) Show(ctx context.Context) (*NamespaceInfo, error) {
	r, err := n.read(ctx, &api.Call{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: n.name}}})
	if err != nil {
		return nil, fmt.Errorf("namespace %s: %w", n.name, err)
	}
	return newNamespaceInfo(r.GetNamespace()), nil
}

// Items returns the stored items of the namespace, with only the beginning of large variables.
// Package farm/internal/namespace can check a cell against them.
//
// It serves farm's own tools, and other programs do not need it.
func (n *Namespace) Items(ctx context.Context) (map[string][]byte, error) {
	ns, err := n.storedItems(ctx, n.frozenAt != 0) // a frozen view shows whole rounds of a loop
	if err != nil {
		return nil, err
	}
	items := map[string][]byte{}
	for _, it := range ns.GetStored() {
		items[it.Key] = it.Value
	}
	return items, nil
}

// ItemsWith is like Items, but has the whole values of some variables. Its errors are those of
// Export.
//
// It serves farm's own tools, and other programs do not need it.
func (n *Namespace) ItemsWith(ctx context.Context, variables ...string) (map[string][]byte, error) {
	c, err := n.readContents(ctx, func(key string) bool { return slices.Contains(variables, strings.TrimPrefix(key, variablePrefix)) })
	if err != nil {
		return nil, err
	}
	return c.Items, nil
}

// Namespaces returns the namespaces whose names match a pattern with '*' and '?', sorted by name.
// An empty pattern matches all. The pattern can be any selection as for Select.
func (c *Client) Namespaces(ctx context.Context, pattern string) ([]*NamespaceInfo, error) {
	var all []*NamespaceInfo
	for cursor := ""; ; {
		page, next, err := c.NamespacePage(ctx, pattern, cursor)
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		if next == "" {
			return all, nil
		}
		cursor = next
	}
}

// NamespacePage is like Namespaces, but returns at most 1,000 of them. It continues at a cursor
// unless that is empty. next is the cursor of the further namespaces, or empty if there are none.
func (c *Client) NamespacePage(ctx context.Context, pattern, cursor string) (page []*NamespaceInfo, next string, err error) {
	if !isOnePattern(pattern) {
		if err := checkGroupFilter(pattern); err != nil {
			return nil, "", fmt.Errorf("list namespaces: %w", err)
		}
	}
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListNamespaces{ListNamespaces: &api.ListNamespaces{From: cursor, Pattern: pattern}}})
	if err != nil {
		return nil, "", fmt.Errorf("list namespaces: %w", err)
	}
	for _, ns := range r.GetNamespaces().GetNamespaces() {
		if ns.Name > cursor { // the cursor is the last name of the page before
			page = append(page, newNamespaceInfo(ns))
		}
	}
	if r.GetNamespaces().GetMore() && len(page) > 0 {
		next = page[len(page)-1].Name
	}
	return page, next, nil
}

// read makes a call that reads the namespace.
func (n *Namespace) read(ctx context.Context, msg *api.Call) (*api.Reply, error) {
	if err := n.checkName(); err != nil {
		return nil, err
	}
	msg.Stale = n.stale
	return n.c.do(ctx, msg)
}

func (n *Namespace) async(ctx context.Context, msg *api.Call, long bool, done func(*api.Reply, error)) error {
	if err := n.checkName(); err != nil {
		return err
	}
	_, err := n.c.conn.Start(ctx, msg, long, done)
	return err
}

// write makes a call that changes the namespace, and waits for its effect. verb names the change in
// errors.
func (n *Namespace) write(ctx context.Context, verb string, msg *api.Call) error {
	_, err := n.change(ctx, verb, msg)
	return err
}

// change is like write, but also returns the farm's first answer.
func (n *Namespace) change(ctx context.Context, verb string, msg *api.Call) (*api.Task, error) {
	if err := n.checkName(); err != nil {
		return nil, err
	}
	if err := n.c.refuseIfHeld(ctx, n.name); err != nil {
		return nil, fmt.Errorf("%s %s: %w", verb, n.name, err)
	}
	r, err := n.sendChange(ctx, msg)
	if err == nil {
		// The farm's answer can have a notice, for example about the timers of the namespace. If
		// ctx has no receiver for warnings, log the notice, unless the caller has asked to cancel
		// the timers.
		isAskedFor := msg.GetDrop().GetCancel()
		if notice := r.GetTask().GetNotice(); !warning.Tell(ctx, notice) && !isAskedFor {
			warnOnce(notice)
		}
		if !hasSucceeded(r) {
			_, err = n.c.awaitFinal(ctx, r.GetTask())
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", verb, n.name, err)
	}
	return r.GetTask(), nil
}

func newNamespaceInfo(n *api.Namespace) *NamespaceInfo {
	out := &NamespaceInfo{Name: n.GetName(), Version: n.GetVersion(), Epoch: n.GetEpoch(), Worker: n.GetWorker(), Engine: n.GetEngine(), Items: int(n.GetItems()),
		Bytes: int64(n.GetBytes()), Queue: int(n.GetQueue()), Created: unixTime(n.GetCreated()), Changed: unixTime(n.GetChanged())}
	for _, v := range n.GetVariables() {
		out.Variables = append(out.Variables, VariableInfo{Name: v.Name, Type: v.Type, Bytes: int64(v.Bytes), Version: v.Version})
	}
	for _, d := range n.GetDeclarations() {
		out.Declarations = append(out.Declarations, DeclarationInfo{d.Name, d.Kind, d.Source})
	}
	return out
}
