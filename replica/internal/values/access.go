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

// variablePrefix begins the key of each item that is a variable.
const variablePrefix = "v/"

// MaxCommitSets is the number of variables that one transaction of a client or handler can set.
const MaxCommitSets = 4_096

// PlanAccess turns the sets of a transaction into writes. All given tokens must apply to its
// namespaces. The error is ErrChanged if a read is outdated, and a *transfer.RefusedError if it is
// final.
func (v *Values) PlanAccess(access *api.Access, tokens ...string) (*api.Access, error) {
	if len(access.GetSets()) > MaxCommitSets || len(access.GetReads()) > record.MaxImports {
		return nil, errs.Final(api.Code_LIMIT, "a transaction can read %d namespaces and set %d variables", record.MaxImports, MaxCommitSets)
	}
	sets := map[string][]*api.SetKey{} // by namespace
	dropped := map[string]bool{}       // namespaces that the transaction removes first
	for _, set := range access.GetSets() {
		sets[set.Namespace] = append(sets[set.Namespace], set)
		if set.Drop {
			dropped[set.Namespace] = true
		}
	}
	planned := &api.Access{Reads: slices.Clone(access.GetReads())}
	names := slices.Sorted(maps.Keys(sets))
	err := v.ctx.Err() // stays if the node has stopped, because View then calls nothing
	v.store.FSM.View(func(s *scheduler.State) {
		for _, name := range names {
			isRead := slices.ContainsFunc(access.GetReads(), func(r *api.Stamp) bool { return r.Namespace == name })
			if !isRead && !dropped[name] {
				planned.Reads = append(planned.Reads, apiconv.ContentVersion(s, name))
			}
		}
		if err = checkDrops(s, dropped, tokens...); err == nil {
			err = checkContentVersions(s, planned.Reads, tokens...)
		}
	})
	totalBytes := 0
	for _, name := range names {
		write := &api.NamespaceDelta{Namespace: name, Drop: dropped[name]}
		planned.Writes = append(planned.Writes, write)
		if err == nil {
			assignments := slices.DeleteFunc(sets[name], (*api.SetKey).GetDrop)
			err = v.planWrite(write, assignments, &totalBytes)
		}
	}
	if headroom.IsRefusal(err) {
		err = errs.Final(api.Code_LIMIT, "%v", err)
	}
	return planned, err
}

// checkDrops returns a refusal unless all tokens allow a transaction to remove some namespaces.
func checkDrops(s *scheduler.State, dropped map[string]bool, tokens ...string) error {
	for _, name := range slices.Sorted(maps.Keys(dropped)) {
		if refusal := CheckNamespace(s, name, tokens...); refusal != nil {
			return &transfer.RefusedError{Err: refusal}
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
	for _, version := range contentVersions {
		if refusal := CheckNamespace(s, version.Namespace, tokens...); refusal != nil {
			return &transfer.RefusedError{Err: refusal}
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
		for _, value := range values {
			fmt.Fprintf(&flags, " --%s '%s'", flag, value)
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

// planWrite fills a write with the items that the sets change, and adds their size to totalBytes.
func (v *Values) planWrite(write *api.NamespaceDelta, sets []*api.SetKey, totalBytes *int) error {
	var stored ItemList
	var isDeployed bool
	v.store.FSM.View(func(s *scheduler.State) {
		isDeployed = s.DeploymentOf(write.Namespace) != nil
		if !write.Drop {
			s.StoredItems(write.Namespace, 0, func(it record.Item, _ uint64) { stored = append(stored, it) })
		}
	})
	before, release, err := v.loadForSets(stored, sets)
	if err != nil {
		return err
	}
	defer release()
	after := before.Clone()
	for _, set := range sets {
		given := GivenBy(set, set.Json)
		if len(after) == 0 && !isDeployed { // only an empty, undeployed namespace takes the default engine
			given.Engine = set.DefaultEngine
		}
		delta, err := given.Set(after, set.Key)
		if headroom.IsRefusal(err) {
			return err
		}
		if err != nil { // not a conflict, because another try would fail too
			return errs.Final(api.Code_INVALID, "%s", NamespaceError(write.Namespace, set.Key, err).Message)
		}
		key := variablePrefix + set.Key
		if bytes.Equal(before[key], after[key]) && v.Unchanged(stored, delta, nil) {
			continue // the variable has this value already
		}
		*totalBytes += delta.Size()
		if *totalBytes > record.MaxChangeBytes {
			return errs.Final(api.Code_LIMIT, "the values of the transaction have more than %d bytes", record.MaxChangeBytes)
		}
		delta.Apply(after)
	}
	delta := DeltaOf(namespace.Diff(before, after))
	for _, it := range delta.Put {
		write.Put = append(write.Put, &api.Item{Key: it.Key, Value: it.Value})
	}
	write.Delete = delta.Delete
	return nil
}

// loadForSets is like LoadItems, but saves memory. Of the variables that the sets leave alone, it
// loads only the head, which is the part before the data. Of very large variables that the sets
// replace, it loads only the types.
func (v *Values) loadForSets(stored ItemList, sets []*api.SetKey) (items namespace.Items, release func(), err error) {
	assigned := map[string]bool{}
	for _, set := range sets {
		assigned[variablePrefix+set.Key] = true
	}
	onlyHead := func(it record.Item) bool { return namespace.IsVariable(it.Key) && !assigned[it.Key] }
	// A transaction cannot change a part of so large a value, because it could not write the
	// result.
	onlyTypes := func(it record.Item) bool {
		return assigned[it.Key] && it.Manifest != nil && it.Manifest.Size > record.MaxChangeBytes
	}
	whole := slices.DeleteFunc(slices.Clone(stored), func(it record.Item) bool { return onlyHead(it) || onlyTypes(it) })
	if items, release, err = v.LoadItems(whole); err != nil {
		return nil, nil, err
	}
	for _, it := range stored {
		switch {
		case onlyHead(it):
			items[it.Key], err = v.LoadHead(it)
		case onlyTypes(it):
			items[it.Key], err = v.LoadReplaced(it)
		}
		if err != nil {
			release()
			return nil, nil, err
		}
	}
	return items, release, nil
}

// GivenBy returns the value of a request. content has the bytes that the request contains or refers
// to.
func GivenBy(set *api.SetKey, content []byte) namespace.Given {
	return namespace.Given{Value: content, Unit: set.Unit, Strict: set.Strict, Mode: gotypes.Mode(set.Mode), Example: set.Example}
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
	converted := record.Delta{Delete: d.Delete}
	for key, value := range d.Put {
		converted.Put = append(converted.Put, record.Item{Key: key, Value: value})
	}
	converted.Sort()
	return converted
}

// GoFormMark reports whether a key is that of the item that marks a type with gotypes.InGoForm. It
// returns the mark as if it were a method, in the form "Type.InGoForm".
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
