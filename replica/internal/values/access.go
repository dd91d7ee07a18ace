package values

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/work/names"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Clients and handlers describe a transaction by the variables to set, and by a content version
// (api.Stamp) for each namespace that they have read, which identifies the content that they saw.
// The leader turns the sets into writes of items. These writes fit only the content for which they
// were planned, so the leader adds the versions of that content to the reads. A write that first
// removes its namespace fits any content, so it needs no content version.

// MaxCommitSets is the number of variables that one transaction of a client or handler can set.
const MaxCommitSets = 4_096

// PlanAccess turns the sets of a transaction into writes. All given tokens must apply to its
// namespaces. The error is ErrChanged if a read is outdated, and a *transfer.RefusedError if it is
// final. warn gets the notices about ignored fields.
func (n *Values) PlanAccess(a *api.Access, warn func(string), tokens ...string) (*api.Access, error) {
	if len(a.GetSets()) > MaxCommitSets || len(a.GetReads()) > record.MaxImports {
		return nil, errs.Final(api.Code_LIMIT, "a transaction can read %d namespaces and set %d variables", record.MaxImports, MaxCommitSets)
	}
	sets, dropped := map[string][]*api.SetKey{}, map[string]bool{}
	for _, q := range a.GetSets() {
		sets[q.Namespace] = append(sets[q.Namespace], q)
		if q.Drop {
			dropped[q.Namespace] = true
		}
	}
	out := &api.Access{Reads: slices.Clone(a.GetReads())}
	names := slices.Sorted(maps.Keys(sets))
	err := n.ctx.Err()
	n.store.FSM.View(func(s *scheduler.State) {
		for _, name := range names {
			isRead := slices.ContainsFunc(a.GetReads(), func(r *api.Stamp) bool { return r.Namespace == name })
			if !isRead && !dropped[name] {
				out.Reads = append(out.Reads, apiconv.ContentVersion(s, name))
			}
		}
		if err = checkDrops(s, dropped, tokens...); err == nil {
			err = checkContentVersions(s, out.Reads, tokens...)
		}
	})
	size := 0
	for _, name := range names {
		w := &api.NamespaceDelta{Namespace: name, Drop: dropped[name]}
		out.Writes = append(out.Writes, w)
		if err == nil {
			err = n.planWrite(w, slices.DeleteFunc(sets[name], (*api.SetKey).GetDrop), &size, warn)
		}
	}
	if headroom.IsRefusal(err) {
		err = errs.Final(api.Code_LIMIT, "%v", err)
	}
	return out, err
}

// checkDrops returns a refusal unless all tokens allow a transaction to remove some namespaces.
func checkDrops(s *scheduler.State, dropped map[string]bool, tokens ...string) error {
	for _, name := range slices.Sorted(maps.Keys(dropped)) {
		if e := CheckNamespace(s, name, tokens...); e != nil {
			return &transfer.RefusedError{Err: e}
		}
	}
	return nil
}

// checkContentVersions returns ErrChanged if a content version is outdated, and a refusal if a
// token does not apply to it.
func checkContentVersions(s *scheduler.State, contentVersions []*api.Stamp, tokens ...string) error {
	if err := CheckRights(s, contentVersions, tokens...); err != nil {
		return err
	}
	if s.Outdated(apiconv.ContentVersions(contentVersions)) != "" {
		return ErrChanged
	}
	return nil
}

// CheckRights returns a refusal if a token does not apply to the namespace of a content version.
func CheckRights(s *scheduler.State, contentVersions []*api.Stamp, tokens ...string) error {
	for _, x := range contentVersions {
		if e := CheckNamespace(s, x.Namespace, tokens...); e != nil {
			return &transfer.RefusedError{Err: e}
		}
	}
	return nil
}

// CheckNamespace returns an error unless name is valid and all tokens apply to that namespace.
func CheckNamespace(s *scheduler.State, name string, tokens ...string) *api.Error {
	if err := names.Name.Check("namespace name", name); err != nil {
		return errs.API(api.Code_INVALID, "%v", err)
	}
	for _, token := range tokens {
		if r := s.PermitsNamespace(token, name); r.Code != record.OK {
			return errs.API(api.Code_DENIED, "%s%s", r.Detail, tokenAdvice(s.Token(token), name))
		}
	}
	return nil
}

// tokenAdvice names the command that creates a token for handlers with one more namespace. It
// returns "" for other tokens, and for nil.
func tokenAdvice(t *record.Token, name string) string {
	if t == nil || len(t.Handlers) == 0 || t.CoversNamespace(name).Code == record.OK {
		return ""
	}
	var flags strings.Builder
	add := func(flag string, values ...string) {
		for _, v := range values {
			fmt.Fprintf(&flags, " --%s '%s'", flag, v)
		}
	}
	add("handler", t.Handlers...)
	if !slices.Contains(t.Queues, "*") {
		add("queue", t.Queues...)
	}
	add("ns", t.Namespaces...)
	add("ns", name)
	return fmt.Sprintf(`: use a token from "farm token create --role %s%s %s", where '*' in --ns stands for any text`, t.Role, &flags, t.Name)
}

// planWrite fills w with the items that the sets change, and adds their bytes to size.
func (n *Values) planWrite(w *api.NamespaceDelta, sets []*api.SetKey, size *int, warn func(string)) error {
	var list ItemList
	var isDeployed bool
	n.store.FSM.View(func(s *scheduler.State) {
		isDeployed = s.DeploymentOf(w.Namespace) != nil
		if !w.Drop {
			s.StoredItems(w.Namespace, 0, func(it record.Item, _ uint64) { list = append(list, it) })
		}
	})
	assigned := map[string]bool{}
	for _, q := range sets {
		assigned["v/"+q.Key] = true
	}
	// To save memory, load only the head (the part before the data) of variables that stay, and
	// only the types of very large variables that are replaced.
	onlyHead := func(it record.Item) bool { return namespace.IsVariable(it.Key) && !assigned[it.Key] }
	onlyTypes := func(it record.Item) bool { // no transaction can write such a value again after changing it
		return assigned[it.Key] && it.Manifest != nil && it.Manifest.Size > record.MaxChangeBytes
	}
	before, release, err := n.LoadItems(slices.DeleteFunc(slices.Clone(list), func(it record.Item) bool { return onlyHead(it) || onlyTypes(it) }))
	if err != nil {
		return err
	}
	defer release()
	for _, it := range list {
		switch {
		case onlyHead(it):
			before[it.Key], err = n.LoadHead(it)
		case onlyTypes(it):
			before[it.Key], err = n.LoadReplaced(it)
		}
		if err != nil {
			return err
		}
	}
	after := before.Clone()
	for _, q := range sets {
		given := GivenBy(q, q.Json, warn)
		if len(after) == 0 && !isDeployed { // only an empty namespace takes the default engine
			given.Engine = q.DefaultEngine
		}
		d, err := given.Set(after, q.Key)
		if headroom.IsRefusal(err) {
			return err
		}
		if err != nil { // not a conflict, because another try would fail too
			return errs.Final(api.Code_INVALID, "%s", NamespaceError(w.Namespace, q.Key, err).Message)
		}
		// The set changes nothing.
		if key := "v/" + q.Key; bytes.Equal(before[key], after[key]) && n.Unchanged(list, d, nil) {
			continue
		}
		*size += d.Size()
		if *size > record.MaxChangeBytes {
			return errs.Final(api.Code_LIMIT, "the values of the transaction have more than %d bytes", record.MaxChangeBytes)
		}
		d.Apply(after)
	}
	d := DeltaOf(namespace.Diff(before, after))
	for _, it := range d.Put {
		w.Put = append(w.Put, &api.Item{Key: it.Key, Value: it.Value})
	}
	w.Delete = d.Delete
	return nil
}

// GivenBy returns the value of a request. content has the bytes that the request contains or refers
// to. warn gets the notice about ignored fields.
func GivenBy(q *api.SetKey, content []byte, warn func(string)) namespace.Given {
	x := namespace.Given{Value: content, Unit: q.Unit, Strict: q.Strict, Mode: gotypes.Mode(q.Mode), Example: q.Example}
	if q.Lenient { // from a client of release 0.11
		x.Warn = warn
	}
	return x
}

// NamespaceError converts an error of package namespace for a reply.
func NamespaceError(ns, key string, err error) *api.Error {
	var inUse *namespace.InUseError
	var limit *namespace.LimitError
	switch {
	case errors.Is(err, namespace.ErrNoVariable):
		return errs.API(api.Code_NOT_FOUND, "namespace %s has no variable %s", ns, key)
	case errors.As(err, &inUse):
		return errs.API(api.Code_CONFLICT, "%v", err)
	case errors.As(err, &limit), headroom.IsRefusal(err):
		return errs.API(api.Code_LIMIT, "%s.%s: %v", ns, key, err)
	}
	return errs.API(api.Code_INVALID, "%s.%s: %v", ns, key, err)
}

// DeltaOf converts a change of package namespace for the scheduler.
func DeltaOf(d namespace.Delta) record.Delta {
	c := record.Delta{Delete: d.Delete}
	for k, v := range d.Put {
		c.Put = append(c.Put, record.Item{Key: k, Value: v})
	}
	c.Sort()
	return c
}

// GoFormMark reports whether an item is the mark gotypes.InGoForm of a type. It returns the mark as
// the name of a method.
func GoFormMark(key string) (name string, ok bool) {
	typ, ok := strings.CutSuffix(key, gotypes.InGoForm)
	if !ok || namespace.IsVariable(key) {
		return "", false
	}
	return path.Base(typ) + "." + gotypes.InGoForm, true
}

// DeclaredTypes returns the sorted names of the declared types in the item of a variable that the
// node has just encoded.
func DeclaredTypes(variable []byte) []string {
	types, _ := codec.DeclaredTypes(variable[len(namespace.VariableHead(variable)):])
	return slices.Compact(slices.Sorted(slices.Values(types)))
}
